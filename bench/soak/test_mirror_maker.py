"""MirrorMaker 2 copies records, topic settings and the offsets of groups from a broker of Kafka to
three nodes, and in the other direction."""
import contextlib
import pathlib
from collections.abc import Iterator

import pytest
from _cluster import Cluster, free_ports
from _kafka import read_all, servers, wait_for_brokers
from _tap import poll
from confluent_kafka import KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic
from soak.claims import Claims
from soak.kafka_programs import (
    PATIENCE,
    Program,
    consumer,
    producer,
    script,
    tool,
    write_properties,
)

PARTITIONS, RECORDS, COMMITTED = 3, 600, 120
# The topic keeps its records for ever. The last two settings have no effect in Asterias.
SETTINGS = {
    "retention.ms": "-1",
    "max.message.bytes": "2000000",
    "compression.type": "lz4",
    "segment.jitter.ms": "1000",
    "file.delete.delay.ms": "30000",
}
SYNC_SECONDS = 45  # MirrorMaker copies settings and offsets every 2 s
FIRST_TIME_MS = 1_000_000_000_000  # older than any retention by time


@contextlib.contextmanager
def kafka_broker(directory: pathlib.Path) -> Iterator[str]:
    """Runs one broker, and yields its address."""
    address, controller = (f"127.0.0.1:{port}" for port in free_ports(2))
    settings = {
        "process.roles": "broker,controller",
        "node.id": 1,
        "listeners": f"PLAINTEXT://{address},CONTROLLER://{controller}",
        "controller.listener.names": "CONTROLLER",
        "controller.quorum.voters": f"1@{controller}",
        "log.dirs": directory / "kafka",
        "offsets.topic.replication.factor": 1,
        "offsets.topic.num.partitions": 1,
    }
    path = write_properties(directory / "kafka.properties", settings)
    tool("kafka-storage", "format", "--cluster-id", "YXN0ZXJpYXMtbWlycm9ycw", "--config", path)
    with Program(directory / "kafka.log", script("kafka-server-start"), path) as broker:
        poll(lambda: "Kafka Server started" in broker.output(), PATIENCE, "the start of Kafka")
        yield address


class Side:
    """A cluster. Its own topic and its own group have its name."""

    def __init__(self, name: str, addresses: str) -> None:
        self.name, self.servers = name, addresses
        self.topic, self.group = f"orders-of-{name}", f"readers-of-{name}"
        self.admin = AdminClient({"bootstrap.servers": addresses})

    def fill(self) -> None:
        topic = NewTopic(self.topic, PARTITIONS, 1, config=SETTINGS)
        self.admin.create_topics([topic])[self.topic].result(PATIENCE)
        writer = producer(self.servers)
        for number in range(RECORDS):
            text = b"%d" % number
            place = {"partition": number % PARTITIONS, "timestamp": FIRST_TIME_MS + number}
            writer.produce(self.topic, b"order " + text, text, headers={"number": text}, **place)
        assert writer.flush(PATIENCE) == 0
        with consumer(self.servers, self.group) as reader:
            offsets = [TopicPartition(self.topic, p, COMMITTED + p) for p in range(PARTITIONS)]
            poll(lambda: reader.commit(offsets=offsets, asynchronous=False), PATIENCE, "a commit")

    def has(self, topic: str) -> bool:
        found = self.admin.list_topics(timeout=PATIENCE).topics.get(topic)
        return bool(found and len(found.partitions) == PARTITIONS)

    def records(self, topic: str) -> list[tuple[object, ...]]:
        found = read_all({"bootstrap.servers": self.servers}, topic, PARTITIONS)
        return sorted(
            (m.partition(), m.offset(), m.timestamp(), m.key(), m.value(), m.headers())
            for m in found
        )

    def settings(self, topic: str) -> dict[str, str]:
        (answer,) = self.admin.describe_configs([ConfigResource("topic", topic)]).values()
        return {name: one.value for name, one in answer.result().items() if name in SETTINGS}

    def offsets(self, group: str, topic: str) -> list[int]:
        with consumer(self.servers, group) as reader:
            places = [TopicPartition(topic, p) for p in range(PARTITIONS)]
            return [place.offset for place in reader.committed(places, PATIENCE)]


