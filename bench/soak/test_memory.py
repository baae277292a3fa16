"""Checks that the memory of a node follows the setting `cache`, and not the size of its data."""
import argparse
import pathlib
import re

from _cluster import Cluster
from _tap import Claims, expect
from soak.checks import FILL_SECONDS_MAX, Check, fill, load

BESIDE_CACHE_MIB = 256
READ = ("--commands", "GET key:{n}")


def peak_mib(pid: int) -> float:
    """The largest resident size since the start, which the kernel records."""
    status = pathlib.Path(f"/proc/{pid}/status").read_text()
    return int(re.findall(r"^VmHWM:\s*(\d+) kB", status, re.M)[0]) / 1024


def expect_within(cluster: Cluster, most_mib: int) -> None:
    cluster.expect_alive()
    peaks = [peak_mib(node.process.pid) for node in cluster.nodes if node.process]
    print(f"  peak of each node so far, MiB: {' '.join(f'{p:.0f}' for p in peaks)}", flush=True)
    expect(max(peaks) <= most_mib, f"a node took {max(peaks):.0f} MiB")


def memory(claims: Claims, chosen: argparse.Namespace) -> None:
    keys, most = 10 * chosen.size, chosen.cache_mib + BESIDE_CACHE_MIB
    within = f"a node stays within {most} MiB"
    with Cluster(options=["--cache", f"{chosen.cache_mib}MiB", *chosen.serve.split()]) as cluster:
        with claims.claim(f"{within} while {keys} keys are written"):
            fill(cluster, chosen, keys, "--commands", "SET key:{n} {value}")
            expect_within(cluster, most)
        for how, mode, seconds in (
            ("each key is read", "fill", FILL_SECONDS_MAX),
            ("keys are read at random", "set", chosen.seconds or 60),
        ):
            with claims.claim(f"{within} while {how}"):
                words = ["--mode", mode, "--keys", keys, "--connections", 24, "--pipeline", 16]
                figures = load(cluster, chosen, *words, *READ, seconds=seconds)
                print(f"  {figures['acknowledged']} keys read, {figures['per_second']:.0f}/s")
                expect_within(cluster, most)
                expect(not figures["failed"], f"{figures['failed']}: {figures['first_failure']}")
                expect(mode != "fill" or figures["acknowledged"] >= keys, "not all keys were read")


CHECKS = {
    "memory": Check(
        "ten million keys, written and read: a node stays within `cache` and 256 MiB",
        "10 min",
        memory,
    ),
}
