"""Writes one object to three nodes in one PUT, and reads it in one GET. During each, a node other
than the client's is killed.

It fails if the content differs, or if the anonymous memory of a node grows by more than 256 MiB
over what the node had after a small object. The nodes have a cache of 64 MiB, since the default one
may grow to a quarter of the machine's memory. The rates are printed, and not judged.
"""
import hashlib
import http.client
import os
import re
import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
from _cluster import Cluster, Node
from _s3 import MIB, client, endpoint, make_bucket
from _tap import poll

EXTRA_MIB_MAX = 256
BLOCK = os.urandom(MIB)


def memory_mib(node: Node) -> int:
    """0 for a node that does not run."""
    process, found = node.process, None
    with suppress(OSError):
        if process:
            found = re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())
    return int(found[1]) // 1024 if found else 0


def applied(node: Node) -> dict[int, int]:
    return {group["group"]: group["applied"] for group in (node.status() or {}).get("groups", [])}


def catch_up(node: Node, other: Node) -> None:
    """Until then, the loss of a further node would leave groups without a majority."""
    wanted = applied(other)

    def has_all() -> bool:
        reached = applied(node)
        return all(reached.get(group, -1) >= index for group, index in wanted.items())

    poll(has_all, 600, f"{node} catching up")


def watch(nodes: list[Node], peaks: list[int]) -> None:
    while True:
        peaks[:] = [max(peak, memory_mib(node)) for peak, node in zip(peaks, nodes)]
        time.sleep(0.02)


def blocks(count: int, victim: Node) -> Iterator[bytes]:
    """All differ. The victim dies after a third of them."""
    for number in range(count):
        if number == count // 3:
            victim.kill()
        yield number.to_bytes(8, "big") + BLOCK[8:]


def connect(node: Node) -> http.client.HTTPConnection:
    return http.client.HTTPConnection(endpoint(node).removeprefix("http://"), timeout=300)


def put(gateway: Node, victim: Node, count: int) -> None:
    link, length = connect(gateway), {"Content-Length": str(count * MIB)}
    link.request("PUT", "/large/object", blocks(count, victim), length)
    response = link.getresponse()
    assert response.status == 200, response.read()


def get(gateway: Node, victim: Node, count: int) -> None:
    link, md5 = connect(gateway), hashlib.md5()
    link.request("GET", "/large/object")
    response = link.getresponse()
    assert response.status == 200, response.read()
    for number, block in enumerate(blocks(count, victim)):
        found = response.read(MIB)
        assert len(found) == MIB, f"the download was cut in MiB {number}"
        assert found == block, f"MiB {number} differs"
        md5.update(block)
    assert (response.read(), response.headers["ETag"]) == (b"", f'"{md5.hexdigest()}"')


@pytest.mark.soak("large_object")
@pytest.mark.cluster(s3=True, options=["--cache", "64MiB"])
def test_large_object(cluster: Cluster, mib: int = 2048) -> None:
    """An object of 2 GiB goes in and out over S3 in bounded memory, while nodes are killed."""
    s3 = client(cluster.nodes[0])
    s3.put_object(Bucket=make_bucket(s3, "large"), Key="small", Body=8 * BLOCK)
    before = [memory_mib(node) for node in cluster.nodes]
    peaks = list(before)
    threading.Thread(target=watch, args=(cluster.nodes, peaks), daemon=True).start()
    leader = cluster.leader("@files")
    gateway, third = [node for node in cluster.nodes if node is not leader]
    for transfer, victim in ((put, leader), (get, third)):
        begin = time.monotonic()
        transfer(gateway, victim, mib)
        rate = mib / (time.monotonic() - begin)
        extra = [peak - start for peak, start in zip(peaks, before)]
        print(f"{transfer.__name__}: {rate:.0f} MiB/s; extra MiB of each node: {extra}")
        if transfer is put:
            leader.start()
            catch_up(leader, gateway)
    assert max(extra) <= EXTRA_MIB_MAX, f"a node has grown by {max(extra)} MiB"
