"""The commands of a keyspace of the mode ap, while all of its three nodes are up."""
import random

import pytest
from _http import Http
from _modes import create, keyspace_output, patiently, write_everywhere
from _resp import Error, attempt, pipeline, refusal
from _tap import PATIENCE, poll

MIB = 1024 * 1024

# K is a key, E an element, V a value, I an integer, and F a fraction that adds up exactly.
FORMS = """
    GET K; SET K V; SET K I; SET K V EX 9000; SET K V KEEPTTL; SETEX K 9000 V; STRLEN K; TYPE K
    GETRANGE K 0 1; MSET K V K I; MGET K K; DEL K; UNLINK K K; EXISTS K K; INCR K; DECR K
    INCRBY K I; DECRBY K I; INCRBYFLOAT K F; EXPIREAT K 4000000000; EXPIRE K -1; PERSIST K
    HSET K E V; HSET K E I E V; HMSET K E V; HGET K E; HMGET K E E; HDEL K E E; HLEN K; HGETALL K
    HEXISTS K E; HSTRLEN K E; HINCRBY K E I; HINCRBYFLOAT K E F; HKEYS K; HSET K E
    SADD K E E; SREM K E E; SCARD K; SMEMBERS K; SISMEMBER K E; SMISMEMBER K E E
    ZADD K F E F E; ZADD K GT CH F E; ZADD K LT F E; ZADD K INCR F E; ZADD K V E; ZINCRBY K F E
    ZREM K E E; ZSCORE K E; ZCARD K; ZRANK K E; ZRANGE K 0 -1 WITHSCORES; ZCOUNT K F F
""".replace("\n", ";")

NEED_COORDINATION = """
    SET K v NX; SET K v XX; SET K v GET; SETNX K v; MSETNX K v; GETSET K v; GETDEL K; APPEND K v
    SETRANGE K 0 v; SETBIT K 0 1; EXPIRE K 5 NX; RENAME K K2; COPY K K2; HSETNX K f v; SPOP K
    SMOVE K K2 a; SINTER K K2; SUNIONSTORE K K2; ZADD K NX 1 a; ZPOPMIN K; LPUSH K a; BLPOP K 0
    XADD K * a b; PFADD K a; EVAL return(1) 1 K; WATCH K; MSET K v other v; MGET K other
    ASTERIAS.REQUEST me 1 INCR K; XREAD BLOCK 0 STREAMS K $
    ASTERIAS.FEED KEY K; ASTERIAS.FEED PREFIX cart:; ASTERIAS.FEED KEYSPACE cart
""".replace("\n", ";")


def forms_of(text):
    return [form.split() for form in text.split(";") if form.strip()]


@pytest.fixture(scope="module")
def cluster(start_shared):
    started = start_shared()
    create(started, "cart", "--mode", "ap")
    create(started, "notes", "--mode", "ap", "--conflicts", "siblings")
    return started


@pytest.fixture
def client(cluster):
    with cluster.nodes[1].resp_client() as connection:
        yield connection


def comparable(name, reply):
    if isinstance(reply, Error):
        return str(reply)
    if name == "HGETALL":
        return dict(zip(reply[::2], reply[1::2]))
    return sorted(reply) if name in ("SMEMBERS", "HKEYS") else reply


def test_random_commands_get_the_replies_of_a_cp_keyspace(client, seed):
    prng, forms = random.Random(seed), forms_of(FORMS)
    draws = {
        "K": lambda: f"PREFIX:k{prng.randrange(12)}",
        "E": lambda: prng.choice(["a", "b", "c", ""]),
        "V": lambda: prng.choice(["x", "yy", "", "7"]),
        "I": lambda: str(prng.randint(-9, 9)),
        "F": lambda: str(prng.randint(-20, 20) / 4),
    }
    for _ in range(30):
        commands = [
            [draws[word]() if word in draws else word for word in prng.choice(forms)]
            for _ in range(100)
        ]
        commands += [["EXPIRETIME", f"PREFIX:k{i}"] for i in range(12)]
        found, wanted = (
            pipeline(client, *([w.replace("PREFIX", prefix) for w in words] for words in commands))
            for prefix in ("cart", "plain")
        )
        for words, one, other in zip(commands, found, wanted):
            if words[0] == "EXPIRETIME":  # a relative time is counted from another moment
                one, other = (min(at, 0) + (at == 4000000000) for at in (one, other))
            assert comparable(words[0], one) == comparable(words[0], other), words


