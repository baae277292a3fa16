"""The connections of a node are one set, on whichever shards they are."""
import contextlib
import http.client
import json
import os
import urllib.parse
import urllib.request

import pytest
from _cluster import Node, free_ports, run
from _http import Http
from _resp import Error, encode
from _tap import PATIENCE, SHORT_PATIENCE, poll

SHARDS = 3
pytestmark = pytest.mark.cluster(nodes=1, shards=SHARDS)


@pytest.fixture
def connect(cluster):
    """The kernel chooses the shard of a connection, so this tries until it has the wanted one."""
    with contextlib.ExitStack() as opened:

        def on_shard(shard):
            for _ in range(200):
                client = opened.enter_context(cluster.nodes[0].resp_client())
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
    poll(lambda: node.metric("asterias_resp_blocked_clients") == 3, SHORT_PATIENCE, "all wait")
    first, second, third = (("CLIENT", "UNBLOCK", worker.id) for worker in workers)
    count, wrong = ("INCR", "n"), ("CLIENT", "UNBLOCK", "x")
    commands = [count, first, first, ("MULTI",), second, count, wrong, second, ("EXEC",), count]
    admin.send(b"".join(encode(*command) for command in commands))
    *replies, done, last = (admin.reply() for _ in commands)
    assert (replies[:3], done[:2], done[2].code, done[3], last) == ([1, 1, 0], [1, 2], "ERR", 0, 3)
    assert Http(node, content_type="application/json").call(*map(str, third)) == 1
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
    poll(
        lambda: b"broken_redirect" in reader.call("CLIENT", "TRACKINGINFO")[1],
        SHORT_PATIENCE,
        "it is told",
    )


def info(client, name):
    return int(client.call("INFO", "clients", "stats").split(f"{name}:".encode())[1].split()[0])


def wait_in_turn(node, workers, *command):
    for count, worker in enumerate(workers, 1):
        worker.send(encode(*command))
        poll(
            lambda n=count: node.metric("asterias_resp_blocked_clients") == n,
            SHORT_PATIENCE,
            "it waits",
        )


def test_waiters_of_all_shards_are_served_in_the_order_in_which_they_came(cluster, connect):
    node, pusher = cluster.nodes[0], connect(0)
    workers = [connect(shard) for shard in (2, 0, 1, 1, 2, 0, 2, 1, 0, 0, 1, 2, 1, 0)]
    wait_in_turn(node, workers, "BLPOP", "jobs", 0)
    assert pusher.call("CLIENT", "KILL", "ID", workers.pop(0).id) == 1
    for elements in (1, 1, 2, 7, 1):
        jobs = [b"%d" % number for number in range(elements)]
        pusher.call("RPUSH", "jobs", *jobs)
        assert sorted(workers.pop(0).reply()[1] for _ in jobs) == jobs
    assert pusher.call("CLIENT", "UNBLOCK", workers[0].id) == 1


def test_an_element_reaches_the_next_shard_if_the_first_waiter_leaves_meanwhile(cluster, connect):
    node, admin, first, second = cluster.nodes[0], connect(0), connect(1), connect(2)
    for number in range(20):
        wait_in_turn(node, [first, second], "BZPOPMIN", "due", 0)
        commands = [("ZADD", "due", number, "job"), ("CLIENT", "UNBLOCK", first.id)]
        admin.send(b"".join(encode(*command) for command in commands[:: 1 if number % 2 else -1]))
        admin.reply(), admin.reply()
        if first.reply() is not None:
            admin.call("ZADD", "due", number, "job")
        assert second.reply() == [b"due", b"job", b"%d" % number]


def test_figures_of_clients_are_those_of_the_node(connect):
    clients = [connect(shard) for shard in range(SHARDS)]
    for number, client in enumerate(clients[1:]):
        client.call("CLIENT", "TRACKING", "ON")
        client.call("MGET", f"a{number}", f"b{number}")
    names = ("tracking_clients", "tracking_total_keys", "tracking_total_items")
    for client in clients:
        assert [info(client, name) for name in names] == [2, 4, 4]
    poll(
        lambda: clients[0].call("MEMORY", "STATS")[:2] == [b"clients.count", 3],
        SHORT_PATIENCE,
        "the count",
    )
    assert b"not near" in clients[1].call("MEMORY", "DOCTOR")
    clients[2].call("CLIENT", "TRACKING", "OFF")
    assert [info(clients[0], name) for name in names] == [1, 2, 2]