def mirror_settings(one: Side, other: Side) -> dict[str, object]:
    settings: dict[str, object] = {
        "clusters": f"{one.name},{other.name}",
        "topics": "orders-of-.*",
        "groups": "readers-of-.*",
        "sync.group.offsets.enabled": "true",
        "emit.checkpoints.interval.seconds": 2,
        "offset.lag.max": 0,  # the translation of the latest offsets is exact
        "offset.flush.interval.ms": 1000,
        "offset.storage.partitions": 1,
        "replication.factor": 1,
    }
    for source, target in ((one, other), (other, one)):
        settings[f"{source.name}.bootstrap.servers"] = source.servers
        settings[f"{source.name}->{target.name}.enabled"] = "true"
    for work in ("refresh.topics", "refresh.groups", "sync.topic.configs", "sync.group.offsets"):
        settings[f"{work}.interval.seconds"] = 2
    for topic in ("checkpoints", "heartbeats", "offset-syncs"):
        settings[f"{topic}.topic.replication.factor"] = 1
    for topic in ("config", "offset", "status"):
        settings[f"{topic}.storage.replication.factor"] = 1
    return settings


def judge(claims: Claims, source: Side, target: Side) -> None:
    copy, way = f"{source.name}.{source.topic}", f"from {source.name} to {target.name}"

    def offsets() -> list[int]:
        return target.offsets(source.group, copy)

    poll(lambda: target.has(copy), PATIENCE, f"the topic {copy}")
    with claims.claim(f"records arrive unchanged {way}"):
        poll(lambda: len(target.records(copy)) >= RECORDS, PATIENCE, "all records")
        assert target.records(copy) == source.records(source.topic)
    with claims.claim(f"a topic keeps its settings {way}, and so its records for ever"):
        assert target.settings(copy) == SETTINGS
    with claims.claim(f"a changed setting follows {way}"):
        changed = SETTINGS | {"max.message.bytes": "3000000"}
        resource = ConfigResource("topic", source.topic, changed)
        source.admin.alter_configs([resource])[resource].result(PATIENCE)
        poll(lambda: target.settings(copy) == changed, SYNC_SECONDS, "the new setting")
    # MirrorMaker translates old offsets from the old records of a compacted topic of the source.
    # The result may be too low, and only that of the latest offsets is exact.
    with claims.claim(f"a group that lags follows {way}, and skips no record"):
        poll(lambda: min(offsets()) >= 0, SYNC_SECONDS, "offsets", ignoring=KafkaException)
        assert all(offset <= COMMITTED + p for p, offset in enumerate(offsets()))
    with claims.claim(f"a group that has read all records follows exactly {way}"):
        end = RECORDS // PARTITIONS
        with consumer(source.servers, source.group) as reader:
            ends = [TopicPartition(source.topic, p, end) for p in range(PARTITIONS)]
            reader.commit(offsets=ends, asynchronous=False)
        poll(lambda: offsets() == PARTITIONS * [end], SYNC_SECONDS, "the offsets of the end")


@pytest.mark.soak("mirror_maker", packages="test java")
@pytest.mark.namespaces
@pytest.mark.cluster(kafka=True)
def test_mirror_maker(cluster: Cluster, claims: Claims) -> None:
    """MirrorMaker 2 in $KAFKA_HOME copies topics and groups from Kafka, and back to it."""
    directory = pathlib.Path(cluster.directory)
    wait_for_brokers(cluster)
    with kafka_broker(directory) as address:
        kafka, asterias = Side("kafka", address), Side("asterias", servers(*cluster.nodes))
        kafka.fill()
        asterias.fill()
        path = write_properties(directory / "mirror.properties", mirror_settings(kafka, asterias))
        with Program(directory / "mirror.log", script("connect-mirror-maker"), path):
            judge(claims, kafka, asterias)
            judge(claims, asterias, kafka)
