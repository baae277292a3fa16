"""The partitions of a keyspace change while clients use it."""
import contextlib
import json
import random

import pytest
from _background import beside
from _cluster import PATIENT, run
from _resp import encode, send
from _tap import PATIENCE, poll

KEYS = 3000
# A starved machine must not pass for an error of the move.
pytestmark = pytest.mark.cluster(options=PATIENT)


def fill(node, prefix=""):
    send(node.resp, [("SET", f"{prefix}k{i}", i) for i in range(KEYS)])
    return {f"{prefix}k{i}".encode() for i in range(KEYS)}


def scanned(client, between=lambda: None):
    keys, cursor = set(), b"0"
    while True:
        cursor, found = client.call("SCAN", cursor, "COUNT", 200)
        keys.update(found)
        between()
        if cursor == b"0":
            return keys


def partitions(cluster, name="default"):
    return {k["name"]: k for k in cluster.keyspace("list")["keyspaces"]}[name]["partitions"]


class Writer:
    """Changes its own keys in every way that a move has to follow, and knows what they hold."""

    def __init__(self, node, name, seed):
        self.node, self.name, self.random = node, name, random.Random(seed)
        self.count, self.items, self.home = 0, list(range(300)), 0
        send(node.resp, [("RPUSH", self.list_key(), *self.items)])

    def list_key(self):
        return f"{self.name}list{self.home}"

    def step(self, client):
        self.count += 1
        assert client.call("INCR", f"{self.name}n") == self.count
        self.items = [*self.items[1:], self.count]
        client.call("RPUSH", self.list_key(), self.count)
        client.call("LPOP", self.list_key())
        if self.random.random() < 0.2:
            before, self.home = self.list_key(), self.random.randrange(20)
            client.call("RENAME", before, self.list_key())
        client.call("MSET", *(word for i in range(4) for word in (f"{self.name}m{i}", self.count)))

    def check(self, client):
        assert [*map(int, client.call("LRANGE", self.list_key(), 0, -1))] == self.items
        values = client.call("MGET", *(f"{self.name}m{i}" for i in range(4)))
        assert [*map(int, values)] == 4 * [self.count]

    def run(self, stop):
        with self.node.resp_client(PATIENCE) as client:
            while True:
                self.step(client)
                if stop.is_set():
                    return self.check(client)


def test_clients_notice_no_split_and_no_merge(cluster, seed):
    keys = fill(cluster.nodes[0])
    writers = [Writer(node, f"w{node.index}", seed + node.index) for node in cluster.nodes]

    def count(stop):
        with cluster.nodes[1].resp_client(PATIENCE) as client:
            while not stop.is_set():
                assert sorted(client.call("KEYS", "k*")) == sorted(keys)
                assert scanned(client) >= keys

    with beside(count, *(writer.run for writer in writers)):
        for wanted in (4, 11, 3, 1):
            cluster.divide(wanted)
            assert partitions(cluster) == wanted
    assert cluster.nodes[2].call("DBSIZE") == KEYS + 6 * len(writers)
    values = cluster.nodes[2].call("MGET", *(f"k{i}" for i in range(KEYS)))
    assert values == [b"%d" % i for i in range(KEYS)]


def test_a_new_keyspace_takes_its_keys_from_all_partitions_of_default(cluster, seed):
    keys = fill(cluster.nodes[0], "cart:") | fill(cluster.nodes[0])
    cluster.divide(3)
    writer = Writer(cluster.nodes[1], "cart:w", seed)
    with beside(writer.run):
        cluster.keyspace("create", "cart", "--move", "--partitions", 2)
    with cluster.nodes[2].resp_client(PATIENCE) as client:
        assert client.call("DBSIZE") == len(keys) + 6
        address = "{}:{}".format(*writer.node.http)
        refused = run("keyspace", "drop", "cart", "--node-address", address)
        assert f"keyspace cart holds {KEYS + 6} keys" in refused.stderr
        writer.check(client)
        cluster.keyspace("drop", "cart", "--force")
        assert client.call("DBSIZE") == KEYS
    poll(lambda: not any("cart" in name for name in cluster.groups()), PATIENCE, "its groups go")


def test_a_split_goes_on_after_its_node_is_killed(cluster):
    keys = fill(cluster.nodes[0])
    send(cluster.nodes[0].resp, [("SET", f"large{i}", 10_000 * "x") for i in range(1000)])
    mover = cluster.leader("system")
    cluster.keyspace("set", "default", "--partitions", 4, "--no-wait")
    mover.kill()
    cluster.divide(4)
    cluster.revive(mover)
    assert set(mover.call("KEYS", "k*")) == keys
    assert mover.call("DBSIZE") == KEYS + 1000


