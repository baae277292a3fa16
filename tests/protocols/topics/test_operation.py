"""Topics beside a restore, a full quota and a dropped keyspace."""
import concurrent.futures
import json

import pytest
from _cluster import run
from _locks import surely
from _released import FOLDER, Released
from _tap import LONG_PATIENCE, PATIENCE, SHORT_PATIENCE, poll
from _topics import create, findings, is_error, read, read_all, values


def archive(verb, cluster, directory):
    run(verb, directory, "--node", cluster.endpoints(), timeout=LONG_PATIENCE, code=0)


def logs_of(cluster):
    return [name for name in cluster.groups() if name.startswith("@topics.")]


def test_a_restored_topic_reports_a_gap_and_gets_the_new_changes(start_cluster, tmp_path):
    old, new = start_cluster(nodes=1), start_cluster(nodes=1)

    def events(cluster):
        found = [json.loads(one["value"]) for one in read_all(cluster.nodes[0], "changes")]
        return [one.get("key", one["event"]) for one in found]

    old.keyspace("set", "default", "--history", "on")
    words = "TOPIC.CREATE changes KEYSPACE default".split()
    poll(lambda: surely(old.nodes[0], *words) in (0, 1), PATIENCE, "the topic is created")
    surely(old.nodes[0], "ASTERIAS.REQUEST", "a", 1, "SET", "before", 1)
    poll(lambda: events(old) == ["before"], PATIENCE, "the change has arrived")
    archive("backup", old, tmp_path / "saved")
    archive("restore", new, tmp_path / "saved")
    poll(lambda: events(new)[:2] == ["before", "gap"], PATIENCE, "the gap has arrived")
    surely(new.nodes[0], "SET", "after", 1)
    poll(lambda: events(new)[-1] == "after", PATIENCE, "the new change has arrived")


@pytest.mark.cluster(nodes=1)
def test_a_full_quota_refuses_only_appends_and_speaks_of_no_keys(cluster, node):
    create(node, "full")
    surely(node, "TOPIC.APPEND", "full", bytes(50_000))
    (log,) = poll(lambda: logs_of(cluster), PATIENCE, "the keyspace of the partition")
    cluster.keyspace("set", log, "--bytes-max", "10KiB")
    refusal = poll(
        lambda: is_error(reply := surely(node, "TOPIC.APPEND", "full", "v"), "OOM") and str(reply),
        PATIENCE,
        "the quota holds",
    )
    assert "delete keys" not in refusal and "asterias why" in refusal
    assert values(read(node, "full", "GROUP", "g"))[0] == bytes(50_000)
    assert surely(node, "TOPIC.COMMIT", "full", "g", "0:1") == "OK"
    assert surely(node, "TOPIC.TRIM", "full", 1) == b"0:1"
    poll(
        lambda: isinstance(surely(node, "TOPIC.APPEND", "full", "v"), list),
        PATIENCE,
        "there is room",
    )


@pytest.fixture
def in_parts(request):
    """A cluster of a release that could drop a part of the topics."""
    with Released(FOLDER / "ea56268-parts.tar.xz", request.param) as cluster:
        yield cluster
        cluster.expect_alive()


@pytest.mark.parametrize("in_parts", ["holes"], indirect=True)
def test_a_topic_that_has_lost_a_partition_is_named_with_the_way_out(in_parts):
    (node,), log = in_parts.nodes, "@topics.7"
    poll(lambda: "holed has lost partitions" in findings(node), PATIENCE, "why names the topic")
    for command in ("TOPIC.READ", "TOPIC.INFO"):
        assert is_error(surely(node, command, "holed"), f"because the keyspace {log} was dropped")
    for change in (["PARTITIONS", 3], ["SET", "retention.ms", "1h"]):
        assert is_error(surely(node, "TOPIC.ALTER", "holed", *change), f"{log} was dropped")
    assert surely(node, "TOPIC.DELETE", "holed") == "OK"
    create(node, "holed", "PARTITIONS", 2)
    assert read(node, "holed")["cursor"] == b"0:0,1:0"
    poll(lambda: "holed" not in findings(node), PATIENCE, "why is content")


@pytest.mark.parametrize("in_parts", ["headless"], indirect=True)
def test_the_records_that_a_dropped_list_has_left_are_named_and_can_be_deleted(in_parts):
    (node,) = in_parts.nodes
    poll(lambda: "asterias topic delete left" in findings(node), PATIENCE, "why names the topic")
    assert is_error(surely(node, "TOPIC.DELETE", "other"), "there is no topic")
    assert len(logs_of(in_parts)) == 2
    assert surely(node, "TOPIC.DELETE", "left") == "OK"
    assert is_error(surely(node, "TOPIC.DELETE", "left"), "there is no topic")
    poll(lambda: "left" not in findings(node), PATIENCE, "why is content")


@pytest.mark.parametrize("in_parts", ["headless"], indirect=True)
def test_the_records_of_a_dropped_list_are_named_while_the_groups_have_no_leader(in_parts):
    (node,) = in_parts.nodes
    node.options += ["--balance", "off"]
    in_parts.restart(node)
    for _ in range(2):
        in_parts.add_node("--balance", "off", "--election-timeout", "60s")
    in_parts.keyspace("create", "@consumers", "--on", "2,3")
    # `why` surveys the topics only if all nodes answer, so the leader returns as a follower.
    leader = in_parts.leader("@consumers")
    leader.kill()
    leader.start()

    def codes():
        return {one["code"] for one in json.loads(findings(node))["findings"]}

    poll(lambda: {"election-pending", "topic-orphaned"} <= codes(), SHORT_PATIENCE, "both findings")


@pytest.mark.cluster(nodes=1)
def test_a_read_from_the_beginning_outlasts_deletions_between_its_steps(node):
    create(node, "short")

    def append_and_trim():
        with node.resp_client() as client:
            for _ in range(300):
                client.call("TOPIC.APPEND", "short", "v")
                client.call("TOPIC.TRIM", "short", "latest")

    with concurrent.futures.ThreadPoolExecutor(1) as pool, node.resp_client() as client:
        trimming = pool.submit(append_and_trim)
        while not trimming.done():
            for place in ("earliest", "-5", "@0"):
                assert not is_error(client.call("TOPIC.READ", "short", "FROM", place), "COMPACTED")
        trimming.result()
    assert is_error(surely(node, "TOPIC.READ", "short", "FROM", 0), "COMPACTED")
