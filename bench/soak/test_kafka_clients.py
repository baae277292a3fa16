"""The newer confluent-kafka and kafka-python copy records in groups and transactions
(kafka/worker.py), while replicas move and leaders are killed. Each record has to arrive once, and
in order."""
import contextlib
import json
import pathlib
import subprocess
import tempfile

import pytest
from _cluster import Cluster, run
from _kafka import Wire, read_all, servers, serving_topics
from _tap import poll
from conda import installed_prefix

HERE = pathlib.Path(__file__).resolve().parent
# kafka-python cannot name the member in a transaction, so a second one would not be fenced.
COPIERS = {"confluent-kafka": 2, "kafka-python": 1}
PACKAGES = "python=3.12 python-confluent-kafka=2.14.0 kafka-python=2.3.0"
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


def check(cluster: Cluster, library: str, python: pathlib.Path, told: pathlib.Path) -> None:
    def start(role: str, name: str) -> subprocess.Popen[bytes]:
        words = [python, HERE / "kafka/worker.py", library, role, name, servers(*cluster.nodes)]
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
        for number in range(COPIERS[library]):
            start("copy", f"copier-{number}")
            await_commits()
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
    """confluent-kafka and kafka-python run transactions and groups while replicas move."""
    python = installed_prefix("kafka_clients", PACKAGES, "python") / "bin/python"
    with serving_topics(4, options=[]) as cluster, tempfile.NamedTemporaryFile() as told:
        check(cluster, library, python, pathlib.Path(told.name))
