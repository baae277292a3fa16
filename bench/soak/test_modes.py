"""Checks of the modes of keyspaces: repair and ageing of `ap`, and all modes between zones."""
import argparse
import contextlib
import queue
import socket
import statistics
import threading
import time

import pytest
from _cluster import Cluster, Node
from _relay import Address, Server
from _resp import Resp
from _tap import equal, expect, poll
from soak.claims import Claims
from soak.churn import SECONDS, Churn, age
from soak.nodes import BESIDE_CACHE_MIB, expect_within, fill, new_cluster

REPAIR_BYTES_MOST = 256 * 1024
REPAIR_CACHE_MIB = 32
ORDER_SECONDS = 10  # for so long a node sends an order to a copy again
QUIET_SECONDS = 6  # in which each copy is compared with both others

AGEING_RATE = 400  # of each pipelined client
STEPS = {
    "ap:strings": """SET {key}:{new} {value}; DEL {key}:{old}; SET {key}:{middle} {value}
        INCR {key}; SET {brief}:{new} {value} PX 1000; GET {key}:{new}; GET {key}:{old}""",
    "ap:hashes": """HSET {key} {new} {value}; HDEL {key} {old}; HSET {key} {middle} {value}
        HINCRBY {key} count 1; HMGET {key} {oldest} {new}; HSCAN {key} 0 COUNT 10
        HSET {brief} {new} {value}; PEXPIRE {brief} 2000""",
    "ap:sets": """SADD {key} m{new}; SREM {key} m{old}; SISMEMBER {key} m{new}
        SSCAN {key} 0 COUNT 10; SADD {brief} m{new}; PEXPIRE {brief} 2000""",
    "ap:sorted sets": """ZADD {key} {new} m{new}; ZREM {key} m{old}; ZINCRBY {key} 1 m{new}
        ZRANGE {key} 0 9; ZREVRANGE {key} 0 9; ZADD {brief} {new} m{new}; PEXPIRE {brief} 2000""",
}

ROUND_TRIP_SECONDS = 0.030
PACE_SECONDS = 0.05  # between commands, so that no two of them share a message
NEAR_MS_MOST = 3
# The mode, the command, its choice, and the places at which it must not wait for another zone.
ZONE_ROWS = [
    ("cp", "SET", "", 0),
    ("cp", "GET", "", 0),
    ("cp", "GET", "age=1s", 2),
    ("sync", "SET", "", 0),
    ("sync", "GET", "", 0),
    ("async", "SET", "", 1),
    ("async", "GET", "", 1),
    ("ap", "SET", "", 0),
    ("ap", "GET", "", 0),
    ("ap", "SET", "w=1", 2),
    ("ap", "GET", "r=1", 2),
]


def total(nodes: list[Node], metric: str) -> float:
    return sum(node.metric(f"asterias_{metric}_total") for node in nodes)


def wait_until_equal(cluster: Cluster) -> None:
    for _ in range(100):
        before = total(cluster.nodes, "ap_(?:repaired|hints)")
        time.sleep(QUIET_SECONDS)
        if total(cluster.nodes, "ap_(?:repaired|hints)") == before:
            return
    expect(False, "the copies do not become equal")


def repair_one_key(cluster: Cluster) -> None:
    """The write is on its way to a node that still counts as up, so it leaves no hint."""
    *others, victim = cluster.nodes
    with others[0].resp_client() as client:
        client.call("GET", "ap:0")
        victim.stop()
        client.call("SET", "ap:0", "changed")
    victim.kill()
    time.sleep(ORDER_SECONDS + 2)
    figures = ("ap_repaired", "ap_hints", "ap_repair_bytes")
    before = {name: total(others, name) for name in figures}
    victim.start()
    poll(lambda: cluster.answers(victim), 60, f"{victim} serving")
    poll(lambda: total(cluster.nodes, "ap_repaired") > before["ap_repaired"], 60, "a repair")
    time.sleep(1)  # the third copy may be comparing, too
    repaired, hints, spent = (total(cluster.nodes, name) - before[name] for name in figures)
    print(f"  all comparisons and the repair: {spent / 1024:.1f} KiB", flush=True)
    equal((repaired, hints), (1, 0), "repaired cells and hints")
    with victim.resp_client() as client:
        equal(client.call("ASTERIAS.WITH", "r=1", "GET", "ap:0"), b"changed", "its own copy")
    expect(spent <= REPAIR_BYTES_MOST, f"it took {spent:.0f} bytes")


@pytest.mark.soak("ap-repair", build="asterias asterias-load")
def test_ap_repair(claims: Claims, chosen: argparse.Namespace) -> None:
    """Repairing one key in a million takes 256 KiB at most, and tombstones expire (4 min)."""
    most_mib, quarter = REPAIR_CACHE_MIB + BESIDE_CACHE_MIB, chosen.size // 4
    with new_cluster(chosen, "--cache", f"{REPAIR_CACHE_MIB}MiB") as cluster:
        cluster.keyspace("create", "ap", "--mode", "ap")
        with claims.claim(f"a node stays within {most_mib} MiB while the keys are written"):
            for first in range(0, 4 * quarter, quarter):
                words = ["--commands", "SET ap:{n} {value}", "--first-key", first]
                fill(cluster, chosen, quarter, *words, "--value-bytes", 16)
                expect_within(cluster, most_mib)
        with claims.claim(f"one key among {4 * quarter} is repaired with at most 256 KiB"):
            wait_until_equal(cluster)
            repair_one_key(cluster)
        with claims.claim("the tombstones of deleted keys go away"):
            deleted, begin = min(quarter, 10_000), time.monotonic()
            fill(cluster, chosen, deleted, "--commands", "DEL ap:{n}")
            poll(lambda: total(cluster.nodes, "ap_purged") >= deleted, 240, "their end")
            print(f"  {deleted} have ended after {time.monotonic() - begin:.0f} s", flush=True)
            expect_within(cluster, most_mib)


