"""asterias import kafka:// copies 1 GiB while producers write, and is killed once. The source is a
broker of Kafka if $KAFKA_HOME names a distribution, and otherwise a second cluster."""
import contextlib
import functools
import hashlib
import json
import os
import pathlib
import random
import re
import subprocess
import threading
import time
from collections.abc import Iterator

import pytest
from _background import Child, beside, counts_until
from _cli import line_of, told
from _cluster import HOST, Cluster, Node, free_ports, run
from _kafka import servers, serving_topics
from _tap import poll
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from soak.claims import Claims

PARTITIONS, PATIENCE, VALUE_BYTES, MIB = 12, 300, 1024, 1 << 20
TOPICS = BULK, TRANSACTIONS = "bulk", "transactions"
MIB_PER_SECOND_LEAST, MEMORY_MIB_MOST = 30, 512


@contextlib.contextmanager
def kafka_in(home: pathlib.Path, directory: pathlib.Path) -> Iterator[str]:
    """Runs one broker, whose default is to keep records for ever. Yields its address."""
    address, controller = (f"{HOST}:{port}" for port in free_ports(2))
    settings, log = directory / "kafka.properties", directory / "kafka.log"
    settings.write_text(
        f"""process.roles=broker,controller
        node.id=1
        listeners=PLAINTEXT://{address},CONTROLLER://{controller}
        controller.listener.names=CONTROLLER
        controller.quorum.voters=1@{controller}
        log.dirs={directory}/kafka
        log.retention.hours=-1
        offsets.topic.replication.factor=1
        offsets.topic.num.partitions=1
        transaction.state.log.replication.factor=1
        transaction.state.log.min.isr=1
        transaction.state.log.num.partitions=1
        """.rstrip()
    )
    variables = os.environ | {"LOG_DIR": f"{directory}/kafka-logs"}
    words = "format", "--cluster-id", "YXN0ZXJpYXMtaW1wb3J0cw", "--config", settings
    run(*words, program=str(home / "bin/kafka-storage.sh"), env=variables, code=0)
    line = [home / "bin/kafka-server-start.sh", settings]
    with log.open("w") as out, Child(line, stdout=out, stderr=out, env=variables):
        poll(lambda: "Kafka Server started" in log.read_text(), PATIENCE, "the start of Kafka")
        yield address


@pytest.fixture
def source(cluster: Cluster) -> Iterator[str]:
    """The address of the source, which has both topics. They keep their records for ever."""
    with contextlib.ExitStack() as stack:
        if home := os.environ.get("KAFKA_HOME"):
            directory = pathlib.Path(cluster.directory)
            address = stack.enter_context(kafka_in(pathlib.Path(home), directory))
        else:
            address = servers(*stack.enter_context(serving_topics(1)).nodes)
        config = {} if home else {"retention.ms": "-1"}
        admin = AdminClient({"bootstrap.servers": address})
        wanted = [NewTopic(name, PARTITIONS, 1, config=config) for name in TOPICS]
        for future in admin.create_topics(wanted).values():
            future.result(PATIENCE)
        yield address


def consumer_of(address: str, group: str = "checker") -> "contextlib.closing[Consumer]":
    settings = {"bootstrap.servers": address, "group.id": group, "enable.auto.commit": False}
    settings |= {"enable.partition.eof": True, "auto.offset.reset": "error"}
    return contextlib.closing(Consumer(settings))


