"""Topics that keep the changes of a keyspace, and records that count once, while nodes die."""
import json
import threading

import pytest
from _locks import surely
from _resp import Error, pipeline
from _tap import PATIENCE, poll
from _topics import create, findings, is_error, page_of, read_all, transaction
from _users import add_user, close, logged_in, operate, order


def events(node, name):
    return [record | json.loads(record["value"]) for record in read_all(node, name)]


def capture(node, name, keyspace, *options):
    """The leader may turn the history on a moment after the order."""
    words = ["TOPIC.CREATE", name, "KEYSPACE", keyspace, *options]
    poll(lambda: surely(node, *words) in (0, 1), PATIENCE, "the topic is created")


class Worker(threading.Thread):
    """Counts the records of `changes` with MULTI, and goes on after any failure."""

    def __init__(self, node):
        super().__init__()
        self.node, self.is_wanted = node, True
        self.start()

    def run(self):
        with self.node.resp_client(PATIENCE) as client:
            while self.is_wanted:
                words = "TOPIC.READ changes GROUP counter COUNT 7 WAIT 200".split()
                if isinstance(reply := pipeline(client, words)[0], Error):
                    continue
                page = page_of(reply)
                commit = ["changes", "counter", page["cursor"], "IF", page["committed"]]
                count = ["INCRBY", "counted", len(page["records"])]
                transaction(client, count, ["TOPIC.COMMIT", *commit])


@pytest.mark.cluster(keyspaces=["shop"])
def test_each_change_arrives_and_counts_once_while_the_leader_dies(cluster):
    cluster.keyspace("set", "shop", "--history", "on")
    capture(cluster.nodes[0], "changes", "shop", "PARTITIONS", 3)
    victim = cluster.leader("@topics")
    others = [node for node in cluster.nodes if node is not victim]
    workers = [Worker(node) for node in others]
    try:
        for n in range(200):
            if n == 100:
                victim.kill()
            words = ["ASTERIAS.REQUEST", "writer", n + 1, "SET", f"shop:{n % 5}", n]
            assert surely(others[0], *words) == "OK"
        poll(
            lambda: int(surely(others[1], "GET", "counted") or 0) >= 200,
            PATIENCE,
            "all are counted",
        )
    finally:
        for worker in workers:
            worker.is_wanted = False
            worker.join()
    found = {}
    for event in events(others[0], "changes"):
        found.setdefault(event["key"], []).append(int(event["value"]))
    assert found == {f"shop:{key}": list(range(key, 200, 5)) for key in range(5)}
    assert surely(others[0], "GET", "counted") == b"200"


@pytest.mark.cluster(nodes=1, keyspaces=["shop"])
def test_a_flush_and_a_gap_reach_every_partition(cluster, node):
    assert is_error(surely(node, "TOPIC.CREATE", "all", "KEYSPACE", "shop"), "--history on")
    assert is_error(surely(node, "TOPIC.CREATE", "all", "KEYSPACE", "absent"), "keyspace")
    cluster.keyspace("set", "shop", "--history", "on")
    capture(node, "all", "shop", "PARTITIONS", 2)

    def partitions_with(kind):
        return sorted(one["partition"] for one in events(node, "all") if one["event"] == kind)

    surely(node, "SET", "shop:1", "a")
    surely(node, "FLUSHALL")
    poll(lambda: partitions_with("flush") == [0, 1], PATIENCE, "the flush has arrived")
    cluster.keyspace("drop", "shop", "--force")
    cluster.keyspace("create", "shop")
    poll(lambda: partitions_with("gap")[:1] == [0], PATIENCE, "the gap has arrived")
    assert set(partitions_with("gap")) == {0, 1}
    poll(
        lambda: "the topic all has missed changes" in findings(node), PATIENCE, "why names the gap"
    )
    assert surely(node, "TOPIC.DELETE", "all") == "OK"
    create(node, "all")
    poll(lambda: "the topic all" not in findings(node), PATIENCE, "the pump has ended")


@pytest.mark.cluster(nodes=1)
def test_a_topic_stands_still_while_its_creator_may_not_read_the_keyspace(cluster, node):
    cluster.keyspace("set", "default", "--history", "on")
    capture(node, "first", "default")
    close(cluster)
    add_user(node, "ann", "--role", "writer")
    with logged_in(node, "ann") as ann:
        assert ann.call("TOPIC.CREATE", "own", "KEYSPACE", "default") == 1
    order(node, "user", "set", "ann", "--role", "writer", "--keys", "own*")
    with logged_in(node, "root") as root:
        root.call("SET", "secret", "1")
        why = "the topic own receives no changes from the keyspace default: NOPERM"
        poll(lambda: why in operate(node, "why", "--json").stdout, PATIENCE, "why names the topic")
        assert page_of(root.call("TOPIC.READ", "own"))["records"] == []
        order(node, "user", "set", "ann", "--role", "writer", "--keys", "*")
        assert len(page_of(root.call("TOPIC.READ", "own", "WAIT", 0))["records"]) == 1
