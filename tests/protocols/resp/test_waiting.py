"""Blocking commands are woken by the leader, on whichever node they wait."""
import contextlib

import pytest
from _cluster import run
from _resp import Error, encode
from _tap import SHORT_PATIENCE, poll


def block(stack, node, *command):
    """A connection whose command waits."""
    before = node.metric("asterias_resp_blocked_clients")
    client = stack.enter_context(node.resp_client())
    client.send(encode(*command))
    poll(lambda: node.metric("asterias_resp_blocked_clients") > before, SHORT_PATIENCE, "it waits")
    return client


@pytest.fixture
def stack():
    with contextlib.ExitStack() as opened:
        yield opened


def test_workers_share_a_subscription_and_are_served_longest_first(cluster, stack):
    node, leader = cluster.followers()[0], cluster.leader()
    workers = [block(stack, node, "BLPOP", "jobs", 0) for _ in range(20)]
    assert node.metric("asterias_feed_subscriptions") == 1
    with leader.resp_client() as client:
        for i, worker in enumerate(workers[:5]):
            client.call("RPUSH", "jobs", i)
            assert worker.reply() == [b"jobs", str(i).encode()]
        client.call("RPUSH", "jobs", *range(15))
    assert sorted(int(worker.reply()[1]) for worker in workers[5:]) == list(range(15))
    assert node.metric("asterias_feed_events_total") > 0
    poll(
        lambda: node.metric("asterias_feed_subscriptions") == 0,
        SHORT_PATIENCE,
        "it has unsubscribed",
    )


@pytest.mark.cluster(shards=2)
def test_workers_go_on_waiting_over_a_new_leader_and_a_move_of_their_key(cluster, stack):
    node = cluster.followers()[0]
    first = block(stack, node, "BZPOPMIN", "cart:due", 0)
    second = block(stack, node, "BLMOVE", "cart:jobs", "cart:taken", "LEFT", "LEFT", 0)
    killed = cluster.leader()
    killed.kill()
    with cluster.leader().resp_client() as client:
        client.call("ZADD", "cart:due", 1, "a")
        assert first.reply() == [b"cart:due", b"a", b"1"]
        cluster.revive(killed)
        run("keyspace", "create", "cart", "--node", "%s:%d" % node.http, code=0)
        client.call("RPUSH", "cart:jobs", "b")
        assert second.reply() == b"b"


@pytest.mark.cluster(nodes=1)
def test_a_wait_ends_by_its_time_by_unblock_and_with_its_client(node, stack):
    admin = stack.enter_context(node.resp_client())
    assert admin.call("BLPOP", "jobs", 0.01) is None
    gone, unblocked, last = (block(stack, node, "BLPOP", "other", "jobs", 0) for _ in range(3))
    ids = [line.split()[0][3:] for line in admin.call("CLIENT", "LIST").decode().splitlines()
           if "flags=b" in line]
    assert admin.call("CLIENT", "UNBLOCK", ids[1], "ERROR") == 1
    reply = unblocked.reply()
    assert isinstance(reply, Error) and reply.code == "UNBLOCKED"
    gone.close()
    poll(lambda: node.metric("asterias_resp_blocked_clients") == 1, SHORT_PATIENCE, "one is left")
    admin.call("SET", "other", "a key of another type hides no later one")
    admin.call("RPUSH", "jobs", "a")
    assert last.reply() == [b"jobs", b"a"]


def test_an_entry_reaches_every_reader_and_one_consumer_of_each_group(cluster, stack):
    node = cluster.followers()[0]
    client = stack.enter_context(cluster.leader().resp_client())
    for group in "gh":
        client.call("XGROUP", "CREATE", "s", group, "$", "MKSTREAM")
    late = block(stack, node, "XREAD", "BLOCK", 0, "STREAMS", "s", "5-0")
    readers = [block(stack, node, "XREAD", "BLOCK", 0, "STREAMS", "s", "$") for _ in range(3)]
    first, second, other = (
        block(stack, node, "XREADGROUP", "GROUP", group, "c", "BLOCK", 0, "STREAMS", "s", ">")
        for group in "ggh"
    )
    client.call("XADD", "s", "1-0", "f", "v")
    for reader in (*readers, first, other):
        assert reader.reply() == [[b"s", [[b"1-0", [b"f", b"v"]]]]]
    client.call("XGROUP", "DESTROY", "s", "g")
    assert second.reply().code == "NOGROUP"
    client.call("XADD", "s", "6-0", "f", "v")
    assert late.reply()[0][1][0][0] == b"6-0"
