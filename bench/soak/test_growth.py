"""What clients notice while a cluster grows and shrinks, and how long a new keyspace takes."""
import argparse
import statistics
import time

import pytest
from _cluster import run
from _growth import Growing, command
from _load import History, Load, judge, read_all
from _tap import equal, expect
from soak.claims import Claims
from soak.nodes import new_cluster

KEYS = 100_000  # of 1 KB, in each of two keyspaces
SEED = 25


def latencies(lines: list[str]) -> list[float]:
    """In milliseconds, ascending. An operation that was not done counts as endless."""
    found = []
    for line in lines:
        begun, ended = line.split()[2].split("..")
        lost = line.endswith(("unknown", "failed"))
        found.append(float("inf") if lost else (int(ended) - int(begun)) / 1e6)
    return sorted(found)


def report(name: str, times: list[float]) -> float:
    """Prints one line, and returns the 99th percentile."""
    high = times[len(times) * 99 // 100]
    done = [each for each in times if each != float("inf")]
    print(
        f"  {name:24}{len(times):8,} operations, {len(times) - len(done)} not done; median "
        f"{statistics.median(times):.1f} ms, 99 % {high:.1f} ms, longest {done[-1]:.0f} ms",
        flush=True,
    )
    return high


@pytest.mark.soak("growth")
def test_growth(claims: Claims, chosen: argparse.Namespace) -> None:
    """A cluster with 200 MB goes from 1 to 3, 5 and 3 nodes under a checked load (2 min)."""
    history = History()
    moving: list[str] = []
    resting: list[str] = []
    with Growing() as cluster:
        for prefix in ("ballast", "orders"):
            size = ("--keys", KEYS, "--value-bytes", 1000, "--prefix", prefix, "--keep")
            filled = run("bench", "get", "--seconds", 0.1, "--node", cluster.endpoints(), *size)
            equal(filled.returncode, 0, filled.stderr)
        with Load(cluster, history, 1, SEED, per_epoch=2000, pace=0.01) as load:
            for step in cluster.steps():
                first, begun = len(history.lines), time.monotonic()
                with claims.claim(step.__doc__ or ""):
                    step()
                last, took = len(history.lines), time.monotonic() - begun
                time.sleep(chosen.seconds or 8)
                moving += history.lines[first:last]
                resting += history.lines[last:]
                report(f"{step.__name__}, {took:.0f} s", latencies(history.lines[first:last]))
        with claims.claim("growth: the 99th percentile is at most 3 times its usual"):
            ratio = report("all steps", latencies(moving)) / report("between", latencies(resting))
            expect(ratio <= 3, f"{ratio:.1f} times")
        with claims.claim("growth: nothing acknowledged was lost, no read was stale"):
            load.end()
            read_all(cluster.running(), history, load.all_keys(), 0)
            judge(history, f"{cluster.directory}/history.txt", SEED)


@pytest.mark.soak("new-keyspace")
def test_new_keyspace(claims: Claims, chosen: argparse.Namespace) -> None:
    """asterias keyspace create takes at most 0.1 s in the median (10 s)."""
    with new_cluster(chosen) as cluster, claims.claim("the median is at most 0.1 s"):
        times = []
        for i in range(30):
            begun = time.monotonic()
            command(cluster.nodes[i % 3], "keyspace", "create", f"k{i}")
            times.append(time.monotonic() - begun)
        print(f"  median {statistics.median(times):.3f} s, longest {max(times):.3f} s")
        expect(statistics.median(times) <= 0.1, "slower")
