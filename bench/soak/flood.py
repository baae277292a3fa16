"""What a flood of one feature costs the clients of other keyspaces."""
import argparse
import threading
import time

from _background import beside
from _cluster import Cluster
from _locks import surely
from _tap import equal, expect
from soak.claims import Claims
from soak.nodes import disk_limit, load
from soak.rounds import terms

DELAY_MS_MAX = 30
CREATION_SECONDS_MAX = 1
IDLE_SECONDS_MAX = 5
PARTITIONS = 8


class Bystander:
    """It sends SET, and creates a topic each second. Create it before the flood, because it first
    measures the idle cluster.

    Requires: the balancer is off, since a transfer of leadership would count as an election.
    """

    def __init__(
        self, claims: Claims, cluster: Cluster, chosen: argparse.Namespace, seconds: float
    ) -> None:
        self.claims, self.cluster, self.chosen, self.seconds = claims, cluster, chosen, seconds
        self.created = 0
        # The first creation and deletion make keyspaces, whose first terms must not count.
        surely(cluster.nodes[0], "TOPIC.CREATE", "bystander", "PARTITIONS", 64)
        surely(cluster.nodes[0], "TOPIC.DELETE", "bystander")
        self.usual_ms = self.p99_ms(min(seconds / 4, IDLE_SECONDS_MAX))
        self.terms = terms(cluster)

    def p99_ms(self, seconds: float) -> float:
        words = ["--mode", "set", "--rate", 200, "--connections", 12, "--pipeline", 16]
        figures = load(self.cluster, self.chosen, *words, seconds=seconds)
        half, late, worst = [float(figures[name]) / 1e3 for name in ("p50_us", "p99_us", "max_us")]
        print(f"  SET: median {half:.1f} ms, 99 % {late:.1f} ms, worst {worst:.0f} ms", flush=True)
        expect(not figures["failed"], f"{figures['failed']} failed: {figures['first_failure']}")
        return late

    def create_topics(self, stop: threading.Event) -> list[float]:
        """Returns the seconds of each creation, with its repetitions after passing errors."""
        times = []
        while not stop.wait(min(1, self.seconds / 4)):
            self.created += 1
            node = self.cluster.nodes[self.created % len(self.cluster.nodes)]
            name, begin = f"bystander-{self.created}", time.monotonic()
            reply = surely(node, "TOPIC.CREATE", name, "PARTITIONS", PARTITIONS)
            times.append(time.monotonic() - begin)
            expect(reply in (0, 1), f"TOPIC.CREATE: {reply}")
            surely(node, "TOPIC.DELETE", name)
        return times

    def claim_quick_sets(self, flood: str, delay_ms_max: int) -> None:
        with self.claims.claim(f"{flood} add at most {delay_ms_max} ms to 99 % of SETs"):
            delay = self.p99_ms(self.seconds) - self.usual_ms
            expect(delay <= delay_ms_max, f"they delay them by {delay:.0f} ms")

    def claim_little_delay(self, flood: str, delay_ms_max: int = DELAY_MS_MAX) -> None:
        """Call it while the flood runs. It takes `seconds`."""
        with self.claims.claim(f"beside {flood}, a topic is created in {CREATION_SECONDS_MAX} s"):
            with disk_limit(self.cluster), beside(self.create_topics) as (creating,):
                self.claim_quick_sets(flood, delay_ms_max)
            times = sorted(creating.result())
            half, worst = 1e3 * times[len(times) // 2], 1e3 * times[-1]
            print(f"  {len(times)} topics: median {half:.0f} ms, worst {worst:.0f} ms", flush=True)
            expect(times[-1] < CREATION_SECONDS_MAX, f"one took {worst:.0f} ms")

    def claim_no_election(self) -> None:
        with self.claims.claim("there is no election"):
            equal(terms(self.cluster) - self.terms, 0, "new terms")
