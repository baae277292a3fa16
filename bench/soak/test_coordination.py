"""Checks of locks, leases and etcd's store: after churn, in great number and size, in a flood."""
import argparse
import concurrent.futures
import threading
import time
import typing

import pytest
from _background import beside
from _cluster import Node
from _etcd import ALL_KEYS, Address, Refused, Routes, b64, prefix, serving
from _resp import Error, Resp, encode
from _tap import equal, expect, poll
from soak.claims import Claims
from processes import cpu_seconds
from soak.churn import SECONDS, Churn, age
from soak.flood import Bystander
from soak.nodes import (
    BESIDE_CACHE_MIB,
    FILL_SECONDS_MAX,
    disk_mib,
    expect_within,
    load,
    new_cluster,
)
from soak.rounds import terms

RATE = 3000  # of a pipelined client, each second
LEASE_SECONDS = 30
VALUE_BYTES = 16_000
FLOOD_KEYS = 10_000

# The lease always holds {size} locks. Other leases are granted, and expire.
LOCK_STEPS = """LOCK.ACQUIRE {key}:{new} $lease; LOCK.RELEASE {key}:{old} $lease
    LOCK.ACQUIRE {key} $lease SHARED; LOCK.RELEASE {key} $lease; LOCK.DESCRIBE {key}:{oldest}
    LOCK.LIST PREFIX {key}: COUNT 10; LOCK.LIST PREFIX {key}: AFTER {key}:{middle} COUNT 10
    LEASE.GRANT 1000; LEASE.RENEW $lease; CL.THROTTLE {brief} 10 10 1"""
ETCD_STEPS = """put {key}/{new} {value}; delete {key}/{old}; put {key}/{middle} {value}
    first {key}/; last {key}/; lease {brief}/{new} {value}"""


class EtcdChurn(Churn):
    """It sends one request at a time, and compacts the history after each round."""

    def __init__(self) -> None:
        super().__init__("etcd", ETCD_STEPS, False)

    def ask(self, routes: Routes, verb: str, key: str, value: str = "") -> None:
        if verb == "put":
            routes.put(key, value)
        elif verb == "delete":
            routes.ask("kv/deleterange", {"key": b64(key)})
        elif verb == "lease":
            routes.put(key, value, lease=routes.ask("lease/grant", {"TTL": 2})["ID"])
        else:
            order = "ASCEND" if verb == "first" else "DESCEND"
            routes.ask("kv/range", prefix(key) | {"limit": 10, "sort_order": order})

    def send(self, node: Node, commands: list[str]) -> list[str]:
        routes = Routes(typing.cast(Address, node.etcd))
        try:
            for command in commands:
                self.ask(routes, *command.split())
            routes.ask("kv/compaction", {"revision": routes.put("round")})
        except Refused as refusal:
            return [refusal.message]
        return []


@pytest.mark.soak("locks-ageing")
def test_locks_ageing(claims: Claims, chosen: argparse.Namespace) -> None:
    """Under churn on locks and leases, no cost grows (5 min)."""
    with new_cluster(chosen) as cluster, cluster.nodes[0].resp_client() as client:
        steps = LOCK_STEPS.replace("$lease", client.call("LEASE.GRANT", 600_000).decode())
        churns = [Churn("locks", steps, pipelined) for pipelined in (True, False)]
        age(claims, cluster, "@locks", churns, RATE, chosen.seconds or SECONDS)


@pytest.mark.soak("etcd-ageing")
def test_etcd_ageing(claims: Claims, chosen: argparse.Namespace) -> None:
    """Under churn on etcd's keys and leases, no cost grows (5 min)."""
    with new_cluster(chosen, etcd=True) as cluster:
        serving(cluster.nodes[0].etcd)
        age(claims, cluster, "@etcd", [EtcdChurn()], RATE, chosen.seconds or SECONDS)


def for_each(client: Resp, command: str, arguments: list[bytes]) -> list[object]:
    replies: list[object] = []
    for first in range(0, len(arguments), 1000):
        some = arguments[first : first + 1000]
        client.send(b"".join(encode(command, argument) for argument in some))
        replies += [client.reply() for _ in some]
    return replies


def count_ended(client: Resp, command: str, leases: list[bytes]) -> int:
    errors = [one for one in for_each(client, command, leases) if isinstance(one, Error)]
    equal({error.code for error in errors} - {"NOLEASE"}, set(), "errors")
    return len(errors)


