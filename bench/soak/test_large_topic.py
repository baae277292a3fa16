"""Checks of a large topic on three nodes, which is read and copied while producers go on."""
import argparse
import contextlib
import os
import re
import shutil
import struct
import subprocess
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import cast

import pytest
from _background import beside
from _cluster import Cluster, Node, run
from _kafka import Wire, fetch_request, serving_topics
from _locks import fields, surely
from _tap import equal, expect, poll
from _usage import MIB, allocated_bytes
from bulk import BATCH_RECORDS, Address, Producers, leaders_of, random_batch
from soak.claims import Claims
from soak.nodes import (
    BESIDE_CACHE_MIB,
    disk_limit,
    expect_within,
    groups_of,
    largest_engine,
    new_cluster,
    peak_mib,
    pid_of,
)
from soak.watch import engine_bytes

PARTITIONS = 8
REPLACED_MIB = 8192
RETAINED_BYTES = 16 * MIB  # of each partition that is written during a replacement
SHARE_LEAST = 0.5  # of the rate of cp, and of the producers' usual rate
REPLACEMENT_SECONDS_MAX = 1800


def kafka_port(node: Node) -> Address:
    return cast(Address, node.kafka)


def set_keys(cluster: Cluster, stop: threading.Event) -> list[float]:
    """Returns the seconds of each SET."""
    times: list[float] = []
    with cluster.leader().resp_client(60) as client:
        while not times or not stop.wait(0.01):
            began = time.monotonic()
            client.call("SET", "neighbour", "1")
            times.append(time.monotonic() - began)
    return times


@contextlib.contextmanager
def phase(name: str, cluster: Cluster, producers: Producers) -> Iterator[None]:
    """Prints the rate of the producers, the times of a SET, and the memory of the largest node."""
    began, mib, errors = time.monotonic(), producers.mib(), len(producers.errors)
    with beside(lambda stop: set_keys(cluster, stop)) as (setting,):
        yield
    seconds, times = time.monotonic() - began, sorted(setting.result())
    print(
        f"{name}: {seconds:.0f} s, producers {(producers.mib() - mib) / seconds:.0f} MiB/s",
        f"with {len(producers.errors) - errors} errors,",
        f"SET p99 {1000 * times[len(times) * 99 // 100]:.0f} ms",
        f"and at most {1000 * times[-1]:.0f} ms,",
        f"peak memory {max(peak_mib(pid_of(node)) for node in cluster.nodes):.0f} MiB",
        flush=True,
    )


def read_partition(leader: Node, index: int) -> None:
    offset, batch = 0, random_batch()
    with Wire(leader) as wire:
        end = wire.offset_at("first", -1, index)[2]
        assert end > 0, "the partition has records"
        while offset < end:
            request = fetch_request("first", {index: offset}, each=4 * MIB)
            data = wire.ask(request).topics[0][1][0][-1]
            for at in range(0, len(data), len(batch)):
                assert struct.unpack_from(">q", data, at)[0] == offset, "offsets are dense"
                assert data[at + 16 : at + len(batch)] == batch[16:], "a batch is as it came"
                offset += BATCH_RECORDS


def read_topic(cluster: Cluster) -> None:
    nodes = {kafka_port(node): node for node in cluster.nodes}
    leaders = [nodes[port] for port in leaders_of(kafka_port(cluster.nodes[0]), "first")]
    with ThreadPoolExecutor(PARTITIONS) as readers:
        list(readers.map(read_partition, leaders, range(PARTITIONS)))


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
    options = ["--balance", "off", "--cache", "256MiB", "--command-timeout", "30s"]
    with serving_topics(3, options=options) as cluster:
        producers = Producers(kafka_port(cluster.nodes[0]), "first")
        with producers.running():
            with phase("filling", cluster, producers):
                producers.await_mib(mib)
            with phase("reading from the beginning", cluster, producers):
                read_topic(cluster)
            with phase("a new copy", cluster, producers):
                copy_anew(cluster)
        before, began = largest_engine(cluster), time.monotonic()
        cluster.leader().call("TOPIC.ALTER", "first", "SET", "retention.bytes", "1MiB")
        poll(lambda: largest_engine(cluster) < before / 10 + 64 * MIB, 600, "free space")
        print(f"retention: most of {before // MIB} MiB is free in {time.monotonic() - began:.0f} s")


