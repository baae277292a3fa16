"""What a node writes and keeps while large data is deleted as fast as it arrives."""
import argparse
import threading
import time
from collections.abc import Callable

from _background import beside
from _cluster import Cluster
from _tap import expect, poll
from _usage import MIB
from bulk import WRITES_AIM, Meter, Writers
from soak.claims import Claims
from soak.nodes import disk_limit, disk_mib, largest_engine, pid_of

LIVE_MIB = 2048
SPACE_RATIO_MAX = 1.2
# The eight groups keep up to 64 MiB of log each, and the journal has spare segments of that size.
FIXED_MIB = 1024
RETURN_SECONDS_MAX = 60
LEFT_MIB_MAX = 64  # in an engine, beside a twentieth of what it held


def wanted_live_mib(chosen: argparse.Namespace) -> float:
    return float(LIVE_MIB * chosen.size / 1_000_000)


def claim_steady_costs(
    claims: Claims,
    cluster: Cluster,
    chosen: argparse.Namespace,
    writers: Writers,
    live_mib: Callable[[], float],
) -> None:
    """The writers store the live amount twice, so that deletions are under way. The measurement
    lasts until they have stored it a third time, or for `--seconds`."""
    amount = wanted_live_mib(chosen)

    def sample(stop: threading.Event) -> list[tuple[float, float, float]]:
        samples: list[tuple[float, float, float]] = []
        while not samples or not stop.wait(1):
            disk, engine = max(map(disk_mib, cluster.nodes)), largest_engine(cluster) / MIB
            samples.append((disk, engine, live_mib()))
        return samples

    with claims.claim("the writers are served"), disk_limit(cluster), writers.running():
        writers.await_mib(2 * amount)
        meters = [Meter([pid_of(node)]) for node in cluster.nodes]
        before, begin = writers.mib(), time.monotonic()
        with beside(sample) as (sampling,):
            if chosen.seconds:
                time.sleep(chosen.seconds)
            else:
                writers.await_mib(before + amount)
            mib, seconds = writers.mib() - before, time.monotonic() - begin
            costs = [meter.costs(mib, 1) for meter in meters]
        print(f"  {mib:.0f} MiB at {mib / seconds:.0f} MiB/s")
        for node, cost in zip(cluster.nodes, costs):
            print(f"  {node}: {cost['writes']:.2f} writes of a byte, {cost['cpu_ms']:.1f} ms a MiB")
        with claims.claim(f"a node writes a byte at most {WRITES_AIM} times"):
            writes = max(cost["writes"] for cost in costs)
            expect(writes <= WRITES_AIM, f"one writes it {writes:.2f} times")
        with claims.claim(f"a node keeps {SPACE_RATIO_MAX} times the live bytes + {FIXED_MIB} MiB"):
            disk, engine, live = max(sampling.result(), key=lambda s: s[0] - SPACE_RATIO_MAX * s[2])
            print(f"  at worst {disk:.0f} MiB ({engine:.0f} in the engine) for {live:.0f} live MiB")
            expect(disk <= SPACE_RATIO_MAX * live + FIXED_MIB, f"it keeps {disk:.0f} MiB")


def claim_space_returns(claims: Claims, cluster: Cluster, delete: Callable[[], object]) -> None:
    """`delete` deletes all large data."""
    with claims.claim(f"the space returns within {RETURN_SECONDS_MAX} s of a deletion"):
        full, begin = largest_engine(cluster), time.monotonic()
        most = full / 20 + LEFT_MIB_MAX * MIB
        delete()
        try:
            poll(lambda: largest_engine(cluster) <= most, RETURN_SECONDS_MAX, "free space")
        finally:
            print(
                f"  after {time.monotonic() - begin:.0f} s, an engine has"
                f" {largest_engine(cluster) / MIB:.0f} of {full / MIB:.0f} MiB left, and a node"
                f" {max(map(disk_mib, cluster.nodes)):.0f} MiB",
                flush=True,
            )