@pytest.mark.soak("leases")
def test_leases(claims: Claims, chosen: argparse.Namespace) -> None:
    """100,000 leases outlive their leader, and then expire (2 min)."""
    count = chosen.size // 10
    with new_cluster(chosen) as cluster:
        cluster.nodes[0].resp_client().call("LEASE.GRANT", 100)
        leader, gateway = cluster.leader("@locks"), cluster.followers("@locks")[0]
        client, begin = gateway.resp_client(60), time.monotonic()
        granted = for_each(client, "LEASE.GRANT", count * [b"%d" % (1000 * LEASE_SECONDS)])
        held = [lease for lease in granted if isinstance(lease, bytes)]
        equal(len(held), count, "leases")
        print(f"  {count} leases granted in {time.monotonic() - begin:.1f} s", flush=True)
        with claims.claim("no lease that is renewed ends, although the leader is killed"):
            for turn in range(6):
                if turn == 2:
                    leader.kill()
                pids = [node.process.pid for node in cluster.running()]
                begin, before = time.monotonic(), cpu_seconds(pids)
                equal(count_ended(client, "LEASE.RENEW", held), 0, "ended leases")
                renewed = time.monotonic()
                time.sleep(max(0, begin + LEASE_SECONDS / 3 - renewed))
                used = cpu_seconds(pids) - before
                print(f"  renewed in {renewed - begin:.1f} s, with {used:.1f} s of processor")
        with claims.claim("all leases end once they are left alone, without an election"):
            elections = terms(cluster)
            client.call("LOCK.ACQUIRE", "last", held[-1])
            heir = client.call("LEASE.GRANT", 600_000)
            client.call("LOCK.ACQUIRE", "last", heir, "WAIT", 0)
            late = time.monotonic() - renewed - LEASE_SECONDS
            print(f"  the lock of the last lease was free {late:.1f} s after its time")
            equal(count_ended(client, "LEASE.TTL", held), count, "ended leases")
            equal(terms(cluster), elections, "terms")
        expect_within(cluster, chosen.cache_mib + BESIDE_CACHE_MIB)


@pytest.mark.soak("etcd-size", build="asterias asterias-load")
def test_etcd_size(claims: Claims, chosen: argparse.Namespace) -> None:
    """A node stores 8 GiB of etcd's keys within the usual memory (10 min)."""
    keys = (8 << 30) * chosen.size // 1_000_000 // VALUE_BYTES + 1
    most = chosen.cache_mib + BESIDE_CACHE_MIB
    with new_cluster(chosen, "--cache", f"{chosen.cache_mib}MiB", nodes=1, etcd=True) as cluster:
        (node,) = cluster.nodes
        routes = serving(node.etcd)
        words = ["--protocol", "etcd", "--keys", keys, "--value-bytes", VALUE_BYTES]
        words += ["--connections", 64, "--mode"]
        door = "%s:%d" % node.etcd
        for mode, seconds in (("fill", FILL_SECONDS_MAX), ("get", 10)):
            with claims.claim(f"{mode} of {keys} keys: the node stays within {most} MiB"):
                figures = load(cluster, chosen, *words, mode, seconds=seconds, doors=door)
                print(f"  {mode}: {figures['per_second']:.0f}/s; disk: {disk_mib(node):.0f} MiB")
                expect(not figures["failed"], f"{figures['failed']}: {figures['first_failure']}")
                expect_within(cluster, most)
        with claims.claim("the disk is given back after a compaction, without a defragmentation"):
            equal(routes.ask("kv/range", ALL_KEYS | {"count_only": True})["count"], str(keys))
            full, begin = disk_mib(node), time.monotonic()
            for first in range(0, keys, 10_000):
                routes.ask("kv/deleterange", prefix(f"key:{first // 10_000:08}"))
            routes.ask("kv/compaction", {"revision": routes.put("last")})
            poll(lambda: disk_mib(node) < full / 10 + 512, 900, "nine tenths of the disk are free")
            print(f"  {disk_mib(node):.0f} MiB of disk after {time.monotonic() - begin:.0f} s")
            expect_within(cluster, most)


@pytest.mark.soak("etcd-flood", build="asterias asterias-load")
@pytest.mark.parametrize("size", [256, VALUE_BYTES], ids=["small", "large"])
def test_etcd_flood(claims: Claims, chosen: argparse.Namespace, size: int) -> None:
    """A flood of puts at the etcd ports hardly delays a SET (1 min)."""
    seconds = chosen.seconds or 30

    def compact(stop: threading.Event) -> None:
        while not stop.wait(5):
            routes.ask("kv/compaction", {"revision": routes.put("compacted")})

    with new_cluster(chosen, "--balance", "off", etcd=True) as cluster:
        routes = serving(cluster.nodes[0].etcd)
        routes.put("first")
        doors = ",".join("{}:{}".format(*node.etcd) for node in cluster.nodes)
        bystander = Bystander(claims, cluster, chosen, seconds)
        words = ["--protocol", "etcd", "--mode", "set", "--connections", 64, "--timeout", 30]
        words += ["--keys", FLOOD_KEYS, "--value-bytes", size]
        about = f"64 clients that put {size} bytes"
        with concurrent.futures.ThreadPoolExecutor() as pool:
            flood = pool.submit(load, cluster, chosen, *words, seconds=seconds + 1, doors=doors)
            with claims.claim("the history is compacted meanwhile"), beside(compact):
                bystander.claim_little_delay(about)
        with claims.claim(f"{about} are answered without a failure"):
            figures = flood.result()
            print(f"  {figures['per_second']:.0f} puts/s", flush=True)
            expect(figures["acknowledged"] and not figures["failed"], figures["first_failure"])
        bystander.claim_no_election()
