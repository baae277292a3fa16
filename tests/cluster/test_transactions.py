"""Commands and transactions whose keys lie in several keyspaces and partitions."""
import concurrent.futures
import contextlib
import random

import pytest
from _cluster import PATIENT, run
from _resp import Error, encode, send
from _tap import PATIENCE, poll

ACCOUNTS = [f"{prefix}account{i}" for prefix in ("", "bank:") for i in range(5)]
MANY = range(3000)
CROSSED = "asterias_transaction_commands_total"


@pytest.fixture(name="divided")
def fixture_divided(start_cluster):
    def start(nodes):
        cluster = start_cluster(nodes=nodes, keyspaces=["bank"], options=PATIENT)
        cluster.divide(4)
        return cluster

    return start


def transfer(client, chance):
    """By WATCH and SET, so that a lost update or a stale read changes the total."""
    payer, payee = chance.sample(ACCOUNTS, 2)
    client.call("WATCH", payer, payee)
    has, gets = map(int, client.call("MGET", payer, payee))
    for words in (["MULTI"], ["SET", payer, has - 1], ["SET", payee, gets + 1]):
        client.call(*words)
    return client.call("EXEC") is not None


def total(client):
    return sum(map(int, client.call("MGET", *ACCOUNTS)))


def test_all_clients_of_hot_keys_make_progress_and_nobody_sees_half(divided, seed):
    cluster = divided(3)
    send(cluster.nodes[0].resp, [("MSET", *(word for key in ACCOUNTS for word in (key, 100)))])

    def work(number):
        chance = random.Random(seed + number)
        with cluster.nodes[number % 3].resp_client(PATIENCE) as client:
            for _ in range(8):
                while number % 2 and not transfer(client, chance):
                    pass
                payer, payee = chance.sample(ACCOUNTS, 2)
                for words in (["MULTI"], ["DECRBY", payer, 7], ["INCRBY", payee, 7], ["EXEC"]):
                    client.call(*words)
                assert total(client) == 1000

    with concurrent.futures.ThreadPoolExecutor(12) as pool:
        list(pool.map(work, range(12)))


def test_the_keys_of_a_dead_coordinator_are_freed_and_whole(divided, seed):
    cluster = divided(3)
    victim, other = cluster.nodes[:2]
    send(other.resp, [("MSET", *(word for key in ACCOUNTS for word in (key, 100)))])

    def work(number):
        chance = random.Random(seed + number)
        with contextlib.suppress(OSError), victim.resp_client(PATIENCE) as client:
            while True:
                transfer(client, chance)

    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        futures = [pool.submit(work, number) for number in range(8)]
        try:
            poll(lambda: victim.metric(CROSSED) > 200, PATIENCE, "transfers")
        finally:
            victim.kill()
        for future in futures:
            future.result()
    with other.resp_client(PATIENCE) as client:
        assert total(client) == 1000
        assert client.call("DEL", *ACCOUNTS) == len(ACCOUNTS)


def test_large_collections_meet_over_groups(divided):
    node = divided(1).nodes[0]
    with node.resp_client(PATIENCE) as client:
        client.call("RPUSH", "list", *MANY)
        client.call("RENAME", "list", "bank:list")
        assert client.call("LMOVE", "bank:list", "list", "RIGHT", "LEFT") == b"2999"
        assert client.call("LRANGE", "bank:list", 0, -1) == [b"%d" % i for i in MANY[:-1]]
        client.call("SADD", "set", *MANY)
        client.call("ZADD", "bank:scores", *(word for i in MANY for word in (i, 2 * i)))
        assert client.call("ZINTERSTORE", "both", 2, "set", "bank:scores") == len(MANY) // 2
        assert client.call("ZRANGE", "both", -1, -1, "WITHSCORES") == [b"2998", b"1500"]
        client.call("SET", "text", 100_000 * "ab", "EX", 1000)
        assert client.call("COPY", "text", "bank:text", "DB", 1) == 1
        client.call("SELECT", 1)
        assert client.call("GET", "bank:text") == 100_000 * b"ab"
        assert client.call("TTL", "bank:text") > 0


