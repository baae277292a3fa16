"""A keyspace of the mode ap while nodes are killed and come back."""
import time

import pytest
from _modes import (
    create,
    keyspace_output,
    number_of,
    patiently,
    start_again,
    with_evidence,
    write_everywhere,
)
from _resp import Error, attempt, pipeline, refusal
from _tap import PATIENCE, poll


def await_absence(client, choice):
    """Until the node of the client knows that it cannot meet this strict choice."""
    write = ("ASTERIAS.WITH", f"{choice},strict", "SET", "cart:probe", "")
    poll(lambda: "the quorum is strict" in str(attempt(client, *write)), PATIENCE, "a refusal")


def own_replies(node, *commands):
    """Those of the copy on this node alone, so that no read repairs it."""
    with node.resp_client() as client:
        return pipeline(client, *(("ASTERIAS.WITH", "r=1", *words) for words in commands))


def test_quorums_and_bounds_while_nodes_are_away(cluster):
    first, second, third = cluster.nodes
    create(cluster, "cart", "--mode", "ap")
    create(cluster, "stock", "--mode", "ap", "--unsynced-max", 5)
    with first.resp_client() as client:
        write_everywhere(client, ("SET", "cart:probe", ""))
        reply, evidence = with_evidence(client, "ASTERIAS.WITH", "w=1", "INCR", "cart:n")
        del evidence["token"]
        wanted = {"mode": "ap", "node": number_of(first), "age-ms": None, "lag": None}
        assert (reply, evidence) == (1, wanted | {"copies": 1, "strict": 1})

        third.kill()
        await_absence(client, "w=3")
        reply, evidence = patiently(client, "ASTERIAS.WITH", "strict", "INCR", "cart:n")
        assert (reply, evidence["copies"], evidence["strict"]) == (2, 2, 1)

        second.kill()
        await_absence(client, "w=2")
        reply, evidence = with_evidence(client, "INCR", "cart:n")
        assert (reply, evidence["copies"], evidence["strict"]) == (3, 1, 0)
        assert refusal(client, "ASTERIAS.WITH", "strict", "GET", "cart:n").startswith("CLUSTERDOWN")

        # Each of the three owners has a third of the deviation.
        increment = ("ASTERIAS.WITH", "deviation=9", "INCR", "cart:b")
        bounded = [attempt(client, *increment) for _ in range(4)]
        assert bounded[:3] == [1, 2, 3] and "exceed a bound" in str(bounded[3])
        stock = [attempt(client, "SADD", "stock:s", member) for member in range(6)]
        assert stock[:5] == 5 * [1] and "exceed a bound" in str(stock[5])

        for node in (second, third):
            start_again(node)
        reads = [("GET", "cart:n"), ("GET", "cart:b"), ("SCARD", "stock:s")]
        for node in (second, third):
            poll(lambda: own_replies(node, *reads) == [b"3", b"3", 5], PATIENCE, "the hints")
        assert first.metric("asterias_ap_sloppy_writes_total") > 0
        poll(lambda: attempt(client, "SADD", "stock:s", 5) == 1, PATIENCE, "room for a write")


def test_what_two_nodes_took_without_each_other_is_merged(cluster):
    left, right, third = cluster.nodes
    create(cluster, "cart", "--mode", "ap")
    create(cluster, "notes", "--mode", "ap", "--conflicts", "siblings")

    def write_alone(node, *commands):
        with node.resp_client() as client:
            await_absence(client, "w=2")
            replies = pipeline(client, *commands)
        assert not any(isinstance(reply, Error) for reply in replies), replies

    with left.resp_client() as client:
        write_everywhere(client, ("SADD", "cart:set", "old", "again"), ("SET", "cart:gone", "v"))
    right.kill()
    third.kill()
    write_alone(
        left,
        ("INCRBY", "cart:n", 5),
        ("SREM", "cart:set", "old", "again"),
        ("SADD", "cart:set", "left"),
        ("HSET", "cart:hash", "a", 1),
        ("ZADD", "cart:best", "GT", 9, "ann"),
        ("SET", "cart:text", "earlier"),
        ("SET", "notes:1", "earlier"),
        ("DEL", "cart:gone"),
    )
    left.kill()
    start_again(right)
    write_alone(
        right,
        ("INCRBY", "cart:n", 7),
        ("SADD", "cart:set", "again", "right"),
        ("HSET", "cart:hash", "b", 2),
        ("ZADD", "cart:best", "GT", 4, "ann"),
        ("SET", "cart:text", "later"),
        ("SET", "notes:1", "later"),
    )
    for node in (left, third):
        start_again(node)
    wanted = {
        ("GET", "cart:n"): b"12",
        ("SMISMEMBER", "cart:set", "old", "again", "left", "right"): [0, 1, 1, 1],
        ("HMGET", "cart:hash", "a", "b"): [b"1", b"2"],
        ("ZSCORE", "cart:best", "ann"): b"9",
        ("GET", "cart:text"): b"later",
        ("EXISTS", "cart:gone"): 0,
    }

    def has_merged(node):
        *replies, siblings = own_replies(node, *wanted, ("ASTERIAS.SIBLINGS", "notes:1"))
        has_both = isinstance(siblings, list) and siblings[1] == [b"later", b"earlier"]
        return has_both and replies == list(wanted.values())

    for node in cluster.nodes:
        poll(lambda: has_merged(node), PATIENCE, f"the merged keys on {node}")


