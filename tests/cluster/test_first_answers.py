"""The first client of a restarted node gets the answer that the cluster would give."""
import concurrent.futures
import contextlib
import socket
import struct
import time
from collections.abc import Callable

import dns.message
import pytest
from _backend import Site
from _cluster import HOST, Cluster, free_ports
from _locks import surely
from _resp import encode
from _tap import PATIENCE


def first_answer(address: tuple[str, int], question: bytes) -> bytes:
    """Connects as soon as the port is open, and returns the first bytes that it sends."""
    end = time.monotonic() + PATIENCE
    while time.monotonic() < end:
        with contextlib.suppress(ConnectionRefusedError):
            with socket.create_connection(address, PATIENCE) as client:
                if client.getsockname() == address:  # the system has connected it to itself
                    continue
                client.sendall(question)
                return client.recv(4096)
    pytest.fail(f"{address} stays closed")


def test_every_port_knows_what_changed_while_its_node_was_down(
    start_cluster: Callable[[Cluster], Cluster],
) -> None:
    cluster = Cluster()
    running, node, (port,) = cluster.nodes[0], cluster.nodes[2], free_ports(1)
    cluster.set_distances(lambda *_: 0)
    start_cluster(cluster)
    node.kill()
    node.open_doors("dns", "proxy", "sql")
    site = Site(running, "web")
    backend = site.add()
    site.route()
    site.route("-tcp", port=port)
    # The clients are then much nearer to the node than its peers are.
    cluster.set_distances(lambda *ends: 60 if node in ends else 0)
    request = b"GET / HTTP/1.1\r\nHost: web\r\n\r\n"
    query = dns.message.make_query("web.service.asterias", "A").to_wire()
    startup = b"\0\3\0\0user\0ann\0\0"
    try:
        # The first start has no copy of the names, and the second has an old copy.
        for password in ("first", "second"):
            surely(running, "ACL", "SETUSER", "ann", "on", "resetpass", f">{password}")
            questions = {
                (HOST, port): request,
                node.proxy: request,
                node.dns: struct.pack(">H", len(query)) + query,
                node.sql: struct.pack(">I", 4 + len(startup)) + startup,
                node.resp: encode("AUTH", "ann", password),
            }
            with concurrent.futures.ThreadPoolExecutor(len(questions)) as pool:
                answers = pool.map(first_answer, questions, questions.values())
                node.start()
                tunnel, proxy, names, sql, login = answers
            assert tunnel.startswith(b"HTTP/1.1 200") and proxy.startswith(b"HTTP/1.1 200")
            assert socket.inet_aton(HOST) in names
            assert b"does not exist" in sql
            assert login == b"+OK\r\n"
            node.kill()
    finally:
        backend.kill()
