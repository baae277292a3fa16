"""The connections of a node are one set, on whichever shards they are."""
import contextlib
import json
import urllib.request

import pytest
from _resp import Error, encode
from _tap import poll

SHARDS = 3
pytestmark = pytest.mark.cluster(nodes=1, shards=SHARDS)


@pytest.fixture
def connect(cluster):
    """The kernel chooses the shard of a connection, so this tries until it has the wanted one."""
    with contextlib.ExitStack() as opened:

        def on_shard(shard):
            for _ in range(200):
                client = opened.enter_context(cluster.nodes[0].resp_client(30))
                client.id = client.call("CLIENT", "ID")
                if client.id % SHARDS == shard:
                    return client
                client.call("QUIT")
            raise AssertionError(f"no connection came to shard {shard}")

        yield on_shard


def ids_in(listing):
    return [int(line.split()[0].removeprefix(b"id=")) for line in listing.splitlines()]


def is_closed(client):
    try:
        client.call("PING")
    except OSError:
        return True
    return False


def test_ids_ascend_and_each_shard_lists_all(connect):
    clients = [connect(shard) for shard in (2, 1, 0, 2, 0)]
    ids = [client.id for client in clients]
    assert ids == sorted(set(ids))
    for client in clients:
        assert ids_in(client.call("CLIENT", "LIST")) == ids
        assert ids_in(client.call("CLIENT", "LIST", "ID", *ids[::-1], ids[0], 0)) == ids[::-1]
    clients[1].call("SUBSCRIBE", "news")
    assert ids_in(clients[0].call("CLIENT", "LIST", "TYPE", "pubsub")) == [ids[1]]


def test_kill_finds_a_client_on_any_shard(connect):
    admin, by_id, by_address, *others = (connect(shard) for shard in (0, 1, 2, 0, 1, 2))
    assert admin.call("CLIENT", "KILL", "ID", by_id.id) == 1
    address = by_address.call("CLIENT", "INFO").split()[1].removeprefix(b"addr=")
    assert admin.call("CLIENT", "KILL", address) == "OK"
    assert [is_closed(one) for one in (by_id, by_address, *others)] == [True] * 2 + [False] * 3
    for wrong, text in (([address], "No such client"), (["USER", "x"], "No such user")):
        with pytest.raises(Error, match=text):
            admin.call("CLIENT", "KILL", *wrong)
    assert admin.call("CLIENT", "KILL", "USER", "default", "SKIPME", "no") == 4
    assert all(is_closed(client) for client in (admin, *others))


def test_unblock_reaches_another_shard_from_a_pipeline_a_transaction_and_http(cluster, connect):
    node, admin, workers = cluster.nodes[0], connect(0), [connect(shard) for shard in (1, 2, 1)]
    for worker in workers:
        worker.send(encode("BLPOP", "jobs", 0))
    poll(lambda: node.metric("asterias_resp_blocked_clients") == 3, 20, "all wait")
    first, second, third = (("CLIENT", "UNBLOCK", worker.id) for worker in workers)
    count, wrong = ("INCR", "n"), ("CLIENT", "UNBLOCK", "x")
    commands = [count, first, first, ("MULTI",), second, count, wrong, second, ("EXEC",), count]
    admin.send(b"".join(encode(*command) for command in commands))
    *replies, done, last = (admin.reply() for _ in commands)
    assert (replies[:3], done[:2], done[2].code, done[3], last) == ([1, 1, 0], [1, 2], "ERR", 0, 3)
    request = urllib.request.Request(
        "http://%s:%d/v1/command" % node.http,
        json.dumps([str(word) for word in third]).encode(),
        {"Content-Type": "application/json"},
    )
    with urllib.request.urlopen(request, timeout=30) as answer:
        assert json.load(answer)["result"] == 1
    assert [worker.reply() for worker in workers] == [None] * 3


@pytest.mark.parametrize("shard", [0, 1])
def test_invalidations_are_redirected_to_any_shard(connect, shard):
    reader, writer, target = connect(0), connect(2), connect(shard)
    target.call("SUBSCRIBE", "__redis__:invalidate")
    track = ("CLIENT", "TRACKING", "ON", "REDIRECT")
    keys = [b"k%d" % number for number in range(200)]
    absent = target.id + 1000 * SHARDS
    reader.send(encode(*track, absent) + encode(*track, target.id) + encode("MGET", *keys))
    assert "does not exist" in str(reader.reply())
    assert [reader.reply(), reader.reply()] == ["OK", [None] * len(keys)]
    writer.send(b"".join(encode("SET", key, 1) for key in keys))
    assert [target.reply()[2] for _ in keys] == [[key] for key in keys]

    assert reader.call("CLIENT", "KILL", "ID", target.id) == 1
    reader.call("GET", "k0")
    reader.call("SET", "k0", 2)
    poll(lambda: b"broken_redirect" in reader.call("CLIENT", "TRACKINGINFO")[1], 20, "it is told")
