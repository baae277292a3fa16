"""Measures a split of five million keys, the busiest of 3 to 64 nodes, and transactions."""
import contextlib
import pathlib
import random
import statistics
import subprocess
import threading
import time
from collections.abc import Callable, Iterator

import pytest
from _cluster import BUILD, Cluster, Node
from _resp import Error, Resp, encode
from _tap import expect, poll
from soak.commands import output_of
from soak.nodes import groups_of, processor_seconds

pytestmark = pytest.mark.soak("sharding", build="asterias sim-traffic")

OPTIONS = ["--log-level", "warn", "--balance-after", "1s", "--scrub-interval", "0"]
VALUE = 100 * "v"
WRITERS, WRITES_PER_SECOND = 9, 900
P99_TIMES_MOST, SCALE_TIMES_LEAST, CROSSING_TIMES_MOST, BLOCKED_SECONDS_MOST = 3, 2.2, 2.5, 2
HOT_KEYS = [f"hot{i}" for i in range(10)]

Step = Callable[[Resp, random.Random], object]


class Load:
    """Each client repeats a step, and notes when it began and how long it took."""

    def __init__(self, nodes: list[Node], clients: int, step: Step, pause: float = 0) -> None:
        self.steps: list[list[tuple[float, float]]] = [[] for _ in range(clients)]
        self.errors: list[Exception] = []
        self.ended = threading.Event()
        self.threads = [
            threading.Thread(target=self.repeat, args=[i, nodes[i % len(nodes)], step, pause])
            for i in range(clients)
        ]

    def repeat(self, number: int, node: Node, step: Step, pause: float) -> None:
        chance = random.Random(number)
        due = time.monotonic() + chance.random() * pause
        with contextlib.suppress(OSError), node.resp_client(60) as client:
            while not self.ended.wait(max(0, due - time.monotonic())):
                began = time.monotonic()
                try:
                    step(client, chance)
                except Error as error:
                    self.errors.append(error)
                self.steps[number].append((began, time.monotonic() - began))
                due = max(due, began - 1) + pause

    @contextlib.contextmanager
    def running(self) -> Iterator["Load"]:
        for thread in self.threads:
            thread.start()
        try:
            yield self
        finally:
            self.ended.set()
            for thread in self.threads:
                thread.join()

    def millis(self, first: float = 0, last: float = float("inf")) -> list[float]:
        return sorted(1000 * t for own in self.steps for at, t in own if first <= at < last)


