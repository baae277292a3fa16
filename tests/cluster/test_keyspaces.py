"""Keyspaces that are made and dropped while clients write, with the program as it is run: words,
exit codes, and no key lost on the way, also when nodes are killed meanwhile."""
import json
import random
import time

from _background import beside, counts_until
from _cli import DONE, REFUSED, USAGE
from _cluster import HOST, run
from _resp import Error, Resp
from _tap import PATIENCE, poll


def keyspace(node, *words, code=None):
    door = f"{HOST}:{node.http[1]}"
    return run("keyspace", *words, "--node-address", door, timeout=PATIENCE, code=code)


def listed(node):
    told = keyspace(node, "list", "--json", code=DONE)
    return {k["name"]: k for k in json.loads(told.stdout)["keyspaces"]}


def changed(node, op, name, number):
    done = run("replica", op, "--keyspace", name, "--node", str(number), "--node-address",
               f"{HOST}:{node.http[1]}", timeout=PATIENCE)
    assert done.returncode == DONE, done.stderr


class Scanner:
    """Asks for all keys, over and over, each time at any node: with SCAN by small steps, and with
    DBSIZE. Nobody makes or deletes keys meanwhile."""

    def __init__(self, nodes, keys, seed):
        self.nodes, self.keys, self.random = nodes, keys, random.Random(seed)
        self.scans, self.wrong = 0, []

    def ask(self, *words):
        while not self.stop.is_set():
            try:
                return self.random.choice(self.clients).call(*words)
            except Error as error:
                if error.code not in ("CLUSTERDOWN", "TRYAGAIN"):
                    raise
        return None

    def scan(self):
        met, cursor = set(), b"0"
        while not self.stop.is_set():
            reply = self.ask("SCAN", cursor, "COUNT", self.random.choice((7, 50)))
            if reply is None:
                return
            cursor = reply[0]
            met.update(reply[1])
            if cursor == b"0":
                break
        if not self.stop.is_set():
            self.scans += 1
            if not self.keys <= met:
                self.wrong.append(f"SCAN missed {sorted(self.keys - met)[:3]}")

    def run(self, stop):
        self.stop, self.clients = stop, [Resp(node.resp) for node in self.nodes]
        try:
            while not self.stop.is_set():
                self.scan()
                count = self.ask("DBSIZE")
                if count not in (None, len(self.keys)):
                    self.wrong.append(f"DBSIZE told {count} of {len(self.keys)}")
        except Exception as error:
            self.wrong.append(f"{type(error).__name__}: {error}")


class Writer:
    """Counts up keys of one prefix, and remembers what was acknowledged."""

    def __init__(self, node):
        self.node, self.acknowledged = node, {}

    def run(self, stop):
        client = None
        for number in counts_until(stop):
            key = f"cart:{number % 50}"
            try:
                client = client or Resp(self.node.resp)
                answer = client.call("INCR", key)
                if isinstance(answer, int):
                    self.acknowledged[key] = max(answer, self.acknowledged.get(key, 0))
            except Exception:  # a node that is killed, a deadline that passed
                client = None
                time.sleep(0.05)  # between two tries


def go_on(writers):
    """Until 200 more increments were acknowledged."""

    def count():
        return sum(sum(list(w.acknowledged.values())) for w in writers)

    before = count()
    poll(lambda: count() >= before + 200, PATIENCE, "the writers go on")


def test_a_keyspace_is_created_described_and_dropped(cluster):
    first, second, third = cluster.nodes
    made = keyspace(first, "create", "orders", "--copies", "2")
    assert (made.returncode, made.stdout) == (DONE, "done\n"), made.stderr
    told = keyspace(second, "describe", "orders", code=DONE)
    assert "orders: serving, 2 replicas wanted" in told.stdout, told.stdout
    assert "disks of 2 of 2 replicas" in told.stdout, told.stdout
    client = Resp(third.resp)
    assert client.call("SET", "orders:1", "x") == "OK"
    refused = keyspace(first, "drop", "orders", code=REFUSED)
    assert "holds 1 key" in refused.stderr and "--force" in refused.stderr, refused.stderr
    client.call("DEL", "orders:1")
    dropped = keyspace(third, "drop", "orders")
    assert (dropped.returncode, dropped.stdout) == (DONE, "done\n"), dropped.stderr
    assert "orders" not in listed(second), "it is gone"


