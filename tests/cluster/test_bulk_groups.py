"""Topics and files use a group for each core of the cluster, and old data stays where it is."""
import concurrent.futures
import json
import pathlib
from collections.abc import Callable

import _kafka
import confluent_kafka
import pytest
from _cli import asterias, told
from _cluster import PATIENT, Cluster, Node, run
from _locks import fields, surely
from _tap import PATIENCE, SHORT_PATIENCE, poll
from _topics import create, findings, read, read_all, values

pytestmark = pytest.mark.long

MIB = 2**20
CORES = 12
OLD, NEW = (bytes(range(256)) * (chunks * MIB // 256) for chunks in (8, CORES))
Start = Callable[..., Cluster]


def groups_of(node: Node, unit: str) -> int:
    listed = told(node, "keyspace", "list")["keyspaces"]
    return sum(one["name"].startswith(unit + ".") for one in listed)


def saved_bytes(directory: pathlib.Path, unit: str) -> list[int]:
    """Returns the size of each group of the unit in the only backup, by the group's number."""
    (backup,) = json.loads(run("backup", "list", directory, "--json", code=0).stdout)["backups"]
    sizes = {one["name"]: one["bytes"] for one in backup["keyspaces"]}
    return [sizes[f"{unit}.{number}"] for number in range(1, CORES + 1)]


def append_to(node: Node, topic: str, partitions: range, value: bytes = b"") -> list[int]:
    """Appends its number and `value` to each partition, and returns the offsets."""
    records = [(b"%d" % index + value, "PARTITION", index) for index in partitions]
    return [fields(surely(node, "TOPIC.APPEND", topic, *one))["offset"] for one in records]


def records_of(node: Node, topic: str) -> list[tuple[int, bytes]]:
    return sorted((one["partition"], one["value"].rstrip(b"x")) for one in read_all(node, topic))


def fill_old(node: Node) -> None:
    surely(node, "FILE.CREATE", "b")
    surely(node, "FILE.PUT", "b/old", OLD)
    create(node, "old", "PARTITIONS", 8)
    append_to(node, "old", range(8), MIB // 2 * b"x")


def commit_to_each_partition(node: Node, topic: str) -> None:
    settings = {"bootstrap.servers": _kafka.servers(node), "transactional.id": "writer"}
    producer = confluent_kafka.Producer(settings)
    producer.init_transactions(PATIENCE)
    producer.begin_transaction()
    for index in range(CORES):
        producer.produce(topic, b"%d" % index, partition=index)
    producer.commit_transaction(PATIENCE)


def expect_everything(node: Node) -> None:
    assert surely(node, "FILE.GET", "b/old") == OLD and surely(node, "FILE.GET", "b/new") == NEW
    for topic in "old", "new":
        assert records_of(node, topic) == [(index, b"%d" % index) for index in range(CORES)]


def test_new_data_spreads_when_a_node_joins_and_fits_into_a_smaller_cluster(
    start_cluster: Start, tmp_path: pathlib.Path
) -> None:
    cluster = start_cluster(shards=2, kafka=True, options=PATIENT)
    node = cluster.nodes[0]
    fill_old(node)
    assert groups_of(node, "@topics") == groups_of(node, "@files") == 8
    cluster.add_node("--shards", "6")
    poll(
        lambda: groups_of(node, "@topics") == groups_of(node, "@files") == CORES,
        PATIENCE,
        "a group for each core",
    )

    surely(node, "FILE.PUT", "b/new", NEW)
    create(node, "new", "PARTITIONS", CORES)
    commit_to_each_partition(cluster.nodes[1], "new")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(read, node, "old", "FROM", "latest", "WAIT", 25_000)
        poll(lambda: node.metric("asterias_resp_blocked_clients"), PATIENCE, "a waiting reader")
        assert surely(node, "TOPIC.ALTER", "old", "PARTITIONS", CORES) == "OK"
        append_to(node, "old", range(8, CORES), MIB // 2 * b"x")
        assert values(waiting.result())
    expect_everything(node)

    cluster.restart(*cluster.nodes)
    expect_everything(cluster.nodes[-1])
    fetched = _kafka.read_all({"bootstrap.servers": _kafka.servers(node)}, "new", CORES)
    assert sorted(int(message.value()) for message in fetched) == list(range(CORES))
    asterias(node, "backup", tmp_path / "b")
    assert [size // MIB for size in saved_bytes(tmp_path / "b", "@files")] == 8 * [2] + 4 * [1]
    assert [2 * size // MIB for size in saved_bytes(tmp_path / "b", "@topics")] == CORES * [1]

    (small,) = start_cluster(nodes=1).nodes
    asterias(small, "restore", tmp_path / "b")
    expect_everything(small)
    asterias(small, "verify", "@files")
    assert min(append_to(small, "new", range(CORES))) > 10**9, "the offsets jump in each group"
    assert surely(small, "TOPIC.DELETE", "new") == "OK"
    assert "topic-" not in findings(small)
    for unit in "@topics", "@files":
        asterias(small, "keyspace", "drop", "--force", unit)
        assert groups_of(small, unit) == 0


def test_a_backup_with_fewer_groups_is_restored_and_one_limit_covers_all_groups(
    start_cluster: Start, tmp_path: pathlib.Path
) -> None:
    (small,) = start_cluster(nodes=1).nodes
    fill_old(small)
    asterias(small, "backup", tmp_path / "b")
    cluster = start_cluster(nodes=1, shards=CORES)
    (node,) = cluster.nodes
    assert groups_of(node, "@topics") == groups_of(node, "@files") == 0
    asterias(node, "restore", tmp_path / "b")
    poll(lambda: groups_of(node, "@files") == CORES, PATIENCE, "a group for each core")
    assert surely(node, "FILE.GET", "b/old") == OLD
    assert records_of(node, "old") == [(index, b"%d" % index) for index in range(8)]

    cluster.keyspace("set", "@files", "--bytes-max", "22MiB")
    assert isinstance(surely(node, "FILE.PUT", "b/new", NEW), list)
    assert surely(node, "FILE.PUT", "b/more", NEW[: 3 * MIB]).code == "OOM"
    assert surely(node, "FILE.DELETE", "b/new") == 1
    poll(lambda: isinstance(surely(node, "FILE.PUT", "b/more", NEW), list), PATIENCE, "room")


@pytest.mark.cluster(options=["--balance", "off"])
def test_a_group_that_is_founded_while_a_node_is_down_needs_no_balancer(cluster: Cluster) -> None:
    first, second, third = cluster.nodes
    third.kill()
    poll(lambda: cluster.written(first, "down"), PATIENCE, "a write without the third node")
    create(first, "t")
    append_to(first, "t", range(1))
    cluster.revive(third)

    def has_replicas() -> bool:
        held = [one for one in (third.status() or {})["groups"] if "@topics" in one["keyspace"]]
        return len(held) == 2

    poll(has_replicas, SHORT_PATIENCE, "the replicas of the third node")
    first.kill()
    assert records_of(second, "t") == [(0, b"0")]