def p99(ordered: list[float]) -> float:
    return ordered[len(ordered) * 99 // 100]


def steady_writes(nodes: list[Node], keys: int) -> Load:
    def write(client: Resp, chance: random.Random) -> object:
        return client.call("SET", f"key:{chance.randrange(keys)}", VALUE)

    return Load(nodes, WRITERS, write, WRITERS / WRITES_PER_SECOND)


def fill(node: Node, keys: int) -> None:
    pipe = ["redis-cli", "-h", node.resp[0], "-p", str(node.resp[1]), "--pipe"]
    with subprocess.Popen(pipe, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as process:
        assert process.stdin
        for first in range(0, keys, 1000):
            numbers = range(first, min(first + 1000, keys))
            process.stdin.write("".join(f"SET key:{i} {VALUE}\r\n" for i in numbers).encode())
    expect(process.returncode == 0, "some keys were not written")


def test_simulated_scale(soak_directory: pathlib.Path) -> None:
    output_of(f"{BUILD}/sim-traffic", "scale", copy=soak_directory / "output")


def test_split(keys: int = 5_000_000) -> None:
    """The keys go from 1 to 8 partitions on three nodes, under writes at a fixed rate."""
    with Cluster(options=OPTIONS) as cluster:
        fill(cluster.nodes[0], keys)
        with steady_writes(cluster.nodes, keys).running() as load:
            time.sleep(20)
            began = time.monotonic()
            cluster.keyspace("set", "default", "--partitions", 8, "--no-wait")
            while not cluster.keyspace("list")["keyspaces"][0]["settled"]:
                time.sleep(2)
            took = time.monotonic() - began
            time.sleep(3)
        with cluster.nodes[1].resp_client(60) as client:
            drawn = random.sample(range(keys), 1000)
            expect(client.call("EXISTS", *(f"key:{i}" for i in drawn)) == 1000, "keys are lost")
    usual, during = load.millis(began - 15, began), load.millis(began)
    print(
        f"figure: {keys} keys go into 8 partitions in {took:.0f} s with {len(load.errors)} errors; "
        f"p99 {p99(during):.1f} ms, usually {p99(usual):.1f}; longest wait {during[-1]:.0f} ms",
        flush=True,
    )
    assert not load.errors
    assert during[-1] <= 1000
    assert p99(during) <= P99_TIMES_MOST * p99(usual)


def is_even(cluster: Cluster, partitions: int) -> bool:
    for node in cluster.nodes:
        parts = [group for group in groups_of(node) if "~" in group["keyspace"]]
        leads = sum(group["role"] == "Leader" for group in parts)
        if max(len(parts) / 3, leads) > partitions / len(cluster.nodes) + 1:
            return False
    return True


def cost_of_busiest(nodes: int, seconds: int) -> tuple[float, float]:
    """Microseconds of processor, and bytes written to the journal, for each write."""

    def used() -> list[tuple[float, float]]:
        return [
            (1e6 * processor_seconds(node), node.metric("asterias_journal_bytes_total"))
            for node in cluster.nodes
        ]

    with Cluster(3, options=OPTIONS) as cluster:
        for _ in range(nodes - 3):
            cluster.add_node(*OPTIONS)
        cluster.divide(36)
        poll(lambda: is_even(cluster, 36), 300, "copies and leaders are spread")
        with steady_writes(cluster.nodes, 100_000).running() as load:
            time.sleep(5)
            began, before = time.monotonic(), used()
            time.sleep(seconds)
            ended, after = time.monotonic(), used()
    expect(not load.errors, f"errors: {load.errors[:1]}")
    writes = len(load.millis(began, ended))
    micros, written = (max(b[i] - a[i] for a, b in zip(before, after)) / writes for i in (0, 1))
    print(f"figure: the busiest of {nodes} nodes: {micros:.0f} us and {written:.0f} B a write")
    return micros, written


def test_scale(seconds: int = 20) -> None:
    """The busiest of 3, 6 and 9 nodes, under the same writes to 36 partitions."""
    three, _, nine = (cost_of_busiest(nodes, seconds) for nodes in (3, 6, 9))
    assert three[0] >= SCALE_TIMES_LEAST * nine[0], "processor time"
    assert three[1] >= SCALE_TIMES_LEAST * nine[1], "journal"


def transfer(client: Resp, chance: random.Random) -> None:
    payer, payee = chance.sample(HOT_KEYS, 2)
    commands = [("MULTI",), ("DECR", payer), ("INCR", payee), ("EXEC",)]
    client.send(b"".join(encode(*words) for words in commands))
    for reply in [client.reply() for _ in commands]:
        if isinstance(reply, Error):
            raise reply


def median_millis(node: Node, *words: str) -> float:
    with Load([node], 1, lambda client, _: client.call(*words)).running() as load:
        time.sleep(1)
    return statistics.median(load.millis())


def blocked_seconds(cluster: Cluster) -> tuple[float, float]:
    """How long the keys of a killed coordinator wait, and other keys."""
    victim, other = cluster.nodes[:2]
    hot = Load([other], 1, lambda client, _: client.call("MGET", *HOT_KEYS), 0.01)
    cold = Load([other], 1, lambda client, c: client.call("SET", f"k{c.randrange(99)}", 1), 0.01)
    with hot.running(), cold.running(), Load([victim], 8, transfer).running():
        time.sleep(2)
        victim.kill()
        time.sleep(4)
    return hot.millis()[-1] / 1000, cold.millis()[-1] / 1000


def test_transactions(seconds: int = 10) -> None:
    """A write to two partitions, 64 clients on 10 keys, and a dead coordinator."""
    with Cluster(options=OPTIONS) as cluster:
        cluster.divide(8)
        time.sleep(3)
        single, double = (
            statistics.mean(median_millis(node, *words) for node in cluster.nodes)
            for words in (("SET", "a", "1"), ("MSET", "a", "1", "b", "1"))
        )
        with Load(cluster.nodes, 64, transfer).running() as load:
            time.sleep(seconds)
        counts = sorted(map(len, load.steps))
        hot, cold = blocked_seconds(cluster)
        with cluster.nodes[1].resp_client(60) as client:
            expect(sum(map(int, client.call("MGET", *HOT_KEYS))) == 0, "half a transfer")
    print(
        f"figure: a write takes {single:.2f} ms, and one to two partitions {double:.2f} ms\n"
        f"figure: 64 clients on 10 keys make {sum(counts) / seconds:.0f} transfers a second, each "
        f"{counts[0]} to {counts[-1]} in all, with {len(load.errors)} errors\n"
        f"figure: a killed coordinator holds its keys for {hot:.2f} s, and others for {cold:.2f} s",
        flush=True,
    )
    assert double <= CROSSING_TIMES_MOST * single
    assert counts[0] > 0 and not load.errors
    assert hot <= BLOCKED_SECONDS_MOST
