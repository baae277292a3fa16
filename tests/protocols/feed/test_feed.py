"""The feed of changes over HTTP and the Redis port: its events, its cursors, and its ends."""
import json
import signal
import socket
import subprocess
import threading

import pytest
from _background import Child
from _cluster import ASTERIAS, run
from _feed import keep_history, page, read
from _resp import Error, encode
from _tap import PATIENCE, SHORT_PATIENCE, poll


def brief(events):
    return [(e["event"], e["cause"], e.get("key"), e.get("value")) for e in events]


class Stream:
    """Server-sent events, over HTTP/1.0 so that they come without chunks."""

    def __init__(self, node, query, headers="", buffer=None):
        self.socket = socket.socket()
        if buffer:
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, buffer)
        self.socket.settimeout(SHORT_PATIENCE)
        self.socket.connect(node.http)
        head = f"GET /v1/feed?{query} HTTP/1.0\r\nAccept: text/event-stream\r\n{headers}\r\n"
        self.socket.sendall(head.encode())
        self.lines = self.socket.makefile("rb")
        self.status = int(self.lines.readline().split()[1])
        while self.lines.readline().strip():
            pass

    def next(self):
        fields = {}
        while "data" not in fields:
            while line := self.lines.readline().decode().rstrip("\n"):
                name, _, fields[name] = line.partition(": ")
            assert fields, "the stream has ended"
        return fields["event"], fields.get("id"), json.loads(fields["data"])


def test_events_say_what_became_of_a_key_and_why(cluster):
    writer, reader = cluster.leader(), cluster.followers()[0]
    cursor = page(reader, prefix="a:").ok()["cursor"]
    with writer.resp_client() as client:
        for command in (
            ("SET", "a:1", "one", "EX", 1000), ("SET", "b", "other"), ("APPEND", "a:1", b"\xff"),
            ("SET", "a:long", "x" * 5000), ("RPUSH", "a:list", 1), ("LPOP", "a:list"),
            ("RENAME", "a:1", "a:2"), ("SADD", "a:set", 1), ("SADD", "a:set", 1),
            ("SELECT", 1), ("SET", "a:1", "another database"), ("FLUSHDB",), ("SELECT", 0),
            ("MULTI",), ("INCR", "a:n"), ("INCR", "a:n"), ("DEL", "a:2"), ("EXEC",),
            ("FLUSHALL",), ("SET", "a:brief", "v", "PX", 1),
        ):
            client.call(*command)
    events, _ = read(reader, cursor, 13, prefix="a:")
    binary = {"base64": "b25l/w=="}
    assert brief(events) == [
        ("put", "set", "a:1", "one"), ("put", "append", "a:1", binary),
        ("put", "set", "a:long", None), ("put", "rpush", "a:list", None),
        ("delete", "del", "a:list", None), ("delete", "rename_from", "a:1", None),
        ("put", "rename_to", "a:2", binary), ("put", "sadd", "a:set", None),
        ("put", "incrby", "a:n", "2"), ("delete", "del", "a:2", None),
        ("flush", "flush", None, None), ("put", "set", "a:brief", "v"),
        ("delete", "expired", "a:brief", None),
    ]
    assert events[0]["expires_at_ms"] > 0 and events[3]["type"] == "list"
    revisions = [int(event["revision"]) for event in events]
    assert revisions == sorted(revisions) and len(set(revisions)) == 11
    assert revisions[8] == revisions[9], "a transaction has one revision"


