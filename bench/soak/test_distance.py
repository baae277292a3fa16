"""Uploads to a cluster whose nodes are far apart."""
import argparse
import concurrent.futures
import contextlib
import os
import time

import pytest
from _cluster import Node
from _locks import surely
from _relay import LongLink
from _s3 import send
from soak.claims import Claims
from soak.nodes import new_cluster


def upload_rate(node: Node, size: int, clients: int, seconds: float) -> float:
    content, began = os.urandom(size), time.monotonic()

    def upload(client: int) -> int:
        count = 0
        while time.monotonic() < began + seconds:
            assert send(node, "PUT", f"/media/{began}-{client}-{count}", content)[0] == 200
            count += 1
        return count

    with concurrent.futures.ThreadPoolExecutor(clients) as pool:
        return sum(pool.map(upload, range(clients))) / (time.monotonic() - began)


@pytest.mark.soak("files-distance")
def test_files_distance(
    claims: Claims,
    chosen: argparse.Namespace,
    round_trip_ms: int = 30,
    size: int = 100_000,
    clients: int = 64,
) -> None:
    """With a round trip of 30 ms between the nodes, uploads keep 0.8 of their rate (1 min)."""
    host = "127.0.1.1"
    cluster = new_cluster(chosen, "--balance", "off", "--advertise", host, s3=True)
    with contextlib.ExitStack() as stack:
        links = [
            stack.enter_context(LongLink(one.peer, 0, host, one.peer[1])) for one in cluster.nodes
        ]
        node = stack.enter_context(cluster).nodes[0]
        surely(node, "FILE.CREATE", "media")
        surely(node, "FILE.PUT", "media/first", bytes(8 * 2**20))  # makes all groups
        rates = {0: 0.0, round_trip_ms: 0.0}
        for delay_ms in 0, round_trip_ms, round_trip_ms, 0:
            for link in links:
                link.seconds = delay_ms / 2000
            rates[delay_ms] += upload_rate(node, size, clients, chosen.seconds or 10) / 2
    near, far = rates.values()
    with claims.claim(f"{far:.0f} uploads a second with the delay, and {near:.0f} without it"):
        assert far >= 0.8 * near