def rate_of_cp(directory: str) -> float:
    """The MiB per second at which the directory is copied and synced. The copy is deleted."""
    copy = f"{directory}-copy"
    os.sync()
    try:
        begin = time.monotonic()
        subprocess.run(["cp", "-r", "--reflink=never", directory, copy], check=True)
        os.sync()
        return allocated_bytes(copy) / MIB / (time.monotonic() - begin)
    finally:
        shutil.rmtree(copy, ignore_errors=True)


def replace(node: Node, number: int, survivor: Node) -> float:
    """Starts the node on an empty directory. Returns the seconds until it votes in all groups."""
    commits = {group["keyspace"]: group["commit"] for group in groups_of(survivor)}
    node.options = [*node.options, "--replace", str(number)]
    begin, has_joined = time.monotonic(), False
    node.start()
    while time.monotonic() < begin + REPLACEMENT_SECONDS_MAX:
        time.sleep(0.2)
        expect(node.alive(), f"{node} has ended: {node.log()[-500:]}")
        groups = (node.status() or {}).get("groups", [])
        if groups and not has_joined:
            has_joined = True
            print(f"  the node has its first replica after {time.monotonic() - begin:.1f} s")
        whole = {
            group["keyspace"]
            for group in groups
            if re.fullmatch(r"voters( r\d+@n\d+){3}", group["membership"])
            and group["applied"] >= commits.get(group["keyspace"], 0)
        }
        if whole >= set(commits):
            return time.monotonic() - begin
    raise TimeoutError(f"{node} has not got all replicas in {REPLACEMENT_SECONDS_MAX} s")


def measure_replacement(claims: Claims, cluster: Cluster, chosen: argparse.Namespace) -> None:
    first, _, victim = cluster.nodes
    surely(first, "TOPIC.CREATE", "kept", "PARTITIONS", 16)
    retention = ["SET", "retention.bytes", RETAINED_BYTES]
    surely(first, "TOPIC.CREATE", "busy", "PARTITIONS", 16, *retention)
    filling = Producers(kafka_port(first), "kept").write(REPLACED_MIB * chosen.size / 1_000_000)
    producers = Producers(kafka_port(first), "busy")
    usual = producers.write(filling * (chosen.seconds or 10))
    mib = sum(fields(surely(first, "TOPIC.INFO", name))["bytes"] for name in ("kept", "busy")) / MIB
    print(f"  {mib:.0f} MiB, filled at {filling:.0f} MiB/s; producers: {usual:.0f} MiB/s")

    number = victim.status(30)["node"]
    victim.kill()
    copying = rate_of_cp(f"{victim.data}/engine")
    shutil.rmtree(victim.data)
    os.sync()
    poll(lambda: kafka_port(victim) not in leaders_of(kafka_port(first), "busy"), 60, "leaders")
    producers = Producers(kafka_port(first), "busy")
    with producers.running():
        seconds = replace(victim, number, first)
        beside_it = producers.mib() / seconds
    print(f"  replaced in {seconds:.1f} s; its engine has {engine_bytes(victim) / MIB:.0f} MiB")

    with claims.claim(f"the node is replaced at {SHARE_LEAST} of the rate of cp"):
        rate = mib / seconds
        print(f"  {rate:.0f} MiB/s, and cp {copying:.0f} MiB/s: {rate / copying:.2f}")
        expect(rate >= SHARE_LEAST * copying, "it is slower")
    with claims.claim(f"the producers keep {SHARE_LEAST} of their rate, without an error"):
        print(f"  {beside_it:.0f} MiB/s, and before {usual:.0f} MiB/s: {beside_it / usual:.2f}")
        equal(producers.errors, [], "Kafka's errors")
        expect(beside_it >= SHARE_LEAST * usual, "they are slower")
    most = chosen.cache_mib + BESIDE_CACHE_MIB
    with claims.claim(f"each node stays within {most} MiB"):
        expect_within(cluster, most)


@pytest.mark.soak("topics-replace")
def test_topics_replace(claims: Claims, chosen: argparse.Namespace) -> None:
    """A node with 8 GiB of topics is replaced at half the rate of cp (up to 40 GiB of disk)."""
    options = ["--cache", f"{chosen.cache_mib}MiB", "--command-timeout", "30s"]
    # A failure inside a claim lets the cluster delete its data.
    with new_cluster(chosen, *options, kafka=True) as cluster, claims.claim("the node is replaced"):
        with disk_limit(cluster, 4.5 * REPLACED_MIB * chosen.size / 1_000_000 + 4096):
            measure_replacement(claims, cluster, chosen)
