"""If a client sends a refused pipeline again by itself, no write of it takes effect twice.

Each pipeline increments counters of its own, so a write that took effect twice leaves a 2.
"""
import collections
import contextlib
import functools
import itertools
import random
import time

import pytest
import redis
from _background import beside, counts_until
from _cluster import run
from _resp import Error, pipeline
from _tap import PATIENCE, poll

pytestmark = [pytest.mark.together, pytest.mark.long]

REPEATED = ("TRYAGAIN ", "CLUSTERDOWN ", "LOADING ", "READONLY ", "MASTERDOWN ")
RETRIES_MAX = 3
PAUSE_MIN, PAUSE_MAX = 0.008, 0.512
MAYBE_DONE = ("UNKNOWN", "LOST")
NOT_DONE = ("TRYAGAIN", "CLUSTERDOWN", "SKIPPED")


@pytest.fixture(scope="module")
def cluster(start_shared):
    # With a longer timeout, commands would wait for the next leader and never be refused.
    started = start_shared(options=["--command-timeout", "300ms"])
    yield started
    started.expect_serving()


class Repeater:
    """Behaves like go-redis 9: it writes a whole pipeline, reads all replies, and sends everything
    again if the first command was refused with a code that says that nothing was done."""

    def __init__(self, node):
        self.node = node
        self.connection = None
        self.repeats = 0
        self.skipped = 0  # pipelines that the node kept from being repeated

    def send(self, commands):
        """Returns the replies to the last attempt."""
        for retry in range(RETRIES_MAX + 1):
            if retry:
                self.repeats += 1
                time.sleep(min(PAUSE_MAX, PAUSE_MIN * 2**retry * random.uniform(1, 2)))
            connect = functools.partial(self.node.resp_client, 20)
            self.connection = self.connection or poll(
                connect, PATIENCE, "a connection", ignoring=OSError
            )
            try:
                replies = pipeline(self.connection, *commands)
            except OSError:
                self.connection = None
                return [Error("LOST the connection ended")] * len(commands)
            if not (isinstance(replies[0], Error) and str(replies[0]).startswith(REPEATED)):
                break
        self.skipped += str(replies[0]).startswith("SKIPPED ")
        return replies


@contextlib.contextmanager
def counting(name, nodes, counters=20, padding=""):
    """A Repeater at each node sends pipelines during the block. Then the counters are checked."""
    repeaters, replies = [Repeater(node) for node in nodes], {}

    def count(repeater, stop):
        for number in counts_until(stop):
            prefix = f"{name}:{repeater.node.index}:{number}"
            commands = [("GET", "a")] * (number % 2)
            for i in range(counters):
                commands.append(("INCR", f"{prefix}:{i}"))
                commands += [("SET", f"padding:{prefix}", padding)] if padding else []
            answered = zip(commands, repeater.send(commands))
            replies.update({words[1]: reply for words, reply in answered if words[0] == "INCR"})

    with beside(*(functools.partial(count, repeater) for repeater in repeaters)):
        yield repeaters
    check_counters(nodes[0], replies)


def check_counters(node, replies):
    """Each counter has the value that its last reply implies."""
    names, outcomes = list(replies), collections.Counter()
    with node.resp_client() as client:
        parts = [client.call("MGET", *names[at : at + 1000]) for at in range(0, len(names), 1000)]
    for name, value in zip(names, itertools.chain(*parts)):
        reply = replies[name]
        outcome = reply.code if isinstance(reply, Error) else "done"
        outcomes[outcome] += 1
        if outcome == "done":
            assert (reply, value) == (1, b"1"), name
        elif outcome in MAYBE_DONE:
            assert value in (None, b"1"), name
        else:
            assert outcome in NOT_DONE and value is None, (name, reply)
    assert outcomes["done"], outcomes


def transfer_leadership(cluster):
    before = cluster.leader()
    order = ["--keyspace", "default", "--node-address", "{}:{}".format(*before.http)]

    def transferred():
        run("replica", "transfer", *order, "--timeout", 10)
        return cluster.leader() is not before

    poll(transferred, PATIENCE, "another leader")


@contextlib.contextmanager
def stopped(cluster, nodes):
    for node in nodes:
        node.stop()
    try:
        yield
    finally:
        for node in nodes:
            node.carry_on()
    cluster.wait_ready()


@pytest.mark.parametrize(
    "transfers, counters, padding", [(5, 20, ""), (3, 900, 1100 * "x")], ids=["small", "1 MB"]
)
def test_no_write_counts_twice_while_leadership_moves(cluster, transfers, counters, padding):
    with counting(f"moves{counters}", cluster.nodes, counters, padding):
        for _ in range(transfers):
            transfer_leadership(cluster)


def test_no_write_counts_twice_while_leaders_die(cluster):
    with counting("killed", cluster.nodes):
        for _ in range(2):
            leader = cluster.leader()
            leader.kill()
            cluster.leader()
            cluster.revive(leader)


def test_no_write_counts_twice_while_a_stopped_leader_is_replaced(cluster):
    for i in range(2):
        leader = cluster.leader()
        with counting(f"elected{i}", cluster.followers()) as clients, stopped(cluster, [leader]):
            cluster.leader()
            poll(lambda: any(one.repeats + one.skipped for one in clients), PATIENCE, "a refusal")


def test_no_write_counts_twice_while_both_followers_are_stopped(cluster):
    with counting("alone", [cluster.leader()]) as (client,), stopped(cluster, cluster.followers()):
        poll(lambda: client.repeats, PATIENCE, "a repeated pipeline")


def test_a_pipeline_of_50000_large_writes_that_return_old_values_gets_all_replies(start_cluster):
    values = [b"%d" % i + 1000 * b"x" for i in range(50000)]
    client = redis.Redis(*start_cluster().nodes[0].resp, socket_timeout=PATIENCE)
    with client.pipeline(transaction=False) as commands:
        for value in values:
            commands.set("k", value, get=True)
        assert commands.execute() == [None, *values[:-1]]
