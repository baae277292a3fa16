"""What one application still gets while another floods the cluster."""
import argparse
import dataclasses
import functools
import threading
import time
import urllib.parse

import pytest
from _background import beside
from _cluster import Node
from _resp import encode
from _tap import expect
from _users import close, order
from soak.claims import Claims
from soak.nodes import disk_limit, new_cluster

PART_MIN = 0.15  # of the rate that the neighbour has alone
WAIT_SECONDS_MAX = 3
FILE = 4 * 2**20 * b"x"


@dataclasses.dataclass
class Load:
    """Each connection sends `depth` commands at once, whose replies have one line each."""

    words: tuple[object, ...]
    connections: int = 1
    depth: int = 1


@dataclasses.dataclass
class Tally:
    done: int = 0
    refused: int = 0
    worst: float = 0


def counting(turns: int) -> tuple[object, ...]:
    return "EVAL", f"for i = 1, {turns} do end return 1", 0


SET, SETS = Load(("SET", "k", "v")), Load(("SET", "k", "v"), connections=4, depth=256)
CASES = {  # the flood, and the load of its neighbour
    "pipelines": (Load(SET.words, connections=32, depth=1000), SETS),
    "endless scripts": (Load(("EVAL", "while true do end", 0), connections=32), SET),
    "short scripts": (Load(counting(100_000), connections=32, depth=100), SET),
    "uploads": (
        Load(("FILE.PUT", "flood/file", FILE), connections=48),
        Load(("FILE.PUT", "neighbour/file", FILE)),
    ),
}


def drive(node: Node, login: tuple[str, str], load: Load, stop: threading.Event) -> Tally:
    tally, request = Tally(), load.depth * encode(*load.words)
    with node.resp_client() as client:
        client.socket.settimeout(120)
        client.call("AUTH", *login)
        while not stop.is_set():
            begin = time.monotonic()
            client.send(request)
            if load.depth == 1:
                refused = int(isinstance(client.reply(), Exception))
            else:  # parsing each reply would make this program the bottleneck
                lines = b"\n"
                while lines.count(b"\n") <= load.depth:
                    received = client.socket.recv(2**20)
                    expect(received, "the node closed the connection")
                    lines += received
                refused = lines.count(b"\n-")
            tally.worst = max(tally.worst, time.monotonic() - begin)
            tally.refused += refused
            tally.done += 0 if stop.is_set() else load.depth - refused
    return tally


def measure(node: Node, seconds: float, *loads: tuple[tuple[str, str], Load]) -> list[Tally]:
    """Runs the loads side by side, and returns the sum of each."""
    tasks = [
        functools.partial(drive, node, login, load)
        for login, load in loads
        for _ in range(load.connections)
    ]
    with beside(*tasks) as futures:
        time.sleep(seconds)
    results, sums = iter(futures), []
    for _, load in loads:
        own = [next(results).result() for _ in range(load.connections)]
        done, refused = sum(one.done for one in own), sum(one.refused for one in own)
        sums.append(Tally(done, refused, max(one.worst for one in own)))
    return sums


def create(node: Node, name: str) -> tuple[str, str]:
    url = order(node, "app", "create", name)["variables"]["REDIS_URL"]
    return name, str(urllib.parse.urlsplit(url).password)


@pytest.mark.soak("applications-share")
def test_a_neighbour_of_a_flood(claims: Claims, chosen: argparse.Namespace) -> None:
    """An application is served while another floods with pipelines, scripts or uploads (2 min)."""
    seconds = chosen.seconds or 12
    with new_cluster(chosen, shards=1) as cluster, disk_limit(cluster):
        close(cluster)
        node = cluster.nodes[0]
        flooder, neighbour = create(node, "flood"), create(node, "neighbour")
        for name, (flood, own) in CASES.items():
            (alone,) = measure(node, seconds / 3, (neighbour, own))
            theirs, ours = measure(node, seconds, (flooder, flood), (neighbour, own))
            part = ours.done / (3 * alone.done)
            print(
                f"figure: beside {name}: {part:.0%} of {3 * alone.done / seconds:.0f}/s, "
                f"longest wait {ours.worst:.2f} s; the flood did {theirs.done / seconds:.0f}/s, "
                f"and got {theirs.refused} errors",
                flush=True,
            )
            with claims.claim(f"beside {name}, the neighbour is served"):
                expect(not ours.refused, f"{ours.refused} of its commands failed")
                expect(ours.worst <= WAIT_SECONDS_MAX, f"it waited for {ours.worst:.1f} s")
                expect(part >= PART_MIN, f"it kept {part:.0%} of its rate")
        cluster.expect_alive()
