"""Checks that the memory of a node does not follow the number of groups and transactional IDs."""
import argparse
import contextlib
import struct
import time
from collections.abc import Callable

import pytest
from _cluster import Node, fetch
from _kafka import PATIENCE, Wire, framed, text
from _tap import expect, poll
from soak.claims import Claims
from soak.nodes import BESIDE_CACHE_MIB, expect_within, new_cluster

CONNECTIONS, PIPELINE = 250, 20
CACHE_MIB = 32
TOPIC = "events"


def init_producer_id(number: int) -> tuple[bytes, int]:
    """Returns a request for a new name, and the place of the error code in its response."""
    return framed(22, 1, text(f"sink-{number}") + struct.pack(">i", 60_000)), 8


def offset_commit(number: int) -> tuple[bytes, int]:
    offsets = struct.pack(">i", 1) + text(TOPIC) + struct.pack(">iiq", 1, 0, 0) + text("")
    return framed(8, 0, text(f"reader-{number}") + offsets), -2


def create(node: Node, request: Callable[[int], tuple[bytes, int]], count: int) -> None:
    """Sends the requests for `count` names, and repeats those that get a retriable error."""
    began, waiting, place = time.monotonic(), list(range(count)), request(0)[1]
    with contextlib.ExitStack() as stack:
        wires = [stack.enter_context(Wire(node)) for _ in range(CONNECTIONS)]
        while waiting:
            turn = waiting[-CONNECTIONS * PIPELINE :]
            del waiting[-CONNECTIONS * PIPELINE :]
            shares = [(wire, turn[i::CONNECTIONS]) for i, wire in enumerate(wires)]
            for wire, numbers in shares:
                wire.socket.sendall(b"".join(request(number)[0] for number in numbers))
            for wire, numbers in shares:
                for number in numbers:
                    response = wire.input.read(struct.unpack(">i", wire.input.read(4))[0])
                    code = struct.unpack_from(">h", response, place)[0]
                    expect(code in (0, 7, 14, 15), f"the name {number} got the error {code}")
                    if code:
                        waiting.append(number)
            expect(time.monotonic() - began < 900, f"{len(waiting)} names are still missing")
    print(f"  {count} names, {count / (time.monotonic() - began):.0f}/s", flush=True)


def count_remaining(wire: Wire, numbers: range) -> int:
    groups = wire.call("DescribeGroups", 5, groups=[f"reader-{i}" for i in numbers]).groups
    ids = wire.call("DescribeTransactions", 0, transactional_ids=[f"sink-{i}" for i in numbers])
    return sum(one.state != "Dead" for one in groups) + sum(
        one.code != 105 for one in ids.transactions
    )


def look_at_everything(node: Node) -> None:
    """Reads what operators and monitors read, while the million groups exist."""
    page = fetch(node.http, "/metrics/topics", 120)
    expect(f'groups_omitted{{topic="{TOPIC}"}} 1' in page, "the page does not say what it omits")
    expect('topic="quiet",group="steady"' in page, "the page lacks the group of another topic")
    expect(fetch(node.http, "/v1/why", 120), "why does not answer")
    with node.resp_client() as client:
        expect(len(client.call("TOPIC.GROUPS", "quiet")) == 1, "TOPIC.GROUPS lacks the group")
    with Wire(node) as wire:
        expect(wire.call("ListGroups", 4, states=["Stable"]).code == 0, "ListGroups fails")
        expect(wire.call("ListTransactions", 0, states=["Ongoing"]).code == 0, "the list fails")


@pytest.mark.soak("kafka-months", build="asterias")
def test_kafka_months(claims: Claims, chosen: argparse.Namespace) -> None:
    """A million transactional IDs and a million groups come and go in flat memory (12 min)."""
    count, most = chosen.size, CACHE_MIB + BESIDE_CACHE_MIB
    sample = range(0, count, max(count // 1000, 1))
    with new_cluster(chosen, "--cache", f"{CACHE_MIB}MiB", kafka=True) as cluster:
        with Wire(cluster.nodes[0]) as wire, cluster.nodes[0].resp_client() as client:
            for name in (TOPIC, "quiet"):
                wire.create(name=name)
            commit = ("TOPIC.COMMIT", "quiet", "steady", "0:0")
            poll(lambda: client.call(*commit) == "OK", PATIENCE, "the first group")
        node = cluster.leader("@consumers")
        for what, request in (("transactional IDs", init_producer_id), ("groups", offset_commit)):
            with claims.claim(f"a node stays within {most} MiB while {count} {what} are created"):
                create(node, request, count)
                expect_within(cluster, most)
        with claims.claim("all of them exist, and none has a lease"), Wire(node) as wire:
            expect(count_remaining(wire, sample) == 2 * len(sample), "some are missing")
            leases = [one.metric("asterias_leases") for one in cluster.nodes]
            expect(max(leases) < 100, f"leases: {leases}")
        with claims.claim(f"a node stays within {most} MiB while tools look at them"):
            look_at_everything(cluster.leader("@consumers"))
            expect_within(cluster, most)

        with claims.claim("all of them expire after the retention is shortened"):
            node.options = [*node.options, "--kafka-offsets-retention", "1s"]
            node.options += ["--kafka-transactional-id-retention", "1s"]
            cluster.restart(node)
            began = time.monotonic()
            create(node, init_producer_id, 1)  # this request brings the new settings
            with Wire(node) as wire:
                poll(lambda: count_remaining(wire, sample) == 0, 600, "the end of the sample")
            with Wire(cluster.leader("@consumers")) as wire:
                poll(lambda: not wire.call("ListTransactions", 0).transactions, 60, "no ID")
                poll(lambda: len(wire.call("ListGroups", 4).groups) == 1, 60, "only one group")
            print(f"  expired in {time.monotonic() - began:.0f} s", flush=True)
            expect_within(cluster, most)
