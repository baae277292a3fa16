"""Queues through the Redis port: waiting, transactions, and life beside the rest of a cluster."""
import pytest
from _cli import asterias
from _locks import code_of, fields, surely
from _resp import encode, send
from _tap import PATIENCE, poll


def soon(condition):
    return poll(condition, PATIENCE, "the queues reach the state")


def take(node, queue, *options):
    return [fields(one) for one in surely(node, "QUEUE.TAKE", queue, *options) or []]


def bodies(node, queue):
    return [fields(one)["body"] for one in surely(node, "QUEUE.PEEK", queue, "COUNT", 1000)]


def transaction(node, *commands):
    return code_of(send(node.resp, [["MULTI"], *commands, ["EXEC"]])[-1])


@pytest.mark.cluster(nodes=1, keyspaces=["bank", "audit"])
def test_a_transaction_with_a_queue_command_is_all_or_nothing(cluster):
    node = cluster.nodes[0]
    surely(node, "MSET", "bank:a", 10, "b", 0, "text", "x", "audit:old", 1)
    transfer = [["DECRBY", "bank:a", 1], ["INCRBY", "b", 1]]
    put = ["QUEUE.PUT", "mail", "paid"]
    entangled = ["RENAME", "audit:old", "bank:new"]

    # The first use of queues makes their keyspace.
    first = transaction(node, put, *transfer)
    assert first[1:] == [9, 1]
    for wrong, code in (
        (["INCR", "text"], "ERR"),
        (["LPUSH", "bank:a", 1], "WRONGTYPE"),
        (["SET", "k", 1, "EX", "soon"], "ERR"),
        (["QUEUE.PUT", "mail", "m", "DELAY", -1], "ERR"),
        (["QUEUE.ACK", "mail", 24 * "0"], "NOLEASE"),
        (["EXCHANGE.PUBLISH", "none", "key", "m"], "NOTFOUND"),
    ):
        for extra in ([], [entangled]):
            assert transaction(node, wrong, *transfer, *extra, put) == code, wrong
            assert transaction(node, put, *transfer, *extra, wrong) == code, wrong
    surely(node, "QUEUE.CREATE", "mail", "MAXLEN", 1)
    assert transaction(node, *transfer, put) == "FULL"
    assert surely(node, "MGET", "bank:a", "b", "audit:old") == [b"9", b"1", b"1"]
    assert bodies(node, "mail") == [b"paid"]

    (message,) = take(node, "mail")
    assert message["id"] == first[0]
    ack = ["QUEUE.ACK", "mail", message["receipt"]]
    assert transaction(node, transfer[0], ack, entangled, ["GET", "bank:new"]) == [8, 1, "OK", b"1"]
    assert transaction(node, transfer[0], ack) == "NOLEASE"
    assert surely(node, "GET", "bank:a") == b"8"


@pytest.mark.cluster(nodes=1)
def test_commands_on_keys_never_reach_the_queues(cluster):
    node = cluster.nodes[0]
    put = ["QUEUE.PUT", "q", "m"]
    script = ["EVAL", "return redis.call('del', 'store')", 0]
    assert transaction(node, put, script)[1] == 0
    assert transaction(node, ["SET", "store", 1], put, ["GET", "store"], ["FLUSHALL"])[2] == b"1"
    surely(node, "EVAL", "return redis.call('queue.put', 'q', 'm')", 0)
    numbered = ["ASTERIAS.REQUEST", "me", 1, *put]
    assert surely(node, *numbered) == surely(node, *numbered)
    assert surely(node, "DBSIZE") == 0
    assert len(bodies(node, "q")) == 4