@pytest.mark.cluster(keyspaces=["cart"], shards=2)
def test_a_cursor_continues_on_any_node_after_all_nodes_were_killed(cluster):
    keep_history(cluster, "--history", "on")
    keep_history(cluster, "--history", "1 hour", keyspace="cart")
    cursor = page(cluster.nodes[0], prefix="").ok()["cursor"]
    with cluster.nodes[1].resp_client() as client:
        for i in range(150):
            client.call("SET", "cart:1", i)
            client.call("SET", "other", i)
    first, cursor = read(cluster.nodes[2], cursor, 101, prefix="")
    cluster.restart(*cluster.nodes)
    rest, cursor = read(cluster.nodes[0], cursor, 199, prefix="")
    for keyspace in ("cart", "default"):
        values = [e["value"] for e in first + rest if e["keyspace"] == keyspace]
        assert values == [str(i) for i in range(150)]
    assert page(cluster.nodes[1], prefix="", cursor=cursor).ok()["events"] == []


def test_a_stream_misses_nothing_when_the_leader_is_killed(cluster):
    keep_history(cluster, "--history", "on")
    leader, follower = cluster.leader(), cluster.followers()[0]
    stream = Stream(follower, "key=n")
    assert stream.next()[::2] == ("ready", {"history": True})

    def count():
        with follower.resp_client() as client:
            for i in range(1, 301):
                if i == 150:
                    leader.kill()
                increment = ("ASTERIAS.REQUEST", "counter", i, "INCR", "n")
                poll(
                    lambda: client.call(*increment),
                    PATIENCE,
                    "the increment is done",
                    ignoring=Error,
                )

    writer = threading.Thread(target=count)
    writer.start()
    events = [stream.next() for _ in range(300)]
    writer.join()
    assert [data["value"] for _, _, data in events] == [str(i) for i in range(1, 301)]
    again = Stream(cluster.leader(), "key=n", f"Last-Event-ID: {events[296][1]}\r\n")
    assert [again.next()[2].get("value") for _ in range(4)] == [None, "298", "299", "300"]


@pytest.mark.cluster(nodes=1)
def test_a_gap_is_reported_and_never_passed_over(cluster, node):
    with node.resp_client() as client:
        cursor = page(node, key="k").ok()["cursor"]
        client.call("SET", "k", 1)
        assert len(page(node, key="k", cursor=cursor).ok()["events"]) == 1, "the node has kept it"
        page(node, prefix="k", cursor=cursor).refused(410, "keeps no history")

        keep_history(cluster, "--history-bytes", "1MiB")
        cursor = page(node, prefix="k").ok()["cursor"]
        for _ in range(8):
            client.call("MSET", *[word for i in range(50) for word in (i, "v" * 4000)])
        page(node, key="0", cursor=cursor).refused(410, "no longer has")
        assert Stream(node, f"key=1&cursor={cursor}").status == 410

        cursor = page(node, prefix="k").ok()["cursor"]
        for order in ("create", "drop"):
            assert run("keyspace", order, "brief", "--node", "%s:%d" % node.http).returncode == 0
        page(node, prefix="brief:", cursor=cursor).refused(410, "created or dropped")

        stream = Stream(node, "prefix=cart:")
        stream.next()
        assert run("keyspace", "create", "cart", "--node", "%s:%d" % node.http).returncode == 0
        name, _, data = stream.next()
        assert (name, data["code"]) == ("error", "COMPACTED") and stream.lines.read() == b""


@pytest.mark.cluster(nodes=1)
def test_eviction_is_a_cause_and_the_history_does_not_count_against_the_limit(cluster, node):
    keep_history(cluster, "--history", "on", "--bytes-max", "1MiB", "--evict")
    cursor = page(node, prefix="").ok()["cursor"]
    with node.resp_client() as client:
        for _ in range(8):
            client.call("MSET", *[word for i in range(50) for word in (i, "v" * 4000)])
        events, cursor = read(node, cursor, 400, prefix="")
        assert {event["cause"] for event in events} == {"set"}
        for i in range(30):
            client.call("SET", f"large{i}", "v" * 50_000)
    events, _ = read(node, cursor, 31, prefix="")
    assert ("delete", "evicted") in {event[:2] for event in brief(events)}


