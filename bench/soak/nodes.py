"""Starts and loads the nodes of a check, and measures what they use."""
import argparse
import collections.abc
import contextlib
import json
import pathlib
import re
import subprocess
import threading
import time
import typing

from _background import beside
from _cluster import Cluster, Node, run
from _tap import Failure, expect, poll
from _usage import MIB, allocated_bytes
from processes import cpu_seconds
from soak.watch import Client, engine_bytes
from systems import System

FILL_SECONDS_MAX = 1800
BESIDE_CACHE_MIB = 256  # the memory that a node may take beyond its cache
DISK_MIB_MAX = 15 * 1024  # of all nodes of a check that writes without a pause


def new_cluster(chosen: argparse.Namespace, *options: str, **arguments: typing.Any) -> Cluster:
    """A cluster that has not started yet. Its nodes get these options and those of --serve."""
    return Cluster(options=[*options, *chosen.serve.split()], **arguments)


def load(
    cluster: Cluster | System,
    chosen: argparse.Namespace,
    *words: object,
    seconds: float = FILL_SECONDS_MAX,
    doors: str = "",
) -> dict[str, typing.Any]:
    """One run of the load generator on `doors`, or on all nodes: its figures."""
    doors = doors or cluster.endpoints()
    command = [chosen.load, "--endpoints", doors, "--seconds", str(seconds), *map(str, words)]
    done = subprocess.run(
        command, capture_output=True, text=True, timeout=seconds + 60, check=False
    )
    expect(done.stdout, f"asterias-load: {done.stderr.strip()[-300:]}")
    return json.loads(done.stdout)


def fill(cluster: Cluster | System, chosen: argparse.Namespace, keys: int, *words: object) -> None:
    clients = ("--connections", 24, "--pipeline", 64)
    figures = load(cluster, chosen, "--mode", "fill", "--keys", keys, *clients, *words)
    expect(figures["acknowledged"] >= keys, f"{figures['acknowledged']} of {keys} keys written")
    print(f"  {keys} keys written, {figures['per_second']:.0f}/s", flush=True)


def order(cluster: Cluster, what: str, node: Node, *more: str, keyspace: str = "default") -> None:
    """`asterias replica ...` about this node."""
    door = "{}:{}".format(*cluster.nodes[0].http)
    number = node.status()["node"]
    words = ["--keyspace", keyspace, "--node", number, "--node-address", door, *more]
    told = run("replica", what, *words, timeout=600)
    expect(told.returncode == 0, f"replica {what}: {told.stderr.strip() or told.stdout.strip()}")


def scan(client: Client, count: int = 1000) -> collections.abc.Iterator[bytes]:
    """All keys, by SCAN."""
    cursor = b"0"
    while True:
        answer = client.call("SCAN", cursor, "COUNT", count)[1]
        if isinstance(answer, Exception):
            raise answer
        cursor, keys = answer
        yield from keys
        if cursor == b"0":
            return


def pid_of(node: Node) -> int:
    assert node.process, f"{node} does not run"
    return node.process.pid


def groups_of(node: Node) -> list[dict]:
    return poll(lambda: node.status(30), 60, f"the status of {node}")["groups"]


def processor_seconds(node: Node) -> float:
    threads = pathlib.Path(f"/proc/{pid_of(node)}/task").glob("*/schedstat")
    return sum(int(path.read_text().split()[0]) for path in threads) / 1e9


def percent_of_core(pids: list[int], seconds: float) -> float:
    time.sleep(3)  # the work of the start ends
    before = cpu_seconds(pids)
    time.sleep(seconds)
    return (cpu_seconds(pids) - before) * 100 / seconds


def peak_mib(pid: int) -> float:
    """The largest resident size since the start, which the kernel records."""
    status = pathlib.Path(f"/proc/{pid}/status").read_text()
    return int(re.findall(r"^VmHWM:\s*(\d+) kB", status, re.M)[0]) / 1024


def expect_within(cluster: Cluster, most_mib: int) -> None:
    cluster.expect_alive()
    peaks = [peak_mib(node.process.pid) for node in cluster.nodes if node.process]
    print(f"  peak of each node so far, MiB: {' '.join(f'{p:.0f}' for p in peaks)}", flush=True)
    expect(max(peaks) <= most_mib, f"a node took {max(peaks):.0f} MiB")


def disk_mib(node: Node) -> float:
    return allocated_bytes(node.data) / MIB


@contextlib.contextmanager
def disk_limit(cluster: Cluster, most_mib: float = DISK_MIB_MAX) -> collections.abc.Iterator[None]:
    """If the cluster's directory grows beyond the limit, the nodes are killed before they fill the
    disk, and the block fails."""

    def guard(stop: threading.Event) -> None:
        while not stop.wait(1):
            if (mib := allocated_bytes(cluster.directory) / MIB) > most_mib:
                text = f"the nodes were killed, because they took {mib:.0f} MiB of disk"
                print(f"  {text}", flush=True)
                for node in cluster.running():
                    node.process.kill()
                raise Failure(text)

    with beside(guard):
        yield


def largest_engine(cluster: Cluster) -> int:
    return max(engine_bytes(node) for node in cluster.nodes)
