"""Fills a topic on three nodes. While its producers go on, it is read from its beginning and one of
its groups gets a new copy. Then retention has to give the space back.

Each phase prints the rate of the producers, the times of a SET in another keyspace, and the memory
of the largest node. These figures are not judged, because they depend on the machine.
"""
import contextlib
import functools
import os
import re
import struct
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from _cluster import Cluster, Node, run
from _kafka import Wire, batch, fetch_request, produce_request, serving_topics
from _tap import poll

MIB = 2**20
PARTITIONS = 8
IN_FLIGHT = 2  # batches of each partition
BATCH = batch(*(os.urandom(1024) for _ in range(250)))


class Load:
    """A producer for each partition, and a client that sets a key."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.stored = [0] * PARTITIONS  # batches
        self.refused = 0
        self.has_failed = False
        self.set_seconds: list[float] = []
        self.ends = threading.Event()
        self.threads = [threading.Thread(target=self.set_keys, daemon=True)]
        for index in range(PARTITIONS):
            self.threads.append(threading.Thread(target=self.produce, args=[index], daemon=True))
        for thread in self.threads:
            thread.start()

    def stop(self) -> None:
        self.has_failed = not all(thread.is_alive() for thread in self.threads)
        self.ends.set()
        for thread in self.threads:
            thread.join()

    def mib(self) -> float:
        return sum(self.stored) * len(BATCH) / MIB

    def produce(self, index: int) -> None:
        request = produce_request("first", BATCH, index)
        with Wire(leader_of(self.cluster, index)) as wire:
            wire.send(*[request] * (IN_FLIGHT - 1))
            while not self.ends.is_set():
                error = wire.ask(request).topics[0][1][0][1]
                self.stored[index] += error == 0
                self.refused += error != 0

    def set_keys(self) -> None:
        with self.cluster.leader().resp_client(60) as client:
            while not self.ends.wait(0.01):
                began = time.monotonic()
                client.call("SET", "neighbour", "1")
                self.set_seconds.append(time.monotonic() - began)

    @contextlib.contextmanager
    def phase(self, name: str) -> Iterator[None]:
        began, mib, refused = time.monotonic(), self.mib(), self.refused
        self.set_seconds = []
        yield
        seconds, times = time.monotonic() - began, sorted(self.set_seconds)
        print(
            f"{name}: {seconds:.0f} s, producers {(self.mib() - mib) / seconds:.0f} MiB/s",
            f"with {self.refused - refused} errors,",
            f"SET p99 {1000 * times[len(times) * 99 // 100]:.0f} ms",
            f"and at most {1000 * times[-1]:.0f} ms, peak memory {peak_mib(self.cluster)} MiB",
            flush=True,
        )


def leader_of(cluster: Cluster, index: int) -> Node:
    with Wire(cluster.nodes[0]) as wire:
        described = wire.describe("first")
    leader = described.topics[0][-1][index][2]
    port = next(broker[2] for broker in described.brokers if broker[0] == leader)
    return next(node for node in cluster.nodes if port in (node.kafka or ()))


def peak_mib(cluster: Cluster) -> int:
    processes = [node.process for node in cluster.nodes if node.process]
    texts = [Path(f"/proc/{process.pid}/status").read_text() for process in processes]
    return max(int(re.findall(r"VmHWM:\s*(\d+)", text)[0]) for text in texts) // 1024


def table_mib(cluster: Cluster) -> int:
    total = 0
    for table in Path(cluster.directory).rglob("*.sst"):
        with contextlib.suppress(FileNotFoundError):
            total += table.stat().st_size
    return total // MIB


def read_partition(cluster: Cluster, index: int, batches: int) -> None:
    offset = 0
    with Wire(leader_of(cluster, index)) as wire:
        while offset < 250 * batches:
            request = fetch_request("first", {index: offset}, each=4 * MIB)
            answer = wire.ask(request).topics[0][1][0]
            for at in range(0, len(answer[-1]), len(BATCH)):
                assert struct.unpack_from(">q", answer[-1], at)[0] == offset, "offsets are dense"
                assert answer[-1][at + 16 : at + len(BATCH)] == BATCH[16:], "a batch is as it came"
                offset += 250


def copy_anew(cluster: Cluster) -> None:
    node = cluster.followers("@topics.1")[0]
    door = "{}:{}".format(*cluster.nodes[0].http)
    words = ["--keyspace", "@topics.1", "--node", node.status()["node"], "--node-address", door]
    poll(lambda: run("replica", "remove", "--force", *words).returncode == 0, 60, "the removal")
    run("replica", "add", *words, timeout=600)
    poll(lambda: node.metric("asterias_group_snapshots_installed_total"), 600, "the new copy")


@pytest.mark.soak("large_topic")
def test_large_topic(mib: int = 2048) -> None:
    """A topic of 2 GiB is read and copied beside its producers, and retention frees its space."""
    with serving_topics(3, options=["--balance", "off", "--cache", "256MiB"]) as cluster:
        load = Load(cluster)
        with load.phase("filling"):
            poll(lambda: load.mib() >= mib, 1800, "a full topic")
        with load.phase("reading from the beginning"):
            with ThreadPoolExecutor(PARTITIONS) as readers:
                read = functools.partial(read_partition, cluster)
                list(readers.map(read, range(PARTITIONS), list(load.stored)))
        with load.phase("a new copy"):
            copy_anew(cluster)
        load.stop()
        assert not load.has_failed, "a client has ended with an exception"
        before, began = table_mib(cluster), time.monotonic()
        with cluster.leader().resp_client(60) as client:
            client.call("TOPIC.ALTER", "first", "SET", "retention.bytes", "1MiB")
        poll(lambda: table_mib(cluster) < before / 10, 600, "free space")
        print(f"retention: a tenth of {before} MiB is left after {time.monotonic() - began:.0f} s")
