"""A client that fills the memory of a node loses its connection, and its neighbours keep theirs."""
import contextlib

import pytest
from _cli import finished
from _tap import PATIENCE, poll
from _zookeeper import CREATED, NO_NODE, packet_of, word

# This leaves 32 MiB for buffers, and 64 MiB for watches.
OPTIONS = ["--replies-bytes-max", "32MiB"]
pytestmark = pytest.mark.cluster(nodes=1, shards=1, zookeeper=True, options=OPTIONS)
LONG = "/" + "x" * 16_000


def await_finding(node, limit):
    poll(lambda: limit.encode() in finished(node, "why").stdout, PATIENCE, limit)


def test_unfinished_requests_are_bounded(node, session):
    neighbour, packet, served = session(node), packet_of("exists", "/" * 1_000_000, False), 0
    clients = [session(node) for _ in range(50)]
    for client in clients:
        with contextlib.suppress(ConnectionError):
            client.socket.sendall(packet[:-1])
    await_finding(node, "zookeeper-buffers-bytes-max")
    assert neighbour.create("/small") == [b"/small"]
    for client in clients:
        with contextlib.suppress(ConnectionError):
            client.socket.sendall(packet[-1:])
            served += client.response("exists") == NO_NODE
    assert 25 < served < len(clients)
    assert neighbour.create("/large", bytes(1_000_000)) == [b"/large"]


def test_unread_events_are_bounded(node, session):
    def is_one_cut_off():
        writer.pipeline([("set", LONG, b"", -1)] * 50)
        return "zookeeper-buffers-bytes-max" in node.log()

    writer = session(node)
    writer.create(LONG)
    for _ in range(10):
        session(node).ask("add_watch", LONG, 0)
    poll(is_one_cut_off, PATIENCE, "a closed connection")
    poll(lambda: "watches:10" not in word(node.zookeeper, "wchs"), PATIENCE, "fewer watches")


def test_watches_are_bounded(node, session):
    def watch(start):
        return greedy.pipeline([("exists", f"{LONG}{start + i}", True) for i in range(500)])

    greedy, neighbour = session(node), session(node)
    neighbour.ask("exists", "/awaited", True)
    for start in range(0, 4000, 500):
        assert set(watch(start)) == {NO_NODE}
    with pytest.raises(ConnectionError):
        watch(4000)
    await_finding(node, "zookeeper-watch-bytes-max")
    greedy = session(node, after=greedy)
    assert set(watch(0)) == {NO_NODE}
    greedy.create("/awaited")
    assert neighbour.next_event() == (CREATED, "/awaited")