@pytest.mark.cluster(nodes=1, shards=SHARDS, options=["--maxclients", "5"])
def test_maxclients_holds_for_the_node(node):
    poll(lambda: node.metric("asterias_resp_connections") == 0, SHORT_PATIENCE, "no client")
    with contextlib.ExitStack() as opened:
        for _ in range(5):
            assert info(opened.enter_context(node.resp_client()), "maxclients") == 5
        for _ in range(12):
            with node.resp_client() as beyond:
                assert "max number of clients" in str(beyond.reply())


@pytest.fixture
def http_on(cluster):
    """As `connect`. The newest client in CLIENT LIST is the request itself."""
    with contextlib.ExitStack() as opened:

        def on_shard(shard):
            for _ in range(200):
                connection = http.client.HTTPConnection(
                    *cluster.nodes[0].http, timeout=SHORT_PATIENCE
                )
                opened.callback(connection.close)
                connection.request("POST", "/v1/command", '["CLIENT", "LIST"]')
                listing = json.load(connection.getresponse())["result"].encode()
                if max(ids_in(listing)) % SHARDS == shard:
                    return connection
            raise AssertionError(f"no connection came to shard {shard}")

        yield on_shard


def get(connection, path, **headers):
    connection.request("GET", path, headers=headers)
    answer = connection.getresponse()
    assert answer.status == 200, answer.read()
    return answer


def next_event(stream, name):
    while (line := stream.readline()) != f"event: {name}\n".encode():
        assert line and line != b"event: error\n", stream.readline()
    return json.loads(stream.readline().removeprefix(b"data: "))


def test_each_shard_serves_the_routes_of_operators_and_the_node_stops_in_order(cluster, http_on):
    streams = []
    for shard in range(SHARDS):
        connection = http_on(shard)
        assert len(json.load(get(connection, "/status"))["shards"]) == SHARDS
        assert b"asterias_resp_connections" in get(connection, "/metrics").read()
        assert b"<html" in get(connection, "/").read()
        path = f"/v1/config?op=set&name=slowlog-max-len&value={shard + 1}"
        connection.request("POST", path, headers={"Asterias-Command": "1"})
        answer = connection.getresponse()
        assert answer.status == 200, answer.read()
        answer.read()
        streams.append(get(connection, "/v1/events"))
        assert "timeline" in next_event(streams[-1], "history")
    assert all(next_event(stream, "sample") for stream in streams)
    assert cluster.nodes[0].terminate(PATIENCE) == 0


def test_a_feed_without_history_goes_on_at_any_shard(connect, http_on):
    writer, streams = connect(0), []
    for shard in range(SHARDS):
        streams.append(get(http_on(shard), "/v1/feed?prefix=order:", accept="text/event-stream"))
        assert next_event(streams[-1], "ready") == {"history": False}
    cursor = writer.call("ASTERIAS.FEED", "PREFIX", "order:1")[1]
    keys = [f"order:1{shard}" for shard in range(SHARDS)]
    for shard, key in enumerate(keys):
        writer.call("SET", key, 1)
        query = urllib.parse.urlencode({"prefix": "order:1", "cursor": cursor, "wait": 30})
        page = json.load(get(http_on(shard), f"/v1/feed?{query}"))
        assert [event["key"] for event in page["events"]] == [key]
        cursor = page["cursor"]
        words = ("ASTERIAS.FEED", "PREFIX", "order:1", "CURSOR", cursor, "BLOCK", 1)
        assert connect(shard).call(*words)[5] == []
    for number in range(200):  # more than a stream leaves unsent
        keys.append(f"order:2{number}")
        writer.call("SET", keys[-1], 1000 * "x")
    for stream in streams:
        assert [next_event(stream, "change")["key"] for _ in keys] == keys


def test_a_new_directory_has_a_shard_for_each_core_and_keeps_its_number(tmp_path):
    def default_on(cores, *words):
        done = run(*words, "--json", preexec_fn=lambda: os.sched_setaffinity(0, cores), code=0)
        return json.loads(done.stdout)

    cores = sorted(os.sched_getaffinity(0))
    assert default_on(cores[:1], "init", "--data", tmp_path / "one")["shards"] == 1
    joining = default_on(cores, "config", "--data", tmp_path / "new")["settings"]["shards"]
    made = default_on(cores, "init", "--data", tmp_path / "all")["shards"]
    assert 1 <= made <= len(cores) and joining == {"value": str(made), "from": "default"}

    assert run("init", "--data", tmp_path / "three", "--shards", 3).returncode == 0
    node = Node(0, str(tmp_path / "three"), free_ports(3), [])
    with node:
        assert len(poll(node.status, PATIENCE, "the start")["shards"]) == 3
