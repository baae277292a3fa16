"""A partition keeps its records, producers and timer on each way that it can take, and the records
that it deletes leave the disk."""
import os

import pytest
from _cli import asterias
from _kafka import Wire, batch, read_all, servers
from _replicas import lead_from_snapshot
from _tap import PATIENCE, poll
from _usage import allocated_bytes


def produce(wire, topic, data, partition=0):
    """Returns the offset. A batch without a producer ID may be stored more than once."""

    def stored():
        error, offset = wire.produce(topic, data, partition)
        return [offset] if error == 0 else None

    return poll(stored, PATIENCE, "an acknowledged batch")[0]


def content(node, topic):
    messages = read_all({"bootstrap.servers": servers(node)}, topic)
    return [(one.offset(), one.key(), one.value(), one.timestamp()) for one in messages]


@pytest.mark.cluster(kafka=True, options=["--balance", "off", "--log-retained-bytes-max", "1MiB"])
def test_snapshots_and_backups_keep_records_producers_and_timers(cluster, start_cluster, tmp_path):
    common = {"key": b"k", "producer": 7, "epoch": 0}
    batches = [batch(b"x" * 300, b"y", codec=n, sequence=2 * n, **common) for n in range(5)]
    with Wire(cluster.nodes[0]) as wire:
        wire.create(name="kept")
        assert [produce(wire, "kept", one) for one in batches] == [0, 2, 4, 6, 8]
    wanted = content(cluster.nodes[0], "kept")
    assert len(wanted) == 10
    (keyspace,) = [name for name in cluster.groups() if name.startswith("@topics.")]
    filler = batch(900_000 * b"x")

    def cut_the_logs():
        with Wire(cluster.leader(keyspace)) as wire:
            for number in range(24):
                produce(wire, "filler", filler, number % 8)

    with Wire(cluster.nodes[0]) as wire:
        wire.create(8, name="filler")
    heir = lead_from_snapshot(cluster, keyspace, cut_the_logs)
    asterias(heir, "backup", tmp_path / "backup")
    restored = start_cluster(nodes=1, kafka=True).nodes[0]
    asterias(restored, "restore", tmp_path / "backup")

    for node in (heir, restored):
        assert content(node, "kept") == wanted
        with Wire(node) as wire:
            assert produce(wire, "kept", batches[2]) == 4
        node.call(*"TOPIC.ALTER kept SET cleanup.policy compact SET segment.ms 1".split())
        poll(lambda: content(node, "kept") == wanted[-1:], PATIENCE, "compaction")


@pytest.mark.cluster(nodes=1, kafka=True)
def test_retention_gives_the_space_back(node):
    def engine_bytes():
        return allocated_bytes(f"{node.data}/engine/bulk")

    data = batch(os.urandom(1_000_000))
    with Wire(node) as wire:
        wire.create(4, name="large")
        empty = engine_bytes()
        for number in range(120):
            produce(wire, "large", data, number % 4)
    poll(lambda: engine_bytes() > empty + 80_000_000, PATIENCE, "the files of the engine")
    node.call("TOPIC.ALTER", "large", "SET", "retention.bytes", "2MB")
    poll(lambda: engine_bytes() < empty + 30_000_000, 2 * PATIENCE, "free space")
    with Wire(node) as wire:
        error, end, records = wire.fetch("large", wire.offset_at("large", -2)[2], each=1 << 22)
    assert error == 0 and [record.offset for record in records] == [end - 2, end - 1]