def test_a_named_transaction_runs_once_also_after_its_keys_have_moved(divided):
    cluster = divided(1)
    node = cluster.nodes[0]
    request = ("ASTERIAS.REQUEST", "me", 1, "DEL", "a", "b", "c", "bank:d")
    fill = ("MSET", "a", 1, "b", 1, "c", 1, "bank:d", 1)
    assert send(node.resp, [fill, request, fill, request]) == ["OK", 4, "OK", 4]
    cluster.divide(1)
    assert send(node.resp, [request, ("EXISTS", "a", "b", "c", "bank:d")]) == [4, 4]


def test_a_refusal_of_one_group_leaves_nothing_in_the_others(divided):
    cluster = divided(1)
    cluster.keyspace("set", "bank", "--bytes-max", "1KiB")
    with cluster.nodes[0].resp_client(PATIENCE) as client:
        with pytest.raises(Error, match="^OOM"):
            client.call("MSET", "a", 1, "bank:a", 2000 * "x", "b", 1)
        assert client.call("MSETNX", "a", 1, "bank:a", 1) == 1
        assert client.call("MSETNX", "b", 2, "bank:a", 2) == 0
        assert client.call("MGET", "a", "b", "bank:a") == [b"1", None, b"1"]
        for words in (["MULTI"], ["FLUSHALL"], ["SET", "bank:b", 1], ["EXEC"]):
            client.call(*words)
        assert client.call("KEYS", "*") == [b"bank:b"]


@pytest.mark.parametrize("flush", ["FLUSHDB", "FLUSHALL"])
def test_a_transaction_flushes_default_and_a_younger_keyspace(start_cluster, flush):
    cluster = start_cluster(nodes=1)
    cluster.keyspace("create", "young")
    commands = [("MSET", "a", 1, "young:a", 1), ("MULTI",), (flush,), ("SET", "b", 1), ("EXEC",)]
    assert send(cluster.nodes[0].resp, [*commands, ("KEYS", "*")])[-1] == [b"b"]


@pytest.mark.parametrize("command", [("MGET", "a", "bank:a"), ("SINTER", "a", "bank:a")])
def test_a_command_whose_keys_are_missing_fails_alone(divided, command):
    transaction = [("MULTI",), ("SINTERCARD", 0, "x"), command, ("EXEC",)]
    for node in divided(3).nodes:
        wrong, right = send(node.resp, transaction)[-1]
        assert isinstance(wrong, Error) and right in ([None, None], [])


def test_a_transaction_is_in_doubt_while_its_anchor_is_away(start_cluster):
    cluster = start_cluster(options=["--balance", "off", *PATIENT])
    node, anchor = (next(n for n in cluster.nodes if n.status()["node"] == i) for i in (1, 3))
    for name, number in (("near", 1), ("far", 3)):
        cluster.keyspace("create", name, "--on", number)

    def listed():
        return run("transaction", "list", "--node-address", "{}:{}".format(*node.http)).stdout

    with node.resp_client(PATIENCE) as client, node.resp_client(PATIENCE) as other:
        assert client.call("MSET", "near:a", 1, "far:a", 1) == "OK"
        anchor.kill()
        client.send(encode("MSET", "near:a", 2, "far:a", 2))
        poll(
            lambda: "locks 'near:a', waits for far" in listed(), PATIENCE, "a transaction in doubt"
        )
        assert other.call("INCR", "near:b") == 1
        anchor.start()
        assert client.reply() == "OK"
        assert other.call("MGET", "near:a", "far:a") == [b"2", b"2"]
    poll(lambda: listed() == "No leader has a transaction in doubt.\n", PATIENCE, "an empty list")


def test_concurrent_transactions_do_not_pass_a_limit(divided):
    cluster = divided(1)
    cluster.keyspace("set", "bank", "--bytes-max", "1MiB")
    cluster.keyspace("create", "last")
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(cluster.nodes[0].resp_client(PATIENCE)) for _ in range(30)]
        for i, client in enumerate(clients):
            client.send(encode("MSET", f"bank:{i}", 200_000 * "x", f"last:{i}", 1))
        replies = [str(client.reply())[:3] for client in clients]
    assert sorted(replies) == 5 * ["OK"] + 25 * ["OOM"]


def test_the_time_of_a_pipelined_command_begins_with_its_turn(start_cluster):
    cluster = start_cluster(nodes=1, keyspaces=["bank"], options=["--command-timeout", "1s"])
    replies = send(cluster.nodes[0].resp, 6000 * [("MSET", "a", 1, "bank:a", 1)])
    # On a starved machine, a few may really take too long.
    assert replies.count("OK") > 5500
