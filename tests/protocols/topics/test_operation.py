"""Topics beside a restore, a full quota and a dropped keyspace."""
import json

import pytest
from _cluster import run
from _locks import surely
from _tap import poll
from _topics import create, findings, is_error, read, read_all, values


def archive(verb, cluster, directory):
    done = run(verb, directory, "--node", cluster.endpoints(), timeout=300)
    assert done.returncode == 0, done.stdout + done.stderr


def logs_of(cluster):
    return [name for name in cluster.groups() if name.startswith("@topics.")]


def test_a_restored_topic_reports_a_gap_and_gets_the_new_changes(start_cluster, tmp_path):
    old, new = start_cluster(nodes=1), start_cluster(nodes=1)

    def events(cluster):
        found = [json.loads(one["value"]) for one in read_all(cluster.nodes[0], "changes")]
        return [one.get("key", one["event"]) for one in found]

    old.keyspace("set", "default", "--history", "on")
    words = "TOPIC.CREATE changes KEYSPACE default".split()
    poll(lambda: surely(old.nodes[0], *words) in (0, 1), 60, "the topic is created")
    surely(old.nodes[0], "ASTERIAS.REQUEST", "a", 1, "SET", "before", 1)
    poll(lambda: events(old) == ["before"], 60, "the change has arrived")
    archive("backup", old, tmp_path / "saved")
    archive("restore", new, tmp_path / "saved")
    poll(lambda: events(new)[:2] == ["before", "gap"], 60, "the gap has arrived")
    surely(new.nodes[0], "SET", "after", 1)
    poll(lambda: events(new)[-1] == "after", 60, "the new change has arrived")


@pytest.mark.cluster(nodes=1)
def test_a_full_quota_refuses_only_appends_and_speaks_of_no_keys(cluster):
    (node,) = cluster.nodes
    create(node, "full")
    surely(node, "TOPIC.APPEND", "full", bytes(50_000))
    (log,) = poll(lambda: logs_of(cluster), 60, "the keyspace of the partition")
    cluster.keyspace("set", log, "--bytes-max", "10KiB")
    refusal = poll(
        lambda: is_error(reply := surely(node, "TOPIC.APPEND", "full", "v"), "OOM") and str(reply),
        60,
        "the quota holds",
    )
    assert "delete keys" not in refusal and "asterias why" in refusal
    assert values(read(node, "full", "GROUP", "g"))[0] == bytes(50_000)
    assert surely(node, "TOPIC.COMMIT", "full", "g", "0:1") == "OK"
    assert surely(node, "TOPIC.TRIM", "full", 1) == b"0:1"
    poll(lambda: isinstance(surely(node, "TOPIC.APPEND", "full", "v"), list), 60, "there is room")


@pytest.mark.cluster(nodes=1)
def test_a_topic_that_has_lost_a_partition_is_named_with_the_way_out(cluster):
    (node,) = cluster.nodes
    create(node, "holed", "PARTITIONS", 2)
    poll(lambda: len(logs_of(cluster)) == 2, 60, "the keyspaces of the partitions")
    log = logs_of(cluster)[0]
    cluster.keyspace("drop", log, "--force")
    poll(lambda: "holed has lost partitions" in findings(node), 60, "why names the topic")
    for command in ("TOPIC.READ", "TOPIC.INFO"):
        assert is_error(surely(node, command, "holed"), f"because the keyspace {log} was dropped")
    assert surely(node, "TOPIC.DELETE", "holed") == "OK"
    create(node, "holed", "PARTITIONS", 2)
    assert read(node, "holed")["cursor"] == b"0:0,1:0"
    poll(lambda: "holed" not in findings(node), 60, "why is content")