@pytest.mark.cluster(nodes=3)
def test_waiting_clients_get_one_message_each_also_over_a_change_of_leader(cluster):
    surely(cluster.nodes[0], "QUEUE.CREATE", "q", "LEASE", 600_000)
    leader = cluster.leader("@queues")
    others = cluster.followers("@queues")
    assert take(leader, "q", "WAIT", 1) == []
    clients = [node.resp_client(PATIENCE) for node in 3 * others]
    for client in clients:
        client.send(encode("QUEUE.TAKE", "q", "WAIT", 0))
    assert soon(lambda: all(b"blocked_clients:3" in surely(n, "INFO", "clients") for n in others))
    for number in range(6):
        surely(leader, "QUEUE.PUT", "q", number, "DELAY", 300 * (number % 2))
    got = [fields(client.reply()[0]) for client in clients]
    assert sorted(int(one["body"]) for one in got) == list(range(6))

    surely(leader, "QUEUE.EXTEND", "q", got[0]["receipt"], 1500)
    leader.kill()
    (again,) = soon(lambda: take(others[0], "q"))
    assert (again["body"], again["deliveries"]) == (got[0]["body"], 2)
    assert surely(others[1], "QUEUE.ACK", "q", *(one["receipt"] for one in got[1:])) == 5


@pytest.mark.cluster(nodes=1)
def test_a_full_quota_refuses_messages_and_lets_them_be_taken(cluster):
    node = cluster.nodes[0]
    for _ in range(40):
        surely(node, "QUEUE.PUT", "q", 1000 * "m")
    cluster.keyspace("set", "@queues", "--bytes-max", "20KiB")
    assert soon(lambda: code_of(surely(node, "QUEUE.PUT", "q", "m")) == "OOM")
    assert transaction(node, ["SET", "k", 1], ["QUEUE.PUT", "q", "m"]) == "OOM"
    assert surely(node, "GET", "k") is None
    receipts = [one["receipt"] for one in take(node, "q", "COUNT", 1000)]
    assert surely(node, "QUEUE.ACK", "q", *receipts) == len(receipts) >= 40
    assert soon(lambda: isinstance(surely(node, "QUEUE.PUT", "q", "m"), int))


@pytest.mark.cluster(nodes=1)
def test_a_backup_has_messages_wherever_they_are(cluster, start_cluster, tmp_path):
    node = cluster.nodes[0]
    largest = b"m" * 2**24
    surely(node, "VHOST.CREATE", "shop")
    surely(node, "QUEUE.CREATE", "@shop/q", "BACKOFF", 0)
    surely(node, "EXCHANGE.BIND", "@shop/amq.topic", "@shop/q", "a.#")
    surely(node, "QUEUE.PUT", "@shop/q", "leased")
    surely(node, "QUEUE.PUT", "large", largest, "HEADERS", '{"a": "%s"}' % (60_000 * "h"))
    surely(node, "QUEUE.PUT", "@shop/q", "delayed", "DELAY", 1000)
    assert take(node, "@shop/q", "LEASE", 1000)
    asterias(node, "backup", tmp_path / "backups")

    other = start_cluster(nodes=1).nodes[0]
    asterias(other, "restore", tmp_path / "backups")
    assert surely(other, "EXCHANGE.PUBLISH", "@shop/amq.topic", "a.b", "routed") == 1
    assert soon(lambda: fields(surely(other, "QUEUE.INFO", "@shop/q"))["ready"] == 3)
    assert sorted(bodies(other, "@shop/q")) == [b"delayed", b"leased", b"routed"]
    assert take(other, "large")[0]["body"] == largest


def test_no_id_of_a_message_is_given_again_after_a_restore(start_cluster, tmp_path):
    def put_and_take(node):
        surely(node, "QUEUE.PUT", "jobs", "x")
        return max(fields(one)["id"] for one in surely(node, "QUEUE.TAKE", "jobs", "COUNT", 9))

    (old,), (new,) = (start_cluster(nodes=1).nodes for _ in range(2))
    put_and_take(old)
    asterias(old, "backup", tmp_path / "b")
    lost = [put_and_take(old) for _ in range(3)]
    asterias(new, "restore", tmp_path / "b")
    assert put_and_take(new) > max(lost)