def test_impossible_requests_are_refused_with_the_way_out(cluster):
    first, _, third = cluster.nodes
    client = Resp(third.resp)
    client.call("SET", "cart:0", "0")
    refused = keyspace(first, "create", "cart", code=REFUSED)
    assert "default holds 1 key" in refused.stderr, refused.stderr
    assert "--move" in refused.stderr, refused.stderr
    assert client.call("GET", "cart:0") == b"0"
    assert keyspace(first, "create", "a:b").returncode == USAGE
    assert keyspace(first, "drop", "nothing").returncode == USAGE
    keyspace(first, "create", "one", "--copies", "1", "--on", "1,2", code=USAGE)
    assert keyspace(first, "create", "many", "--copies", "5").returncode == USAGE


def test_text_json_and_exit_codes_agree(cluster):
    first, second, third = cluster.nodes
    client = Resp(third.resp)
    made = keyspace(second, "create", "orders", "--copies", "1", "--on", "3", "--json", code=DONE)
    assert json.loads(made.stdout)["outcome"] == "done"
    described = json.loads(keyspace(first, "describe", "orders", "--json").stdout)
    (shown,) = described["keyspaces"]
    promise = shown["now"]["promise"]
    assert (shown["name"], shown["copies"], shown["founded_on"]) == ("orders", 1, [3])
    assert any("the data is lost" in words for words in promise), promise
    changed(first, "add", "orders", 1)
    changed(first, "add", "orders", 2)
    words = keyspace(second, "describe", "orders").stdout
    assert "on the disks of 2 of 3 replicas" in words, words
    changed(first, "remove", "orders", 1)
    words = keyspace(second, "describe", "orders").stdout
    assert "While one of its nodes is down, the keyspace serves nothing" in words, words
    again = keyspace(first, "create", "orders", "--json", code=REFUSED)
    told = json.loads(again.stdout)
    assert told["exit_code"] == REFUSED
    assert "there is a keyspace orders already" in told["error"], told["error"]
    client.call("SET", "orders:1", "x")
    dropped = keyspace(first, "drop", "orders", "--force", "--json")
    assert json.loads(dropped.stdout)["outcome"] == "done", dropped.stderr
    assert client.call("GET", "orders:1") is None, "what it held is gone with it"
    assert keyspace(first, "describe", "orders").returncode == USAGE, "there is none"


def test_no_key_is_missed_or_counted_twice_while_keys_move(cluster):
    first, _, third = cluster.nodes
    client = Resp(third.resp)
    names = ("m0", "m1", "m2", "stay")
    keys = {f"{name}:{i}".encode() for name in names for i in range(90)}
    for key in keys:
        client.call("SET", key, "v")
    scanners = [Scanner(cluster.nodes, keys, seed) for seed in range(3)]
    with beside(*(scanner.run for scanner in scanners)):
        for i, node in enumerate(cluster.nodes):
            keyspace(node, "create", f"m{i}", "--move", code=DONE)
            before = [scanner.scans for scanner in scanners]
            poll(
                lambda at=before: all(s.scans > n or s.wrong for s, n in zip(scanners, at)),
                PATIENCE,
                "scans go on",
            )
    for scanner in scanners:
        assert scanner.wrong == []
    keyspace(first, "create", "stay", "--move", "--no-wait", code=DONE)
    poll(lambda: client.call("FLUSHALL") == "OK", PATIENCE, "FLUSHALL")
    assert client.call("DBSIZE") == 0, "keys after FLUSHALL in the midst of a move"
    poll(lambda: listed(third).get("stay", {}).get("settled"), PATIENCE, "stay serves")
    assert client.call("DBSIZE") == 0, "keys when the move is over"


def test_keys_move_while_clients_write_and_nodes_are_killed(cluster):
    first, second, third = cluster.nodes
    writers = [Writer(node) for node in cluster.nodes]
    with beside(*(writer.run for writer in writers)):
        go_on(writers)
        for node in (first, second):
            order = keyspace(third, "create", "cart", "--move", "--no-wait")
            assert order.returncode in (DONE, REFUSED), order.stderr
            node.kill()
            go_on(writers)  # in the midst of the move, with two of three
            cluster.revive(node)
        poll(lambda: listed(third).get("cart", {}).get("settled"), PATIENCE, "cart serves")
        go_on(writers)
    client = Resp(third.resp)
    for writer in writers:
        assert len(writer.acknowledged) > 0, "nothing was acknowledged"
        for key, value in writer.acknowledged.items():
            now = int(client.call("GET", key))
            assert now >= value, f"{key} is {now}, {value} was acknowledged"
