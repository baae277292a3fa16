"""The cost of partitions that have consumers and no records."""
import argparse
import contextlib

import confluent_kafka  # type: ignore
from _cluster import Cluster
from _kafka import PATIENCE, Wire, batch, servers
from _tap import Claims, expect, poll
from soak.checks import Check
from soak.workers import percent_of_core

TOPICS, PARTITIONS = 10, 100
PERCENT_MAX = 5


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


CHECKS = {
    "topics-idle": Check("1,000 idle partitions with consumers cost little", "2 min", topics_idle),
}