def test_a_command_that_needs_coordination_is_refused_and_changes_nothing(client):
    names = {"K": "cart:refused", "K2": "cart:second"}
    for form in forms_of(NEED_COORDINATION):
        words = [names.get(word, word) for word in form]
        assert refusal(client, *words).startswith("COORDINATION nothing was done: "), words
    assert "order of arrival" in refusal(client, "RPUSH", "cart:refused", "a")
    client.call("UNWATCH")
    replies = pipeline(client, ("MULTI",), ("INCR", "cart:refused"), ("EXEC",))
    assert "a transaction has to exclude" in str(replies[2])
    assert client.call("EXISTS", *names.values()) == 0


def test_a_client_cache_takes_no_key_that_it_would_never_hear_of(client):
    assert "CLIENT TRACKING" in refusal(
        client, "CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "cart:"
    )
    client.call("CLIENT", "TRACKING", "ON")
    assert client.call("SET", "cart:cached", "v") == "OK"
    assert "CLIENT TRACKING" in refusal(client, "GET", "cart:cached")
    assert "CLIENT TRACKING" in refusal(client, "ASTERIAS.WITH", "r=1", "GET", "cart:cached")
    for options in (["OPTIN"], ["BCAST", "PREFIX", "other:"]):
        client.call("CLIENT", "TRACKING", "OFF")
        client.call("CLIENT", "TRACKING", "ON", *options)
        assert client.call("GET", "cart:cached") == b"v"


def test_limits_and_impossible_choices_are_named(client):
    assert client.call("SET", "cart:large", b"x" * MIB) == "OK"
    assert "ap-value-bytes-max" in refusal(client, "SET", "cart:large", b"x" * (MIB + 1))
    assert "ap-command-arguments-max" in refusal(client, "SADD", "cart:many", *range(32_769))
    assert "ap-command-bytes-max" in refusal(client, "HSET", "cart:h", *9 * ["f", b"x" * MIB])
    for choice, why in [
        ("n=4", "3 owners"),
        ("n=2,r=3", "1 to N"),
        ("linearizable", "no read of it is linearizable"),
        ("context=00", "--conflicts siblings"),
    ]:
        assert why in refusal(client, "ASTERIAS.WITH", choice, "GET", "cart:large")
    assert "keeps no siblings" in refusal(client, "ASTERIAS.SIBLINGS", "cart:large")
    assert client.call("DEL", "cart:large", "cart:many", "cart:h") == 1


def test_writes_with_the_same_context_stay_siblings_until_one_has_seen_them(client):
    def write(context, *words):
        return attempt(client, "ASTERIAS.WITH", f"context={context.decode()}", *words)

    client.call("SET", "notes:1", "first")
    context, values = client.call("ASTERIAS.SIBLINGS", "notes:1")
    assert values == [b"first"]
    assert [write(context, "SET", "notes:1", value) for value in ("left", "right")] == ["OK", "OK"]
    assert client.call("GET", "notes:1") == b"right"
    both, values = client.call("ASTERIAS.SIBLINGS", "notes:1")
    assert values == [b"right", b"left"]
    assert "no context of this key" in str(write(both, "SET", "notes:2", "v"))
    assert write(both, "SET", "notes:1", "merged") == "OK"
    assert write(both, "DEL", "notes:1") == 0
    assert client.call("ASTERIAS.SIBLINGS", "notes:1")[1] == [b"merged"]
    replies = [write(both, "SET", "notes:1", i) for i in range(64)]
    assert replies[:63] == 63 * ["OK"] and "ap-siblings-max" in str(replies[63])