@pytest.mark.cluster(nodes=1)
def test_a_wrong_request_names_what_is_wrong(node):
    cursor = page(node, key="k")["cursor"]
    page(node).refused(400, "one of key, prefix and keyspace")
    page(node, key="k", prefix="k").refused(400, "one of key, prefix and keyspace")
    page(node, keyspace="absent").refused(400, "no such keyspace")
    page(node, key="k", cursor=cursor[:-1]).refused(400, "no cursor")
    page(node, key="k", wait="5s").refused(400, "whole seconds")
    page(node, key="k", limit=0).refused(400, "feed-page-events-max")
    page(node, key="k", since=cursor).refused(400, "unknown parameter 'since'")
    for words in (["--history", "10"], ["--history", "5ms"], ["--history-bytes", "1KiB"]):
        done = run("keyspace", "set", "default", *words, "--node", "%s:%d" % node.http)
        assert done.returncode != 0 and "takes" in done.stderr, done.stderr
    with node.resp_client() as client:
        assert client.call("ASTERIAS.FEED", "key", "k", "CURSOR", cursor, "BLOCK", 1)[5] == []
        client.call("MULTI")
        with pytest.raises(Error, match="inside MULTI"):
            client.call("ASTERIAS.FEED", "KEY", "k")


@pytest.mark.cluster(nodes=1)
def test_a_stream_that_is_not_read_is_told_and_cut_off(node):
    stream = Stream(node, "prefix=", buffer=4096)
    stream.next()
    with node.resp_client() as client:
        for _ in range(40):
            client.call("MSET", *[word for i in range(200) for word in (i, "v" * 4000)])
    seen = 0
    while (event := stream.next())[0] == "change":
        assert event[2]["key"] == str(seen % 200), "no event is passed over"
        seen += 1
    assert event[2]["code"] in ("SLOW", "COMPACTED") and seen < 8000
    assert stream.lines.read() == b""


def test_a_backup_keeps_the_setting_of_the_history(start_cluster, tmp_path):
    old, new = start_cluster(nodes=1), start_cluster(nodes=1)
    keep_history(old, "--history", "2h", "--history-bytes", "3MiB")
    at_old, at_new = (("--node", "%s:%d" % one.nodes[0].http) for one in (old, new))
    for command in (("backup", tmp_path, *at_old), ("restore", tmp_path, *at_new)):
        run(*command, code=0)
    assert "for 2h, and 3MiB" in run("keyspace", "list", *at_new).stdout
    foreign = page(old.nodes[0], key="k")["cursor"]
    page(new.nodes[0], key="k", cursor=foreign).refused(400, "of this cluster")


@pytest.mark.cluster(nodes=1)
def test_abandoned_readers_share_one_subscription(node):
    with node.resp_client() as client:
        client.send(200 * encode("ASTERIAS.FEED", "PREFIX", ""))
        assert all(client.reply()[5] == [] for _ in range(200))
    assert node.metric("asterias_feed_subscriptions") == 1


@pytest.mark.cluster(nodes=1, keyspaces=["cart"])
def test_kv_watch_takes_a_flush_for_that_of_one_keyspace(cluster):
    command = [ASTERIAS, "kv", "watch", "c", "--prefix", "--node", cluster.endpoints()]
    with cluster.nodes[0].resp_client() as client:
        client.call("SET", "cart:0", 1)
        with Child(command, stdout=subprocess.PIPE, text=True) as watch:
            assert watch.stdout.readline() == "is cart:0\t1\n"
            watch.send_signal(signal.SIGSTOP)
            for i in range(5):
                client.call("SET", "cart:0", i + 2)
            client.call("FLUSHALL")
            client.call("SET", "colour", "red")
            client.call("SET", "cart:end", 1)
            watch.send_signal(signal.SIGCONT)
            seen = set()
            while not seen >= {"put cart:end\t1\n", "put colour\tred\n"}:
                seen.add(watch.stdout.readline())
    assert "del cart:0\n" in seen and "del colour\n" not in seen
