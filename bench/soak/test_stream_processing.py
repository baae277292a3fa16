"""Kafka Streams and Flink process each record exactly once, while each node is killed in turn, and
then the program itself."""
import collections
import contextlib
import pathlib
import subprocess
import threading
from collections.abc import Iterator
from typing import Any

import confluent_kafka
import pytest
from _background import beside
from _cluster import Cluster
from _kafka import Wire, servers, wait_for_brokers
from _tap import poll
from soak.kafka_programs import (
    PATIENCE,
    Program,
    consumer,
    producer,
    script,
    supplied,
    write_properties,
)

pytestmark = [pytest.mark.namespaces, pytest.mark.cluster(kafka=True)]

HERE = pathlib.Path(__file__).resolve().parent
PARTITIONS = 4


def line_of(number: int) -> bytes:
    """The first word occurs in no other line."""
    return b"line%d every seventh%d" % (number, number % 7)


class Pipeline:
    """Sends lines to a program's input topic, and reads the committed records of its output topic.
    A line is done when its first word appears as a key in the output."""

    def __init__(self, cluster: Cluster, source: str, target: str) -> None:
        self.cluster, self.source, self.target = cluster, source, target
        self.servers = servers(*cluster.nodes)
        self.sent = 0
        self.records: list[tuple[bytes, bytes]] = []
        self.keys: set[bytes] = set()
        self.reader: Any = None
        wait_for_brokers(cluster)
        with Wire(cluster.nodes[0]) as wire:
            wire.create(PARTITIONS, name=source)
            wire.create(PARTITIONS, name=target)

    def send_lines(self, stop: threading.Event) -> None:
        writer = producer(self.servers)
        while not stop.wait(0.01):
            writer.produce(self.source, line_of(self.sent), partition=self.sent % PARTITIONS)
            writer.poll(0)
            self.sent += 1
        assert writer.flush(PATIENCE) == 0

    @contextlib.contextmanager
    def reading(self) -> Iterator[None]:
        with consumer(self.servers, "unused") as self.reader:
            places = [confluent_kafka.TopicPartition(self.target, p, 0) for p in range(PARTITIONS)]
            self.reader.assign(places)
            yield

    def read(self) -> None:
        for message in self.reader.consume(10_000, 0.2):
            if not message.error():
                self.records.append((message.key(), message.value()))
                self.keys.add(message.key())

    def await_new_lines(self, program: Program) -> None:
        """Waits until each partition has passed on a line that has not been sent yet."""
        wanted = {line_of(self.sent + 1 + n).split()[0] for n in range(PARTITIONS)}

        def are_done() -> bool:
            program.output()
            self.read()
            return wanted <= self.keys

        poll(are_done, PATIENCE, f"new records in {self.target} (see {program.log})")

    def kill_each_node(self, program: Program) -> None:
        self.await_new_lines(program)
        for node in self.cluster.nodes:
            node.kill()
            self.await_new_lines(program)
            self.cluster.revive(node)

    def expect(self, wanted: set[tuple[bytes, bytes]]) -> None:
        """The output must have each of these records once, and no others."""

        def are_there() -> bool:
            self.read()
            return wanted <= set(self.records)

        poll(are_there, PATIENCE, f"all records in {self.target}")
        surplus = collections.Counter(self.records) - collections.Counter(wanted)
        assert not surplus, f"{len(surplus)} records are wrong or repeated: {list(surplus)[:5]}"
        print(f"figure: {self.sent} lines gave exactly the {len(wanted)} expected records")


@pytest.mark.soak("kafka_streams", packages="test java")
def test_kafka_streams(cluster: Cluster) -> None:
    """Kafka Streams from $KAFKA_HOME counts words exactly once under kills."""
    pipeline = Pipeline(cluster, "streams-plaintext-input", "streams-wordcount-output")
    directory = pathlib.Path(cluster.directory)
    settings = {
        "bootstrap.servers": pipeline.servers,
        "processing.guarantee": "exactly_once_v2",
        "state.dir": directory / "state",
        "group.instance.id": "counter",  # a restart need not wait for the session's timeout
    }
    command = (
        script("kafka-run-class"),
        "org.apache.kafka.streams.examples.wordcount.WordCountDemo",
        write_properties(directory / "streams.properties", settings),
    )
    with pipeline.reading(), contextlib.ExitStack() as stack:
        with beside(pipeline.send_lines):
            with Program(directory / "streams.log", *command) as first:
                pipeline.kill_each_node(first)
            # After a kill, the program rebuilds the counts from their changelog topic.
            second = stack.enter_context(Program(directory / "streams.log", *command))
            pipeline.await_new_lines(second)
        # The program has no cache, so it writes each count that a word reaches.
        words = collections.Counter(b" ".join(map(line_of, range(pipeline.sent))).split())
        pipeline.expect(
            {(word, (n + 1).to_bytes(8, "big")) for word in words for n in range(words[word])}
        )


@pytest.mark.soak("flink", packages="test java")
def test_flink(cluster: Cluster) -> None:
    """Flink from $FLINK_LIB copies records exactly once under kills."""
    pipeline = Pipeline(cluster, "lines", "copies")
    directory = pathlib.Path(cluster.directory)
    class_path = f"{supplied('FLINK_LIB')}/*:{directory}"
    compiler = ["javac", "-proc:none", "-cp", class_path, "-d", str(directory)]
    subprocess.run([*compiler, str(HERE / "kafka/FlinkCopy.java")], check=True)
    checkpoints = directory / "checkpoints"
    java = ["java", "-XX:TieredStopAtLevel=1", "--add-opens=java.base/java.util=ALL-UNNAMED"]
    command = [*java, "-cp", class_path, "FlinkCopy", pipeline.servers, checkpoints]
    with pipeline.reading(), contextlib.ExitStack() as stack:
        with beside(pipeline.send_lines):
            with Program(directory / "flink.log", *command) as first:
                pipeline.kill_each_node(first)
                assert "the planned failure" in first.output()
            complete = (path.parent for path in checkpoints.glob("*/chk-*/_metadata"))
            latest = max(complete, key=lambda path: int(path.name.removeprefix("chk-")))
            second = stack.enter_context(Program(directory / "flink.log", *command, latest))
            pipeline.await_new_lines(second)
        lines = map(line_of, range(pipeline.sent))
        pipeline.expect({(line.split()[0], line) for line in lines})