def test_a_key_expires_on_every_copy(cluster, client):
    write_everywhere(client, ("SADD", "cart:brief", "a"), ("PEXPIRE", "cart:brief", 50))
    for node in cluster.nodes:
        with node.resp_client() as reader:
            read = ("ASTERIAS.WITH", "r=1", "EXISTS", "cart:brief")
            poll(lambda: reader.call(*read) == 0, PATIENCE, "the expiry")


def test_commands_on_all_keys_see_each_key_once(client):
    client.call("SELECT", 3)
    keys = {b"cart:%d" % i for i in range(200)} | {b"notes:1", b"plain"}
    write_everywhere(client, *(("SET", key, "v") for key in keys))
    assert client.call("DBSIZE") == len(keys)
    assert sorted(client.call("KEYS", "*")) == sorted(keys)
    assert client.call("RANDOMKEY") in keys
    cursor, scanned = client.call("SCAN", 0, "COUNT", 30)
    while cursor != b"0":
        cursor, page = client.call("SCAN", cursor, "COUNT", 30)
        scanned += page
    assert sorted(scanned) == sorted(keys)
    assert client.call("FLUSHDB") == "OK"
    assert client.call("GET", "plain") is None
    poll(lambda: client.call("KEYS", "*") == [], PATIENCE, "the flush on every copy")


def test_a_keyspace_with_keys_is_dropped_only_by_force_and_comes_back_empty(cluster, client):
    create(cluster, "gone", "--mode", "ap")
    write_everywhere(client, ("SET", "gone:1", "v"))
    code, text = keyspace_output(cluster.nodes[0], "drop", "gone")
    assert code != 0 and "--force" in text, text
    poll(lambda: attempt(client, "GET", "gone:1") == b"v", PATIENCE, "the key that was kept")
    cluster.keyspace("drop", "gone", "--force")
    read = ("GET", "gone:1")
    poll(lambda: patiently(client, *read)[1].get("mode") == "cp", PATIENCE, "the prefix is free")
    create(cluster, "gone", "--mode", "ap")
    assert client.call(*read) is None


def test_http_serves_keys_and_refuses_what_needs_coordination(cluster):
    web, other = Http(cluster.nodes[0]), Http(cluster.nodes[2])
    path = "/v1/kv/cart:web"

    def served(link, *request, choice):
        def answer():
            found = link.ask(*request, asterias_consistency=choice)
            return found.status < 500 and found

        return poll(answer, PATIENCE, f"{request} with {choice}")

    put = served(web, "PUT", path, b"blue", choice="w=3, strict").ok()
    assert put.headers["Asterias-Evidence"] == "mode=ap, node=1, copies=3, strict=true"
    tag, token = put.headers["ETag"], put.headers["Asterias-Token"]
    got = served(other, "GET", path, choice=f"r=1,token={token}").ok()
    assert (got.body, got.headers["ETag"]) == (b"blue", tag)
    assert other.ask("GET", path, if_none_match=tag).status == 304
    for headers in ({"if_match": tag}, {"if_none_match": "*"}, {"idempotency_key": "once"}):
        web.ask("PUT", path, b"red", **headers).refused(422, "COORDINATION nothing was done")
    web.ask("POST", "/v1/transaction", [["INCR", "cart:n"]]).refused(422, "transaction")
    web.ask("GET", "/v1/feed?key=cart:web").refused(422, "reports no changes")
    web.ask("PUT", path, b"x" * (MIB + 1)).refused(413, "ap-value-bytes-max")
    assert web.ask("PUT", path + "?ttl=900", b"green").ok().headers["ETag"] != tag
    assert web.ask("GET", "/v1/kv?prefix=cart:we")["keys"] == ["cart:web"]
    assert web.ask("DELETE", path).ok()["result"] == 1
    served(other, "GET", path, choice="r=3, strict").refused(404)
