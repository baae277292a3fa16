"""Measures the cost of 1,000 idle groups, the gap after a silent leader, and false elections."""
import binascii
import bisect
import contextlib
import os
import statistics
import subprocess
import threading
import time
from collections.abc import Iterator

import pytest
from _cluster import Cluster, Node
from _idle import pss
from _resp import Error
from _tap import poll
from soak.nodes import groups_of, pid_of, processor_seconds

pytestmark = pytest.mark.soak("detector")

OPTIONS = ["--balance", "off", "--log-level", "warn"]
CORE_PERCENT_MOST, MEMORY_MIB_MOST, ALL_GROUPS_SECONDS_MOST, GAP_MS_MOST = 2, 200, 2, 400
SETTLE_SECONDS, IDLE_SECONDS = 10, 60
CLIENTS = 8
SPINNERS_PER_CORE = 16


def keys_of_all(partitions: int) -> list[str]:
    """One key for each partition."""
    firsts = [i * 16384 // partitions for i in range(partitions)]
    keys = {}
    for key in map(str, range(20 * partitions)):
        keys[bisect.bisect(firsts, binascii.crc_hqx(key.encode(), 0) % 16384)] = key
    return list(keys.values())


def time_all_groups(cluster: Cluster, names: list[str], kill: bool) -> float:
    """From the failure of the node with the most leads until each partition has answered a read."""
    victim = max(cluster.nodes, key=lambda n: sum(g["role"] == "Leader" for g in groups_of(n)))
    survivor = next(node for node in cluster.nodes if node is not victim)
    began = time.monotonic()
    (victim.kill if kill else victim.stop)()
    with survivor.resp_client(60) as client:
        while names:
            client.send(b"".join(f"GET {name}\r\n".encode() for name in names))
            names = [name for name in names if isinstance(client.reply(), Error)]
    took = time.monotonic() - began
    if kill:
        victim.start()
    else:
        victim.carry_on()
    poll(lambda: cluster.answers(victim), 60, f"{victim} serving")
    return took


def test_idle(groups: int = 1000) -> None:
    """The processor time and memory of a node with idle partitions, and the failover of all."""
    with Cluster(options=OPTIONS) as cluster:
        cluster.divide(groups)
        names = keys_of_all(groups)
        with cluster.nodes[0].resp_client(60) as client:
            for name in names:
                client.call("SET", name, "1")
        time.sleep(SETTLE_SECONDS)
        before = [processor_seconds(node) for node in cluster.nodes]
        time.sleep(IDLE_SECONDS)
        used = max(processor_seconds(node) - then for node, then in zip(cluster.nodes, before))
        percent = 100 * used / IDLE_SECONDS
        memory = max(pss(pid_of(node)) for node in cluster.nodes) >> 20
        stopped = time_all_groups(cluster, names, kill=False)
        time.sleep(SETTLE_SECONDS)
        killed = time_all_groups(cluster, names, kill=True)
    print(
        f"figure: {groups} idle groups take {percent:.1f} % of a core and {memory} MiB (PSS) of "
        f"a node; all serve {stopped:.2f} s after SIGSTOP, and {killed:.2f} s after kill -9",
        flush=True,
    )
    assert percent <= CORE_PERCENT_MOST
    assert memory <= MEMORY_MIB_MOST
    assert max(stopped, killed) <= ALL_GROUPS_SECONDS_MOST


@contextlib.contextmanager
def writing(node: Node) -> Iterator[list[float]]:
    """Clients write through this node. The list gets the time of each acknowledgement."""
    acknowledged: list[float] = []
    ended = threading.Event()

    def write(key: str) -> None:
        with node.resp_client(60) as client:
            while not ended.is_set():
                with contextlib.suppress(Error):
                    client.call("SET", key, "v" * 256)
                    acknowledged.append(time.monotonic())

    clients = [threading.Thread(target=write, args=[f"key{i}"]) for i in range(CLIENTS)]
    for client in clients:
        client.start()
    try:
        yield acknowledged
    finally:
        ended.set()
        for client in clients:
            client.join()


def test_silent(rounds: int = 20) -> None:
    """The longest gap in acknowledged writes when the leader gets SIGSTOP under load."""
    gaps = []
    with Cluster(options=OPTIONS) as cluster:
        for _ in range(rounds):
            time.sleep(3)
            leader = cluster.leader()
            with writing(cluster.followers()[0]) as times:
                time.sleep(2)
                leader.stop()
                time.sleep(2)
            leader.carry_on()
            times = sorted([*times, time.monotonic()])
            gaps.append(1000 * max(b - a for a, b in zip(times, times[1:])))
    median = statistics.median(gaps)
    print(
        f"figure: with a silent leader no write is acknowledged for {median:.0f} ms (median of "
        f"{rounds}, worst {max(gaps):.0f})",
        flush=True,
    )
    assert median <= GAP_MS_MOST


@contextlib.contextmanager
def crowded_cores() -> Iterator[None]:
    count = SPINNERS_PER_CORE * len(os.sched_getaffinity(0))
    spinners = [subprocess.Popen(["sh", "-c", "while :; do :; done"]) for _ in range(count)]
    try:
        yield
    finally:
        for spinner in spinners:
            spinner.kill()
            spinner.wait()


def terms(cluster: Cluster) -> int:
    return sum(group["term"] for group in groups_of(cluster.nodes[0]))


def test_overload(seconds: int = 600) -> None:
    """Elections on overloaded cores, with the failure detector and with a fixed timeout of 600 ms.
    Both clusters run at once, so that they meet the same overload."""
    fixed_options = [*OPTIONS, "--election-timeout", "600ms"]
    with Cluster(options=OPTIONS) as adaptive, Cluster(options=fixed_options) as fixed:
        time.sleep(3)
        before = terms(adaptive), terms(fixed)
        with writing(adaptive.nodes[0]), writing(fixed.nodes[0]), crowded_cores():
            time.sleep(seconds)
        elections = terms(adaptive) - before[0], terms(fixed) - before[1]
    print(
        f"figure: {seconds} s on overloaded cores cause {elections[0]} elections, and "
        f"{elections[1]} with a fixed time-out",
        flush=True,
    )
    assert elections[0] <= elections[1]
