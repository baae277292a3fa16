"""Large values are written about twice, and stay out of the cache of keys."""
import os
import pathlib

import confluent_kafka
import pytest
from _cluster import PATIENT
from _kafka import Wire, read_all, servers
from _resp import pipeline
from _tap import PATIENCE, poll
from _usage import MIB, allocated_bytes, written_bytes

PARTITIONS = 16
VALUE_BYTES = 256 * 1024
TOTAL_BYTES = 128 * MIB
FIRST_SEGMENTS_BYTES = (8 + 16 + 32) * MIB  # a journal deletes them when it has grown
WRITES_MAX = 2.5
KEYS = [f"key:{number}" for number in range(1000)]
# With these sizes, the values are enough to fill the cache, and to cause flushes and compactions.
SMALL = ["--cache", "32MiB", "--memtable-mib", "2", "--log-retained-bytes-max", "1MiB"]


def produce(node) -> list[bytes]:
    """Returns the values. That with the number n is in the partition n % PARTITIONS."""
    values = [os.urandom(VALUE_BYTES) for _ in range(TOTAL_BYTES // VALUE_BYTES)]
    settings = {"bootstrap.servers": servers(node), "enable.idempotence": True}
    producer = confluent_kafka.Producer(settings | {"batch.num.messages": 1})
    errors = []
    for number, value in enumerate(values):
        where = {"partition": number % PARTITIONS, "on_delivery": lambda e, _: errors.append(e)}
        producer.produce("large", value, **where)
    producer.flush(PATIENCE)
    assert errors == len(values) * [None]
    return values


@pytest.fixture
def node(start_cluster):
    node = start_cluster(nodes=1, kafka=True, options=[*SMALL, *PATIENT]).nodes[0]
    with Wire(node) as wire:
        wire.create(PARTITIONS, name="large")
    return node


def test_batches_are_written_about_twice_and_survive_a_kill(node):
    values = produce(node)
    written = written_bytes(node.process.pid)
    # A segment of the journal is filled with zeros once, and is then used again and again.
    segments = sum(map(allocated_bytes, pathlib.Path(node.data).glob("*journal*")))
    fixed = segments + FIRST_SEGMENTS_BYTES
    assert TOTAL_BYTES <= written <= WRITES_MAX * TOTAL_BYTES + fixed

    node.kill()
    node.start()
    messages = read_all({"bootstrap.servers": servers(node)}, "large", PARTITIONS)
    found = {one.offset() * PARTITIONS + one.partition(): one.value() for one in messages}
    assert len(messages) == len(values)
    assert [number for number, value in enumerate(values) if found.get(number) != value] == []


def test_the_first_topic_waits_for_no_zeros_in_the_journals_of_16_shards(start_cluster):
    node = start_cluster(nodes=1, shards=16, options=PATIENT).nodes[0]

    def ready_journals() -> int:
        """Counts the journals whose second segment has its header, which is written last."""
        second = pathlib.Path(node.data).glob("journal-*/*02.journal")
        return sum(any(one.read_bytes()[:8]) for one in second)

    poll(lambda: ready_journals() == 16, PATIENCE, "the main journals")
    before = written_bytes(node.process.pid)
    assert node.call("TOPIC.CREATE", "first", "PARTITIONS", 16) == 1
    poll(lambda: ready_journals() == 32, PATIENCE, "the bulk journals")
    assert written_bytes(node.process.pid) - before < 64 * MIB


def test_batches_evict_no_key_from_the_cache_of_its_leader(node):
    def hits() -> float:
        return node.metric("asterias_leader_cache_hits_total")

    with node.resp_client(PATIENCE) as client:
        pipeline(client, *(["SET", key, "value"] for key in KEYS))
        produce(node)
        before = hits()
        assert pipeline(client, *(["GET", key] for key in KEYS)) == len(KEYS) * [b"value"]
    poll(lambda: hits() >= before + len(KEYS), PATIENCE, "a hit for each key")


def test_the_automatic_rate_of_the_balancer_is_shown_as_a_number(node):
    with node.resp_client(PATIENCE) as client:
        assert int(client.call("CONFIG", "GET", "balance-rate")[1]) == 32 * MIB
