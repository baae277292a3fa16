"""`asterias status` and `top` show a cluster on one screen, with and without a terminal."""
import json
import signal

import pytest
from _cli import CHECK_FAILED, DONE, Background, assert_contains, assert_ended, asterias, told
from _cluster import Cluster, run
from _tap import PATIENCE, SHORT_PATIENCE, poll
from _terminal import Terminal
from _users import configure_users

pytestmark = pytest.mark.together

GROUPS = ["system", "default", *(f"space{i}" for i in range(20))]


def at(node):
    return "--node", "%s:%d" % node.http


def wait_for_picture(node, holds=bool, *options):
    """Returns the first JSON of `top --once` that ends with 0 and for which `holds` is true."""

    def picture():
        done = run("top", *at(node), "--once", "--interval", 300, "--json", *options)
        return done.returncode == DONE and holds(found := json.loads(done.stdout)) and found

    return poll(picture, PATIENCE, "the expected picture")


@pytest.fixture(scope="module")
def cluster(start_shared):
    cluster = start_shared(keyspaces=GROUPS[2:])
    wait_for_picture(cluster.nodes[0])
    return cluster


@pytest.fixture
def node(cluster):
    return cluster.nodes[1]


def test_status_of_22_groups_fits_a_screen_and_can_list_them_all(node):
    lines = asterias(node, "status").splitlines()
    assert len(lines) < 24 and max(map(len, lines)) <= 80 and lines[0].startswith("cluster ")
    assert {"nodes: 1 2 3", "and 10 more without problems; --all lists them"} <= set(lines)
    everything = asterias(node, "status", "--all")
    assert_contains(everything, *GROUPS)
    assert len(everything.splitlines()) == 3 + len(GROUPS)
    found = told(node, "status")
    assert [group["keyspace"] for group in found["groups"]] == GROUPS and len(found["members"]) == 3
    pasted = run("status", "--node", "http://%s:%d/status" % node.http)
    assert pasted.returncode == DONE and pasted.stdout.splitlines()[0] == lines[0]


def test_the_json_of_top_has_every_node_and_group_and_the_time_of_reads(node):
    found = wait_for_picture(node, lambda one: all(n["reads"]["count"] > 1 for n in one["nodes"]))
    assert sorted(each["node"] for each in found["nodes"]) == [1, 2, 3]
    assert {each["keyspace"] for each in found["groups"]} == set(GROUPS)
    for each in found["nodes"]:
        assert each["answers"] and each["reads"]["trouble"] == "" and each["reads"]["max_us"] > 0
        assert each["commands_per_second"] > 0  # the reads of top itself
    for each in found["groups"]:
        assert each["well"] and each["leader"] in (1, 2, 3)
        assert (each["copies"], each["wanted"]) == (3, 3)


def test_top_shows_the_rate_of_a_group_and_the_time_of_syncs_under_load(node):
    def is_busy(found):
        rates = {group["keyspace"]: group["commands_per_second"] or 0 for group in found["groups"]}
        return rates["default"] > 100 and any(each["sync_us"] for each in found["nodes"])

    load = "bench set --seconds 600 --warmup 0 --connections 4 --keys 100".split()
    with Background(*load, "--node", "%s:%d" % node.resp) as bench:
        wait_for_picture(node, is_busy)
        bench.send_signal(signal.SIGINT)
        assert bench.wait(PATIENCE) in (DONE, CHECK_FAILED)


def test_top_without_a_terminal_prints_plain_pictures_until_its_reader_leaves(node):
    with Background("top", *at(node), "--interval", 100) as top:
        pictures = 0
        while pictures < 3:
            line = top.stdout.readline()
            assert 0 < len(line) <= 81 and "\x1b" not in line
            pictures += line.startswith("cluster ")
    assert top.returncode == DONE
    with Background("top", *at(node), "--interval", 100, "--json") as top:
        assert len(top.next_json()["nodes"]) == len(top.next_json()["nodes"]) == 3
        top.stdout.close()
        assert top.wait(SHORT_PATIENCE) != DONE


@pytest.mark.parametrize("end", ["q", "SIGTERM", "SIGINT"])
def test_top_on_a_terminal_redraws_one_screen_and_restores_the_terminal(node, end):
    terminal = Terminal("top", *at(node), "--interval", 100)
    terminal.until("more lines")  # 22 groups do not fit
    terminal.until("q quits", count=2)
    if end == "q":
        terminal.type("xq")
    else:
        terminal.process.send_signal(signal.Signals[end])
    code, output = terminal.finish()
    assert code == DONE
    assert_contains(output, "\x1b[?1049h", " of 3 nodes answer", "\x1b[?1049l")
    assert output.split("\x1b[H")[1].split("\x1b[J")[0].count("\n") < 24


def test_top_reads_q_although_a_frozen_node_delays_each_picture(start_cluster):
    cluster = start_cluster()
    node, frozen = cluster.followers()
    terminal = Terminal("top", *at(node), "--interval", 100)
    try:
        terminal.until("3 of 3 nodes answer")
        frozen.stop()
        terminal.until("2 of 3 nodes answer")
        terminal.type("q")
        assert terminal.process.wait(PATIENCE) == DONE
    finally:
        frozen.carry_on()
        terminal.process.terminate()
        terminal.finish()


def test_top_and_status_name_a_killed_node_and_top_shows_the_gap(cluster):
    node, killed = cluster.followers()[0], cluster.leader()

    def silent_nodes():
        """Returns None unless all nodes that answer can also read."""
        nodes = top.next_json()["nodes"]
        reads = [each["reads"] for each in nodes if each["answers"]]
        if all(each["count"] and not each["trouble"] for each in reads):
            return [each["reads"] for each in nodes if not each["answers"]]

    def has_one_gap():
        reads = silent_nodes() or []
        return len(reads) == 1 and reads[0]["trouble"] and reads[0]["longest_gap_ms"] > 0

    with Background("top", *at(node), "--interval", 200, "--json") as top:
        poll(lambda: silent_nodes() == [], PATIENCE, "a picture of the whole cluster")
        killed.kill()
        poll(has_one_gap, PATIENCE, "a picture with the killed node")
    once = run("top", *at(node), "--once", "--interval", 200, code=CHECK_FAILED)
    assert_contains(once.stdout, "2 of 3 nodes answer", "it does not answer")
    poll(lambda: "(away)" in asterias(node, "status"), PATIENCE, "the killed node in status")
    status = asterias(node, "status")
    assert "is not connected" in status and len(status.splitlines()) < 24
    both = f"{at(killed)[1]},localhost:{node.http[1]}"
    for line in ("status", "replica list", "keyspace list"):
        assert_ended(run(*line.split(), "--node-address", both), DONE)
    poll(lambda: " 2/3" in run("status", "--node", both).stdout, PATIENCE, "the count of replicas")
    killed.start()
    wait_for_picture(node)


def test_top_needs_a_password_only_to_time_reads(start_cluster, workdir):
    cluster = Cluster(nodes=1)
    configure_users(cluster.nodes[0], {"default": "a secret"})
    (node,) = start_cluster(cluster).nodes
    (workdir / "secret").write_text("a secret\n")
    reads = wait_for_picture(node)["nodes"][0]["reads"]
    assert reads["count"] == 0 and "NOAUTH" in reads["trouble"]

    def has_read(found):
        return found["nodes"][0]["reads"]["count"] and not found["nodes"][0]["reads"]["trouble"]

    wait_for_picture(node, has_read, "--password-file", "secret")