def test_a_stand_in_hands_over_what_it_took_for_the_only_owner(cluster):
    create(cluster, "cart", "--mode", "ap", "--copies", 1)
    first, away = cluster.nodes[0], cluster.nodes[2]
    keys = [f"cart:{i}" for i in range(60)]
    with first.resp_client() as client:
        number = number_of(away)
        strict = ("ASTERIAS.WITH", "strict", "GET")
        key = next(k for k in keys if patiently(client, *strict, k)[1]["node"] == number)
        away.kill()
        read = (*strict, key)
        poll(lambda: "quorum is strict" in str(attempt(client, *read)), PATIENCE, "a refusal")
        reply, evidence = with_evidence(client, "INCRBY", key, 5)
        assert (reply, evidence["strict"]) == (5, 0)
        assert "some keys" in refusal(client, "DBSIZE")
        start_again(away)
        poll(lambda: attempt(client, *read) == b"5", PATIENCE, "the key at its owner")
        poll(lambda: attempt(client, "DBSIZE") == 1, PATIENCE, "the stand-in forgetting it")


@pytest.mark.cluster(shards=2)
def test_a_token_finds_a_write_that_only_one_copy_has_confirmed(cluster):
    create(cluster, "cart", "--mode", "ap", "--consistency", "r=1,w=1")
    with cluster.nodes[0].resp_client() as writer, cluster.nodes[1].resp_client() as reader:
        for count in range(1, 51):
            token = with_evidence(writer, "INCR", "cart:n")[1]["token"]
            read = ("ASTERIAS.WITH", f"token={token}", "GET", "cart:n")
            assert patiently(reader, *read)[0] == b"%d" % count


def test_a_node_that_was_away_undoes_nothing(cluster):
    first, _, third = cluster.nodes
    create(cluster, "cart", "--mode", "ap")
    counters = [f"cart:n{i}" for i in range(2000)]
    with first.resp_client(PATIENCE) as client:
        write_everywhere(client, ("SET", "cart:k", "v", "EX", 4), ("SET", "cart:clock", 1, "EX", 4))
        third.kill()
        if attempt(client, "PERSIST", "cart:k") != 1:
            client.call("SET", "cart:k", "v")  # this process has stood still past the deadline
        await_absence(client, "w=3")
        assert pipeline(client, *(("INCRBY", key, 100) for key in counters)) == [100] * 2000
        code, output = keyspace_output(first, "drop", "cart")
        assert code != 0 and "--force" in output, output
        poll(lambda: attempt(client, "GET", "cart:clock") is None, PATIENCE, "the old deadline")
    start_again(third)
    with third.resp_client(PATIENCE) as client:
        await_writes = ("ASTERIAS.WITH", "w=3,strict", "SET", "cart:probe", "")
        poll(lambda: attempt(client, *await_writes) == "OK", PATIENCE, "three owners")
        write_everywhere(client, *(("SET", key, 0) for key in counters[::20]))
        reads = [("ASTERIAS.WITH", "r=3", "GET", key) for key in ["cart:k", *counters[::20]]]
        assert pipeline(client, *reads) == [b"v"] + [b"0"] * 100


