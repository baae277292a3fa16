"""Checks of the names of services: after churn, and in great number."""
import argparse
import statistics
import time

import pytest
from _cluster import Cluster
from _locks import fields
from _names import ask, register
from _resp import Resp, encode
from _tap import equal, expect, poll
from soak.claims import Claims
from processes import pss_mib
from soak.churn import SECONDS, Churn, age
from soak.nodes import new_cluster
from soak.rounds import terms

RATE = 2000  # of a pipelined client, each second
FEW, EACH = 1000, 10
COST_RATIO_MAX = 3

# The service always has {size} instances. Others are registered with a lease, and expire.
STEPS = """SERVICE.REGISTER {key} {key}-{new} 10.0.0.1 80 ATTRIBUTE serial {new}
    SERVICE.DEREGISTER {key} {key}-{old}; SERVICE.LINK to/{key}/{new} {key}
    SERVICE.REGISTER {key} {key}-{middle} 10.0.0.2 80 ATTRIBUTE turn {turn}
    SERVICE.UNLINK to/{key}/{old}; SERVICE.REGISTER {brief} b{key}-{new} 10.0.0.3 80 TTL 1000
    SERVICE.FIND NAME {key} COUNT 5 STALE; SERVICE.FIND WHERE serial={new} STALE
    SERVICE.FIND NAME {key} AFTER {key}-{middle} COUNT 5 STALE"""


@pytest.mark.soak("names-ageing")
def test_names_ageing(claims: Claims, chosen: argparse.Namespace) -> None:
    """Under churn on services and links, no cost grows (5 min)."""
    with new_cluster(chosen) as cluster:
        register(cluster.nodes[0], "first", "first", "10.0.0.1", 80)
        churns = [Churn("names", STEPS, pipelined) for pipelined in (True, False)]
        age(claims, cluster, "@names", churns, RATE, chosen.seconds or SECONDS)


def register_range(client: Resp, begin: int, end: int) -> None:
    for first in range(begin, end, FEW):
        numbers = range(first, min(first + FEW, end))
        for n in numbers:
            where = (f"s{n // EACH}", f"i{n}", f"10.{n >> 16}.{n >> 8 & 255}.{n & 255}", 80)
            attributes = ("ATTRIBUTE", "rack", n // EACH, "ATTRIBUTE", "mem", n % 64)
            client.send(encode("SERVICE.REGISTER", *where, *attributes))
        equal({client.reply() for _ in numbers}, {1}, "SERVICE.REGISTER")


def costs(cluster: Cluster, client: Resp) -> dict[str, float]:
    """The median seconds of jobs that concern ten instances."""

    def change_and_watch(turn: int) -> None:
        cursor = fields(client.call("SERVICE.WATCH", "NAME", "s5", "STALE"))["cursor"]
        client.call("SERVICE.REGISTER", "s5", "i50", "10.9.0.1", turn + 1)
        client.call("SERVICE.WATCH", "NAME", "s5", "CURSOR", cursor, "WAIT", 0)

    jobs = {
        "a search by name": lambda _: client.call("SERVICE.FIND", "NAME", "s7"),
        "a search by attributes": lambda _: client.call("SERVICE.FIND", "WHERE", "rack=7, mem>=8"),
        "a change and its watch": change_and_watch,
        "a query of DNS": lambda _: ask(cluster.nodes[0], "s7.service.asterias.", "SRV"),
    }
    # The jobs take turns, so that what follows a bulk load does not fall on one of them.
    times: dict[str, list[float]] = {name: [] for name in jobs}
    for turn in range(200):
        for name, job in jobs.items():
            begin = time.monotonic()
            job(turn)
            times[name].append(time.monotonic() - begin)
    return {name: statistics.median(seconds) for name, seconds in times.items()}


@pytest.mark.soak("instances")
def test_instances(claims: Claims, chosen: argparse.Namespace) -> None:
    """A search among 100,000 instances costs about as much as among 1,000 (1 min)."""
    count = chosen.size // 10
    with new_cluster(chosen, dns=True) as cluster:
        client = cluster.nodes[0].resp_client(60)
        register_range(client, 0, FEW)
        node = cluster.followers("@names")[-1]
        few, before, memory = costs(cluster, client), terms(cluster), pss_mib([node.process.pid])
        begin = time.monotonic()
        register_range(client, FEW, count)
        print(f"  {count} instances registered in {time.monotonic() - begin:.1f} s", flush=True)
        poll(lambda: node.metric("asterias_names_instances") == count, 300, "all in its copy")
        print(f"  a follower has grown by {pss_mib([node.process.pid]) - memory:.0f} MiB")
        for name, seconds in costs(cluster, client).items():
            print(f"  {name}: {few[name] * 1e6:.0f} us among {FEW}, now {seconds * 1e6:.0f} us")
            with claims.claim(f"{name} costs at most {COST_RATIO_MAX} times as much"):
                expect(seconds <= COST_RATIO_MAX * few[name], "it follows the size")
        with claims.claim("there is no election"):
            equal(terms(cluster) - before, 0, "new terms")
        with claims.claim("a node that restarts serves all names again"):
            node.kill()
            node.start()
            begin, last = time.monotonic(), f"i{count - 1}.instance.asterias."
            poll(lambda: ask(node, last).answer, 300, "the last instance")
            print(f"  it answers after {time.monotonic() - begin:.1f} s")
