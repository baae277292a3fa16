"""What a flood of one feature costs a client that sends SET to another keyspace."""
import argparse

from _cluster import Cluster
from _tap import equal, expect
from soak.claims import Claims
from soak.nodes import load
from soak.rounds import terms

DELAY_MS_MAX = 50


class Bystander:
    """Create it before the flood, because it first measures the idle cluster.

    Requires: the balancer is off, since a transfer of leadership would count as an election.
    """

    def __init__(
        self, claims: Claims, cluster: Cluster, chosen: argparse.Namespace, seconds: float
    ) -> None:
        self.claims, self.cluster, self.chosen, self.seconds = claims, cluster, chosen, seconds
        self.terms = terms(cluster)
        self.usual_ms = self.p99_ms(seconds / 4)

    def p99_ms(self, seconds: float) -> float:
        words = ["--mode", "set", "--rate", 200, "--connections", 12, "--pipeline", 16]
        figures = load(self.cluster, self.chosen, *words, seconds=seconds)
        half, late, worst = [float(figures[name]) / 1e3 for name in ("p50_us", "p99_us", "max_us")]
        print(f"  SET: median {half:.1f} ms, 99 % {late:.1f} ms, worst {worst:.0f} ms", flush=True)
        expect(not figures["failed"], f"{figures['failed']} failed: {figures['first_failure']}")
        return late

    def claim_little_delay(self, flood: str) -> None:
        with self.claims.claim(f"{flood} delay 99 % of the SETs by at most {DELAY_MS_MAX} ms"):
            delay = self.p99_ms(self.seconds) - self.usual_ms
            expect(delay <= DELAY_MS_MAX, f"they delay them by {delay:.0f} ms")

    def claim_no_election(self) -> None:
        with self.claims.claim("there is no election"):
            equal(terms(self.cluster) - self.terms, 0, "new terms")