@pytest.mark.soak("ap-ageing")
def test_ap_ageing(claims: Claims, chosen: argparse.Namespace) -> None:
    """Under steady churn in the mode ap, cost, disk and memory do not grow (5 min)."""
    churns = [Churn(*kind, pipelined) for kind in STEPS.items() for pipelined in (True, False)]
    with new_cluster(chosen) as cluster:
        cluster.keyspace("create", "ap", "--mode", "ap")
        age(claims, cluster, "default", churns, AGEING_RATE, chosen.seconds or SECONDS)
        print(f"  {total(cluster.nodes, 'ap_purged'):.0f} tombstones have ended", flush=True)


class DelayingRelay(Server):
    """Forwards each connection to `target`, half a round trip late in either direction."""

    def __init__(self, address: Address, target: Address) -> None:
        super().__init__(address)
        self.target = target

    def serve_client(self, client: socket.socket) -> None:
        with client, socket.create_connection(self.target) as node:
            back = threading.Thread(target=self.carry, args=[node, client], daemon=True)
            back.start()
            self.carry(client, node)
            back.join()

    @staticmethod
    def carry(source: socket.socket, sink: socket.socket) -> None:
        line: queue.SimpleQueue[tuple[float, bytes]] = queue.SimpleQueue()

        def deliver() -> None:
            with contextlib.suppress(OSError):
                sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                for due, data in iter(line.get, (0, b"")):
                    time.sleep(max(0, due - time.monotonic()))
                    sink.sendall(data)
                sink.shutdown(socket.SHUT_RDWR)

        delivery = threading.Thread(target=deliver, daemon=True)
        delivery.start()
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                line.put((time.monotonic() + ROUND_TRIP_SECONDS / 2, data))
        line.put((0, b""))
        delivery.join()


def median_ms(client: Resp, words: list[str], count: int) -> float:
    taken = []
    for _ in range(count):
        begin = time.monotonic()
        client.call(*words)
        taken.append(time.monotonic() - begin)
        time.sleep(max(0, PACE_SECONDS - taken[-1]))
    return 1000 * statistics.median(taken)


def frames_each(cluster: Cluster, client: Resp, words: list[str], count: int) -> float:
    """The frames between nodes for one command, less those of as long a time without commands."""
    before, begin = total(cluster.nodes, "rpc_frames_sent"), time.monotonic()
    median_ms(client, words, count)
    between, seconds = total(cluster.nodes, "rpc_frames_sent"), time.monotonic() - begin
    time.sleep(seconds)
    return (between - before - (total(cluster.nodes, "rpc_frames_sent") - between)) / count


def measure_zones(claims: Claims, cluster: Cluster, count: int) -> None:
    print("  median ms in the leader's zone, and in another; frames for a command in the first")
    for mode, verb, choice, near in ZONE_ROWS:
        first = cluster.nodes[0] if mode == "ap" else cluster.leader(mode)
        second = cluster.nodes[first.index - 1]
        words = [verb, f"{mode}:key", *(["v" * 256] if verb == "SET" else [])]
        with first.resp_client() as here, second.resp_client() as there:
            for client in (here, there):
                client.call("ASTERIAS.CONSISTENCY", choice or "default")
            millis = [median_ms(client, words, count) for client in (here, there)]
            frames = frames_each(cluster, here, words, count)
        name = f"{mode} {verb} {choice}".strip()
        print(f"  {name:16}{millis[0]:7.1f}{millis[1]:7.1f}{frames:7.1f}", flush=True)
        if near:
            with claims.claim(f"{name} answers within {NEAR_MS_MOST} ms"):
                expect(max(millis[:near]) < NEAR_MS_MOST, f"it took {max(millis[:near]):.1f} ms")


@pytest.mark.soak("zones")
def test_zones(claims: Claims, chosen: argparse.Namespace) -> None:
    """Measures the four modes with a round trip of 30 ms between zones (2 min)."""
    """Each node advertises the address of its relay, which has the same port."""
    cluster = new_cluster(chosen, "--balance", "off", "--scrub-interval", "0")
    with contextlib.ExitStack() as stack:
        for node in cluster.nodes:
            host = f"127.0.1.{node.index + 1}"
            node.options = [*node.options, "--zone", f"zone{node.index + 1}", "--advertise", host]
            stack.enter_context(DelayingRelay((host, node.peer[1]), node.peer))
        stack.enter_context(cluster)
        for mode in ("cp", "sync", "async", "ap"):
            cluster.keyspace("create", mode, "--mode", mode)
            cluster.keyspaces.append(mode)
        cluster.wait_ready()
        measure_zones(claims, cluster, max(3, int((chosen.seconds or 2) / PACE_SECONDS)))