def fill(address: str, mib: int) -> None:
    """The values are random, so that compression saves the import no work."""
    producer = Producer({"bootstrap.servers": address, "linger.ms": 50, "enable.idempotence": True})
    for number in range(mib * MIB // VALUE_BYTES):
        while len(producer) > 20_000:
            producer.poll(0.01)
        value, place = random.randbytes(VALUE_BYTES), number % PARTITIONS
        producer.produce(BULK, value, b"%d" % number, place, headers=[("fill", b"")])
    assert producer.flush(PATIENCE) == 0


def write_until(address: str, stop: threading.Event) -> None:
    """Each transaction writes to both topics, and every third one is aborted."""
    producer = Producer({"bootstrap.servers": address, "transactional.id": "writer"})
    producer.init_transactions(PATIENCE)
    with consumer_of(address, "readers") as reader:
        for turn in counts_until(stop):
            producer.begin_transaction()
            for number in range(2 * PARTITIONS):
                producer.produce(TOPICS[number % 2], b"%d" % turn, partition=number // 2)
            producer.flush(PATIENCE)
            (producer.commit_transaction if turn % 3 else producer.abort_transaction)(PATIENCE)
            reader.commit(offsets=[TopicPartition(TRANSACTIONS, 0, turn)], asynchronous=False)
            stop.wait(0.05)


def digests(address: str) -> dict[tuple[str, int], tuple[int, str]]:
    """The end of each partition, and a hash of all its records with their offsets."""
    places = [(name, index) for name in TOPICS for index in range(PARTITIONS)]
    hashes = {place: hashlib.sha256() for place in places}
    ends: dict[tuple[str, int], int] = {}
    deadline = time.monotonic() + PATIENCE
    with consumer_of(address) as consumer:
        consumer.assign([TopicPartition(*place, 0) for place in places])
        while len(ends) < len(places):
            assert time.monotonic() < deadline, f"only {list(ends)} have ended"
            for m in consumer.consume(10_000, 0.1):
                place = m.topic(), m.partition()
                if m.error():
                    assert m.error().code() == KafkaError._PARTITION_EOF, m.error()
                    ends[place] = m.offset()
                else:
                    rest = m.offset(), m.timestamp(), m.key(), m.headers()
                    hashes[place].update(repr(rest).encode() + m.value())
    return {place: (ends[place], hashes[place].hexdigest()) for place in places}


def committed(address: str) -> int:
    with consumer_of(address, "readers") as reader:
        return int(reader.committed([TopicPartition(TRANSACTIONS, 0)], PATIENCE)[0].offset)


def stored_mib(node: Node) -> float:
    rows = node.call("TOPIC.LIST", "PREFIX", BULK)
    return float(sum(row[row.index(b"bytes") + 1] for row in rows) / MIB)


def await_line(process: Child, words: str) -> None:
    assert process.stderr is not None
    for line in process.stderr:
        print(line, end="")
        if words in str(line):
            return
    raise AssertionError(f"the import has ended with {process.wait()}")


@pytest.mark.soak("kafka-import")
@pytest.mark.cluster(kafka=True)
def test_kafka_import(cluster: Cluster, source: str, claims: Claims, mib: int = 1024) -> None:
    """An import of 1 GiB under writes, killed once, ends with equal records at equal offsets."""
    node, target = cluster.nodes[0], servers(*cluster.nodes)
    words = "import", f"kafka://{source}", "--skip-topic", "first"
    line = line_of(node, *words, "--follow", "--json")
    fill(source, mib)
    with contextlib.ExitStack() as stack:
        with beside(functools.partial(write_until, source)):
            with Child(line):
                poll(lambda: stored_mib(node) > mib / 3, PATIENCE, "a third of the records")
            began, before = time.monotonic(), stored_mib(node)
            pipe = subprocess.PIPE
            follower = stack.enter_context(Child(line, stdout=pipe, stderr=pipe, text=True))
            await_line(follower, "following Kafka")
            rate = (stored_mib(node) - before) / (time.monotonic() - began)
            poll(lambda: committed(target) > 0, PATIENCE, "a committed offset")
        await_line(follower, "it is safe to switch")
        status = pathlib.Path(f"/proc/{follower.pid}/status").read_text()
        peak_mib = int(re.findall(r"VmHWM:\s*(\d+)", status)[0]) // 1024
        follower.terminate()
        result = json.loads(follower.communicate(timeout=PATIENCE)[0])
    with claims.claim("the import has caught up, and copied only the rest after the kill"):
        assert follower.returncode == 0 and not result["still_written"], result
        assert 0 < result["imported"] < 0.7 * mib * MIB / VALUE_BYTES, result
    with claims.claim("both sides have equal records at equal offsets, and equal ends"):
        assert digests(target) == digests(source)
    with claims.claim("the group goes on where it was"):
        assert committed(target) == committed(source)
    with claims.claim("the topic keeps its records for ever"):
        assert told(node, "topic", "describe", BULK)["settings"]["retention.ms"] == "-1"
    with claims.claim("--compare finds no difference"):
        run(*line_of(node, *words, "--compare")[1:], timeout=PATIENCE, code=0)
    with claims.claim(f"it copies {rate:.0f} MiB/s, and the aim is {MIB_PER_SECOND_LEAST}"):
        assert rate >= MIB_PER_SECOND_LEAST
    with claims.claim(f"it needs {peak_mib} MiB, and the aim is {MEMORY_MIB_MOST}"):
        assert peak_mib <= MEMORY_MIB_MOST
