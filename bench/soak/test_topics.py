"""Checks of topics: the cost of idle partitions, churn, retention, and a flood beside SET."""
import argparse
import concurrent.futures
import contextlib
import typing

import confluent_kafka  # type: ignore
import pytest
from _kafka import PATIENCE, Wire, batch, servers
from _locks import fields, surely
from _tap import equal, expect, poll
from _usage import MIB
from bulk import Address, Producers
from soak.claims import Claims
from soak.churn import SECONDS, SIZES, SMALL_CACHE, Churn, age
from soak.flood import Bystander
from soak.nodes import load, new_cluster, percent_of_core
from soak.steady import claim_space_returns, claim_steady_costs, wanted_live_mib

TOPICS, PARTITIONS = 10, 100
PERCENT_MAX = 5
RATE = 1000  # commands a second
FLOOD_RETAINED_BYTES = 64 * MIB  # of each partition

# Retention bounds the topic {key}, and compaction keeps {size} keys in {key}-table.
STEPS = """TOPIC.APPEND {key} {value}; TOPIC.APPEND {key}-table {value} KEY {new}
    TOPIC.APPEND {key}-table '' KEY {old} TOMBSTONE; TOPIC.READ {key} FROM -5
    TOPIC.READ {key}-table FROM earliest COUNT 5; TOPIC.COMMIT {key} g 0:{size}"""
SETTINGS = {
    "": ("retention.bytes", 100_000),
    "-table": ("cleanup.policy", "compact", "SET", "delete.retention.ms", 1000)
    + ("SET", "max.compaction.lag.ms", 30_000),
}


@pytest.mark.soak("topics-idle")
def test_topics_idle(claims: Claims, chosen: argparse.Namespace) -> None:
    """1,000 idle partitions with consumers cost little (2 min)."""
    seconds = chosen.seconds or 30
    with new_cluster(chosen, kafka=True) as cluster, contextlib.ExitStack() as stack:
        pids = [node.process.pid for node in cluster.nodes]
        alone = percent_of_core(pids, seconds)
        wire = stack.enter_context(Wire(cluster.nodes[0]))
        settings = {"bootstrap.servers": servers(*cluster.nodes), "auto.offset.reset": "earliest"}
        consumers = {}
        for topic in [wire.create(PARTITIONS) for _ in range(TOPICS)]:
            consumers[topic] = confluent_kafka.Consumer(settings | {"group.id": topic})
            stack.callback(consumers[topic].close)
            consumers[topic].subscribe([topic])

        def wake_all() -> None:
            for topic, consumer in consumers.items():
                poll(lambda: wire.produce(topic, batch(b"wake"), 7)[0] == 0, PATIENCE, "a record")
                expect(consumer.poll(PATIENCE).value() == b"wake", "the record arrives")

        wake_all()
        count = TOPICS * PARTITIONS
        with claims.claim(f"{count} idle partitions cost under {PERCENT_MAX} % of a core"):
            together = percent_of_core(pids, seconds)
            print(f"  three nodes: {alone:.2f} % of a core; with the partitions: {together:.2f} %")
            expect(together - alone < PERCENT_MAX, f"they cost {together - alone:.2f} %")
        with claims.claim("each consumer still gets a record"):
            wake_all()


@pytest.mark.soak("topics-ageing")
def test_topics_ageing(claims: Claims, chosen: argparse.Namespace) -> None:
    """Under churn with retention and compaction, no cost grows (5 min)."""
    with new_cluster(chosen, "--balance", "off", *SMALL_CACHE) as cluster:
        churns = [Churn("topics", STEPS, pipelined) for pipelined in (True, False)]
        for name in [f"{churn.key}-{size}" for churn in churns for size in SIZES]:
            for suffix, words in SETTINGS.items():
                surely(cluster.nodes[0], "TOPIC.CREATE", name + suffix, "SET", *words)
        surely(cluster.nodes[0], "TOPIC.GROUPS", name)
        group = min(one for one in cluster.groups() if one.startswith("@topics."))
        age(claims, cluster, group, churns, RATE, chosen.seconds or SECONDS)


@pytest.mark.soak("topics-steady")
@pytest.mark.parametrize("partitions", [16, 1000], ids=["few", "many"])
def test_topics_steady(claims: Claims, chosen: argparse.Namespace, partitions: int) -> None:
    """Under retention, a byte is written 2.3 times, and little is kept beside 2 GiB of records."""
    retained = round(wanted_live_mib(chosen) * MIB / partitions)
    with new_cluster(chosen, "--command-timeout", "30s", kafka=True) as cluster:
        node = cluster.nodes[0]
        retention = ["SET", "retention.bytes", retained]
        surely(node, "TOPIC.CREATE", "steady", "PARTITIONS", partitions, *retention)
        producers = Producers(typing.cast(Address, node.kafka), "steady")

        def live_mib() -> float:
            return float(fields(surely(node, "TOPIC.INFO", "steady"))["bytes"] / MIB)

        claim_steady_costs(claims, cluster, chosen, producers, live_mib)
        with claims.claim("no batch is refused"):
            equal(producers.errors, [], "Kafka's errors")
        claim_space_returns(claims, cluster, lambda: surely(node, "TOPIC.DELETE", "steady"))


@pytest.mark.soak("topics-flood", build="asterias asterias-load")
@pytest.mark.parametrize("size, window", [(25, 100), (1000, 2000)], ids=["small", "large"])
def test_topics_flood(claims: Claims, chosen: argparse.Namespace, size: int, window: int) -> None:
    """A flood of producers hardly delays a SET (2 min)."""
    seconds = chosen.seconds or 30
    # The producers keep 32 MB under way, and wait as long for it as Kafka's do.
    with new_cluster(chosen, "--command-timeout", "30s", "--balance", "off", kafka=True) as cluster:
        retention = ["SET", "retention.bytes", FLOOD_RETAINED_BYTES]
        surely(cluster.nodes[0], "TOPIC.CREATE", "flood", "PARTITIONS", 8, *retention)
        doors = ",".join(servers(cluster.nodes[index % 3]) for index in range(8))
        bystander = Bystander(claims, cluster, chosen, seconds)
        words = ["--protocol", "kafka", "--prefix", "flood", "--mode", "set", "--batch", size]
        words += ["--connections", 16, "--pipeline", window, "--value-bytes", 1024, "--timeout", 30]
        about = f"16 producers with batches of {size} KiB"
        with concurrent.futures.ThreadPoolExecutor() as pool:
            flood = pool.submit(load, cluster, chosen, *words, seconds=seconds + 1, doors=doors)
            bystander.claim_little_delay(about)
        with claims.claim(f"{about} are answered without a failure"):
            figures = flood.result()
            print(f"  {figures['per_second'] / 1024:.0f} MiB/s", flush=True)
            expect(figures["acknowledged"] and not figures["failed"], figures["first_failure"])
        bystander.claim_no_election()
