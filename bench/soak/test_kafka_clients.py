"""Client libraries copy records in groups and transactions (kafka/worker.py, kafka/sarama.go),
while replicas move and leaders are killed. Each record has to arrive once, and in order."""
import contextlib
import json
import pathlib
import shlex
import subprocess

import pytest
from _cluster import Cluster, run
from _kafka import Wire, read_all, servers, serving_topics
from _tap import poll
from conda import installed_prefix
from soak.kafka_programs import supplied

HERE = pathlib.Path(__file__).resolve().parent
# kafka-python and aiokafka cannot name the member in a transaction, so a second copier would not be
# fenced. confluent-kafka-848 uses group.protocol=consumer.
COPIERS = {"confluent-kafka": 2, "confluent-kafka-848": 2, "kafka-python": 1, "aiokafka": 1}
PACKAGES = "python=3.12 python-confluent-kafka=2.14.0 kafka-python=2.3.0"
AIOKAFKA_PACKAGES = "python=3.10 aiokafka=0.10.0"
PARTITIONS, PATIENCE = 8, 180
MOVED = ["@consumers", "@topics", *(f"@topics.{number}" for number in range(1, 9))]
KILLED = ["@consumers", "@topics.1"]


def move_leader(cluster: Cluster, keyspace: str) -> bool:
    """Moves the copy of the leader to the node that has none."""
    where = ["--keyspace", keyspace, "--node-address", cluster.endpoints()]
    listed = run("replica", "list", "--json", *where)
    if listed.returncode != 0:
        return False
    group = json.loads(listed.stdout)
    free = {1, 2, 3, 4} - {one["node"] for one in group["members"]}
    order = ["replace", "--from", group["leader"], "--node", min(free, default=0)]
    return bool(run("replica", *order, *where, timeout=PATIENCE).returncode == 0)


def check(cluster: Cluster, library: str, program: list[pathlib.Path], copiers: int) -> None:
    told = pathlib.Path(cluster.directory, "copiers.log")

    def start(role: str, name: str) -> subprocess.Popen[bytes]:
        words = [*program, library, role, name, servers(*cluster.nodes)]
        output = subprocess.PIPE if role == "produce" else log.fileno()
        worker = stack.enter_context(subprocess.Popen(words, stdin=subprocess.PIPE, stdout=output))
        stack.callback(worker.kill)
        return worker

    def count(word: str) -> int:
        return told.read_text().count(word)

    def await_commits() -> None:
        wanted = count("committed") + 5
        poll(lambda: count("committed") >= wanted, PATIENCE, "further transactions")

    def numbers_in(topic: str) -> list[list[int]]:
        found = read_all({"bootstrap.servers": servers(*cluster.nodes)}, topic, PARTITIONS)
        return [[int(m.value()) for m in found if m.partition() == p] for p in range(PARTITIONS)]

    with contextlib.ExitStack() as stack:
        log = stack.enter_context(told.open("a"))
        with Wire(cluster.nodes[0]) as wire:
            source, target = (wire.create(PARTITIONS, name=library + e) for e in (".in", ".out"))
        producer = start("produce", "producer")
        for number in range(copiers):
            start("copy", f"copier-{number}")
            poll(lambda: count(f"committed copier-{number}"), PATIENCE, "a copier's first commit")
        for keyspace in MOVED:
            poll(lambda: move_leader(cluster, keyspace), PATIENCE, f"the move of {keyspace}")
            await_commits()
        for keyspace in KILLED:
            victim = cluster.leader(keyspace)
            victim.kill()
            await_commits()
            victim.start()
            cluster.wait_ready()
        printed = producer.communicate(timeout=PATIENCE)[0]
        assert producer.returncode == 0, "the producer has failed"
        sent = int(printed)
        wanted = [list(range(first, sent, PARTITIONS)) for first in range(PARTITIONS)]
        assert numbers_in(source) == wanted, "the producer's records are not there once, in order"
        last = {numbers[-1] for numbers in wanted}
        poll(lambda: last <= set(sum(numbers_in(target), [])), PATIENCE, "the last copies")
        assert numbers_in(target) == wanted, "the copies are not there once, in order"
    outcomes = ", ".join(f"{count(word)} {word}" for word in ("committed", "aborted", "restarted"))
    print(f"{library}: {sent} records, {len(MOVED)} moves, {len(KILLED)} kills; {outcomes}")


@pytest.mark.soak("kafka_clients")
@pytest.mark.parametrize("library", COPIERS)
def test_kafka_clients(library: str) -> None:
    """confluent-kafka, kafka-python and aiokafka run groups and transactions while nodes die."""
    if library == "aiokafka":
        prefix = installed_prefix("aiokafka", AIOKAFKA_PACKAGES, "python")
    else:
        prefix = installed_prefix("kafka_clients", PACKAGES, "python")
    program = [prefix / "bin/python", HERE / "kafka/worker.py"]
    with serving_topics(4, options=[]) as cluster:
        check(cluster, library, program, COPIERS[library])


@pytest.fixture(scope="module")
def sarama(tmp_path_factory: pytest.TempPathFactory) -> pathlib.Path:
    program = tmp_path_factory.mktemp("sarama") / "sarama"
    command = [*shlex.split(supplied("SARAMA_BUILD")), str(program), str(HERE / "kafka/sarama.go")]
    subprocess.run(command, check=True)
    return program


@pytest.mark.soak("sarama")
def test_sarama(sarama: pathlib.Path) -> None:
    """Sarama runs a group and transactions while nodes die; $SARAMA_BUILD builds the client."""
    # Sarama does not wait for the offsets of open transactions, so it has only one copier.
    with serving_topics(4, options=[]) as cluster:
        check(cluster, "sarama", [sarama], 1)


@pytest.mark.soak("sarama")
def test_sarama_works_with_each_pinned_version(sarama: pathlib.Path) -> None:
    with serving_topics(3) as cluster:
        words = ("sarama", "versions", "unused", servers(*cluster.nodes))
        done = run(*words, program=str(sarama), timeout=PATIENCE, code=0)
    found = dict(line.split(": ") for line in done.stdout.splitlines())
    # As in Kafka 4, a fetch cannot return the message formats from before version 0.11.
    old = {version for version in found if version.startswith(("0.8.", "0.9.", "0.10."))}
    wanted = {one: "connects produces" + ("" if one in old else " consumes") for one in found}
    assert found and found == wanted, done.stderr
    print(f"figure: {len(found)} versions connect and produce, and {len(found) - len(old)} consume")
