"""Topics that call services."""
import json
import pathlib
import threading
from collections.abc import Callable
from typing import Any

from _calls import service
from _cli import USAGE, asterias
from _cluster import Cluster, Node, fetch
from _locks import fields, surely
from _resp import refusal
from _tap import PATIENCE, poll


def deliver(node: Node, name: str) -> None:
    """The topic, the service and the delivery have the same name."""
    rule = {"service": name, "topic": name, "lease": "1s"}
    surely(node, "PROXY.SET", "delivery", name, json.dumps(rule))


def await_lag(node: Node, name: str, lag: int) -> None:
    def lags() -> list[int]:
        groups = surely(node, "TOPIC.GROUPS", name, "GROUP", f"delivery:{name}")
        return [fields(group)["lag"] for group in groups]

    poll(lambda: lags() == [lag], PATIENCE, f"a lag of {lag}")


def await_finding(node: Node, text: str) -> None:
    poll(lambda: text in fetch(node.http, "/v1/why"), PATIENCE, f"the finding '{text}'")


def bodies(seen: list[Any], partition: int) -> list[bytes]:
    return [one.body for one in [*seen] if one.headers["topic-partition"] == str(partition)]


def test_a_failing_record_holds_up_only_its_partition_until_it_is_skipped(node: Node) -> None:
    surely(node, "TOPIC.CREATE", "t", "PARTITIONS", 2)
    for partition, value in (0, "a"), (0, "bad"), (0, "b"), (1, "c"):
        surely(node, "TOPIC.APPEND", "t", value, "PARTITION", partition)
    asterias(node, "service", "deliver", "t", "--topic", "t", "--service", "t", "--set", "lease=1s")
    await_lag(node, "t", 4)
    await_finding(node, "t has no healthy instance")
    with service(node, "t", lambda one: (422 if one.body == b"bad" else 200, {}, b"")) as seen:
        await_finding(node, "asterias topic reset t delivery:t --to 0:2")
        extras = ["KEY", "a b", "HEADER", "content-type", "text/x", "HEADER", "n", "1&2"]
        surely(node, "TOPIC.APPEND", "t", "d", "PARTITION", 1, *extras)
        poll(lambda: bodies(seen, 1) == [b"c", b"d"], PATIENCE, "the other partition")
        await_lag(node, "t", 2)
        asterias(node, "topic", "reset", "t", "delivery:t", "--to", "0:2")
        await_lag(node, "t", 0)
    tries = [one.headers for one in seen if one.body == b"bad"]
    assert bodies(seen, 0) == [b"a", *len(tries) * [b"bad"], b"b"]
    assert [int(one["delivery-attempt"]) for one in tries] == list(range(1, len(tries) + 1))
    assert len({one.headers["idempotency-key"] for one in seen}) == 5
    (last,) = (one.headers for one in seen if one.body == b"d")
    names = ["topic-name", "topic-offset", "topic-key", "content-type", "topic-headers"]
    wanted = ["t", "1", "a%20b", "text/x", "content-type=text%2Fx&n=1%262"]
    assert [last[name] for name in names] == wanted
    assert "delivery t has failed" not in fetch(node.http, "/v1/why")


def test_a_missing_topic_and_deleted_records_show_in_why(node: Node) -> None:
    surely(node, "TOPIC.CREATE", "cut")
    for value in "abc":
        surely(node, "TOPIC.APPEND", "cut", value)
    deliver(node, "cut")
    await_lag(node, "cut", 3)
    surely(node, "TOPIC.TRIM", "cut", 2)
    await_finding(node, "the delivery cut has missed records")
    with service(node, "cut") as seen:
        await_lag(node, "cut", 0)
        surely(node, "TOPIC.ALTER", "cut", "PARTITIONS", 2)
        surely(node, "TOPIC.APPEND", "cut", "d", "PARTITION", 1)
        poll(lambda: [one.body for one in seen] == [b"c", b"d"], PATIENCE, "the new partition")
        surely(node, "TOPIC.DELETE", "cut")
        await_finding(node, "the delivery cut is stalled")
    asterias(node, "service", "deliver", "cut", "--remove")
    poll(lambda: not surely(node, "LOCK.LIST", "PREFIX", "delivery:cut"), PATIENCE, "a free lock")


def test_a_rule_needs_a_topic_alone_and_the_right_to_read_it(
    start_cluster: Callable[..., Cluster]
) -> None:
    (node,) = start_cluster(nodes=1).nodes
    words = ["service", "deliver", "d", "--service", "s", "--topic"]
    assert "excludes queue" in asterias(node, *words, "t", "--queue", "q", code=USAGE)
    assert "1 to 249" in asterias(node, *words, "a/b", code=USAGE)
    rule = ["PROXY.SET", "delivery", "d", json.dumps({"service": "s", "topic": "t"})]
    for lacking in "topic.read", "topic.commit", "get":
        surely(node, "ACL", "SETUSER", lacking, "on", ">secret", "~*", "+@all", f"-{lacking}")
        with node.resp_client() as client:
            client.call("AUTH", lacking, "secret")
            if lacking == "get":
                assert client.call(*rule) == 1
            else:
                assert f"'{lacking}' command" in refusal(client, *rule)


def test_another_node_goes_on_in_order_and_so_does_a_restored_cluster(
    cluster: Cluster, start_cluster: Callable[..., Cluster], tmp_path: pathlib.Path
) -> None:
    values, node, release = [b"%d" % i for i in range(10)], cluster.nodes[0], threading.Event()

    def answer(one: Any) -> tuple[int, dict[str, str], bytes]:
        assert one.body != b"5" or release.wait(PATIENCE)
        return 200, {}, b""

    surely(node, "TOPIC.CREATE", "f")
    for value in values:
        surely(node, "TOPIC.APPEND", "f", value)
    with service(node, "f", answer) as seen:
        deliver(node, "f")
        poll(lambda: b"5" in bodies(seen, 0), PATIENCE, "the sixth record")
        asterias(node, "backup", tmp_path / "saved")
        holder = fields(fields(surely(node, "LOCK.DESCRIBE", "delivery:f"))["holders"][0])
        {b"node %d" % n.status()["node"]: n for n in cluster.nodes}[holder["label"]].kill()
        release.set()
        await_lag(cluster.running()[0], "f", 0)
        assert bodies(seen, 0).count(b"5") > 1 and [*dict.fromkeys(bodies(seen, 0))] == values
        seen.clear()
        (new,) = start_cluster(nodes=1).nodes
        asterias(new, "restore", tmp_path / "saved")
        await_lag(new, "f", 0)
        assert [*dict.fromkeys(bodies(seen, 0))] == values[5:]
