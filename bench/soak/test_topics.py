"""Checks of topics: the cost of idle partitions, churn, and a flood beside SET."""
import argparse
import concurrent.futures
import contextlib

import confluent_kafka  # type: ignore
from _cluster import Cluster
from _kafka import PATIENCE, Wire, batch, servers
from _locks import surely
from _tap import Claims, equal, expect, poll
from soak.ageing import SECONDS, SIZES, SMALL_CACHE, Churn, age
from soak.broker import DELAY_MS_MAX, set_p99_ms
from soak.checks import Check, load
from soak.rounds import terms
from soak.workers import percent_of_core

TOPICS, PARTITIONS = 10, 100
PERCENT_MAX = 5
RATE = 1000  # commands a second

# Retention bounds the topic {key}, and compaction keeps {size} keys in {key}-table.
STEPS = """TOPIC.APPEND {key} {value}; TOPIC.APPEND {key}-table {value} KEY {new}
    TOPIC.APPEND {key}-table '' KEY {old} TOMBSTONE; TOPIC.READ {key} FROM -5
    TOPIC.READ {key}-table FROM earliest COUNT 5; TOPIC.COMMIT {key} g 0:{size}"""
SETTINGS = {
    "": ("retention.bytes", 100_000),
    "-table": ("cleanup.policy", "compact", "SET", "delete.retention.ms", 1000),
}


def topics_idle(claims: Claims, chosen: argparse.Namespace) -> None:
    seconds, options = chosen.seconds or 30, chosen.serve.split()
    with Cluster(kafka=True, options=options) as cluster, contextlib.ExitStack() as stack:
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


def topics_ageing(claims: Claims, chosen: argparse.Namespace) -> None:
    with Cluster(options=["--balance", "off", *SMALL_CACHE, *chosen.serve.split()]) as cluster:
        churns = [Churn("topics", STEPS, pipelined) for pipelined in (True, False)]
        for name in [f"{churn.key}-{size}" for churn in churns for size in SIZES]:
            for suffix, words in SETTINGS.items():
                surely(cluster.nodes[0], "TOPIC.CREATE", name + suffix, "SET", *words)
        surely(cluster.nodes[0], "TOPIC.GROUPS", name)
        group = min(one for one in cluster.groups() if one.startswith("@topics."))
        age(claims, cluster, group, churns, RATE, chosen.seconds or SECONDS)


def topics_flood(claims: Claims, chosen: argparse.Namespace) -> None:
    seconds, options = chosen.seconds or 30, ["--balance", "off", *chosen.serve.split()]
    # The producers keep 32 MB under way, and wait as long for it as Kafka's do.
    with Cluster(kafka=True, options=["--command-timeout", "30s", *options]) as cluster:
        surely(cluster.nodes[0], "TOPIC.CREATE", "flood", "PARTITIONS", 8)
        doors = ",".join(servers(cluster.nodes[index % 3]) for index in range(8))
        before, usual = terms(cluster), set_p99_ms(cluster, chosen, seconds / 4)
        for size, window in ((25, 100), (1000, 2000)):
            words = ["--protocol", "kafka", "--prefix", "flood", "--mode", "set", "--batch", size]
            words += ["--connections", 16, "--pipeline", window, "--value-bytes", 1024]
            words += ["--timeout", 30]
            about = f"16 producers with batches of {size} KiB"
            with concurrent.futures.ThreadPoolExecutor() as pool:
                flood = pool.submit(load, cluster, chosen, *words, seconds=seconds + 1, doors=doors)
                with claims.claim(f"{about} delay 99 % of the SETs by at most {DELAY_MS_MAX} ms"):
                    delay = set_p99_ms(cluster, chosen, seconds) - usual
                    expect(delay <= DELAY_MS_MAX, f"they delay them by {delay:.0f} ms")
            with claims.claim(f"{about} are answered without a failure"):
                figures = flood.result()
                print(f"  {figures['per_second'] / 1024:.0f} MiB/s", flush=True)
                expect(figures["acknowledged"] and not figures["failed"], figures["first_failure"])
        with claims.claim("there is no election"):
            equal(terms(cluster) - before, 0, "new terms")


CHECKS = {
    "topics-ageing": Check("churn under retention and compaction", "5 min", topics_ageing),
    "topics-flood": Check("a flood of producers does not hold up SET", "2 min", topics_flood),
    "topics-idle": Check("1,000 idle partitions with consumers cost little", "2 min", topics_idle),
}