def test_a_command_on_all_keys_begins_again_if_its_first_group_has_retired(cluster):
    gateway = cluster.nodes[2]
    keys = sorted(fill(gateway))

    def replies_after(wanted, *commands):
        """The gateway stands still during the move, so it wakes with the old partitions."""
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(gateway.resp_client(PATIENCE)) for _ in commands]
            assert [client.call("DBSIZE") for client in clients] == len(clients) * [KEYS]
            gateway.stop()
            for client, command in zip(clients, commands):
                client.send(encode(*command))
            cluster.leader("system")
            cluster.divide(wanted)
            gateway.carry_on()
            return [client.reply() for client in clients]

    for wanted in (3, 2):
        size, names = replies_after(wanted, ["DBSIZE"], ["KEYS", "*"])
        assert (size, sorted(names)) == (KEYS, keys)
    assert replies_after(4, ["FLUSHALL"]) == ["OK"]
    assert send(cluster.nodes[0].resp, [("DBSIZE",), ("EXISTS", *keys)]) == [0, 0]


@pytest.mark.cluster(nodes=1, options=PATIENT)
def test_a_scan_outlives_its_partition_and_a_request_its_group(cluster, node):
    keys = fill(node)
    request = ("ASTERIAS.REQUEST", "me", 1, "INCR", "once")
    assert send(node.resp, [request]) == [1]
    layouts = iter([2, 5, 1])
    with node.resp_client(PATIENCE) as client:
        assert scanned(client, lambda: cluster.divide(next(layouts, 1))) == keys | {b"once"}
        assert send(node.resp, [request]) == [1]
        digest = client.call("SCRIPT", "LOAD", "return redis.call('incr', 'once')")
        assert client.call("EVALSHA", digest, 0) == 2
        cluster.divide(8)
        tagged = ["EVAL", "return redis.call('mset', KEYS[1], 1, KEYS[2], 2)", 2]
        assert client.call(*tagged, "{a}1", "{a}2") == "OK"
        assert client.call(*tagged, "a", "b") == "OK"
        client.call("FLUSHALL")
        assert client.call("DBSIZE") == 0


@pytest.mark.cluster(nodes=1)
@pytest.mark.parametrize("text", ["0", "1025", "many", "-1"])
def test_a_wrong_number_is_told_with_the_right_ones(cluster, text):
    address = "{}:{}".format(*cluster.nodes[0].http)
    done = run("keyspace", "set", "default", f"--partitions={text}", "--node-address", address)
    assert done.returncode != 0 and "a number from 1 to 1024" in done.stderr


def test_an_order_for_the_replicas_of_a_keyspace_reaches_all_partitions(cluster):
    cluster.divide(3)
    address = ["--node-address", "{}:{}".format(*cluster.nodes[0].http)]
    run("replica", "remove", "--keyspace", "default", "--node", 3, "--force", *address, code=0)
    groups = json.loads(run("replica", "list", "--json", *address).stdout)["groups"]
    assert [g["copies"] for g in groups if g["keyspace"] != "system"] == 4 * [2]


def test_new_partitions_stay_where_an_operator_has_moved_the_keyspace(cluster):
    cluster.keyspace("create", "placed", "--on", 1)
    address = ["--keyspace", "placed", "--node-address", "{}:{}".format(*cluster.nodes[0].http)]
    assert run("replica", "replace", "--from", 1, "--node", 3, *address).returncode == 0
    former = next(node for node in cluster.nodes if node.status()["node"] == 1)
    poll(
        lambda: "placed" not in str(former.status(PATIENCE)["groups"]),
        PATIENCE,
        "the old copy goes",
    )
    cluster.divide(2, "placed")
    groups = json.loads(run("replica", "list", "--json", *address[2:]).stdout)["groups"]
    assert [g["leader"] for g in groups if "placed" in g["keyspace"]] == [3, 3, 3]


@pytest.mark.cluster(nodes=1, options=PATIENT)
def test_an_import_builds_a_large_value_in_the_partition_of_its_key(cluster, node, tmp_path):
    address = ["--node", "{}:{}".format(*node.resp)]
    keys = ["list", "x{y", "a:{b}", "{a:b}"]
    send(node.resp, [("RPUSH", key, *(10_000 * "x" for _ in range(300))) for key in keys])
    assert run("export", tmp_path / "all.rdb", *address).returncode == 0
    send(node.resp, [("FLUSHALL",)])
    cluster.divide(16)
    crossed = node.metric("asterias_transaction_commands_total")
    assert run("import", tmp_path / "all.rdb", *address).returncode == 0
    assert node.metric("asterias_transaction_commands_total") == crossed
    assert send(node.resp, [("LLEN", key) for key in keys]) == 4 * [300]