def first_client(node):
    """Starts the node, and connects as soon as its port opens."""
    node.start()
    deadline = time.monotonic() + PATIENCE
    while True:
        try:
            return node.resp_client(PATIENCE)
        except OSError:
            assert time.monotonic() < deadline, f"{node} does not listen"


def everywhere(client, *commands):
    """The replies of reads that have asked all three owners."""
    return [patiently(client, "ASTERIAS.WITH", "r=3,strict", *words)[0] for words in commands]


def test_a_starting_node_asks_its_peers_before_it_serves(cluster):
    first, _, third = cluster.nodes
    create(cluster, "cart", "--mode", "ap")
    with first.resp_client(PATIENCE) as client:
        write_everywhere(
            client,
            ("HSET", "cart:session", "item", "tea"),
            ("EXPIRE", "cart:session", 2),
            ("SET", "cart:clock", 1, "EX", 2),
        )
        third.kill()
        if attempt(client, "EXPIRE", "cart:session", 9000) != 1:
            patiently(client, "HSET", "cart:session", "item", "tea")  # this process stood still
        patiently(client, "SET", "cart:token", "valid")
        patiently(client, "SET", "cart:listed", "v")
        poll(lambda: attempt(client, "GET", "cart:clock") is None, PATIENCE, "the old deadline")
        with first_client(third) as early:
            replies = pipeline(
                early, ("HSET", "cart:session", "seen", 1), ("DEL", "cart:token"), ("KEYS", "*:l*")
            )
        assert replies == [1, 1, [b"cart:listed"]]
        reads = ("HGET", "cart:session", "item"), ("GET", "cart:token")
        assert everywhere(client, *reads) == [b"tea", None]


@pytest.mark.parametrize("choice", ["strict", "default"])
def test_a_copy_that_catches_up_judges_no_key_by_a_part(cluster, choice):
    first, _, third = cluster.nodes
    create(cluster, "cart", "--mode", "ap")

    def each(*lines):
        return [line.replace("#", str(i)).split() for i in range(100) for line in lines]

    def run(client, *lines):
        return pipeline(client, *(("ASTERIAS.WITH", choice, *words) for words in each(*lines)))

    with first.resp_client(PATIENCE) as client:
        write_everywhere(client, *each("SADD cart:s# a b", "EXPIRE cart:s# 9000", "SADD cart:k# a"))
        third.kill()
        await_absence(client, "w=3")
        run(client, "HSET cart:h# user ann", "EXPIRE cart:h# 9000", "SREM cart:s# b")
        run(client, "DEL cart:k#", "HSET cart:k# f v")
        with first_client(third) as early:
            lines = "HSET cart:h# seen 1", "SREM cart:s# a", "SADD cart:s# c", "HSET cart:k# g v"
            assert run(early, *lines) == 400 * [1]
        assert min(everywhere(client, *each("TTL cart:h#"))) > 0
        assert set(everywhere(client, *each("TTL cart:s#"))) == {-1}


def test_long_pipelines_and_many_keys_get_their_time(start_cluster):
    cluster = start_cluster(nodes=2, options=["--command-timeout", "2s"])
    create(cluster, "stock", "--mode", "ap", "--unsynced-max", 100)
    with cluster.nodes[0].resp_client(PATIENCE) as client:
        pairs = [word for i in range(3000) for word in (f"stock:{i}", i)]
        assert client.call("MSET", *pairs) == "OK"
        replies = pipeline(client, *[("INCR", "stock:n"), ("GET", "stock:n")] * 3000)
        assert replies[1::2] == [b"%d" % (i + 1) for i in range(3000)]


def test_a_read_finds_and_repairs_what_only_one_copy_has(cluster, node):
    create(cluster, "cart", "--mode", "ap")
    with node.resp_client() as client:
        write_everywhere(client, ("SET", "cart:probe", ""))
        for i in range(30):
            patiently(client, "ASTERIAS.WITH", "n=1", "SET", f"cart:{i}", i)
            reply, _ = patiently(client, "ASTERIAS.WITH", "r=3,strict", "GET", f"cart:{i}")
            assert reply == b"%d" % i
            assert own_replies(node, ("GET", f"cart:{i}")) == [reply]
    assert node.metric("asterias_ap_read_repairs_total") > 0
