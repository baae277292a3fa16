"""`redis-cli --rdb` receives a file of one moment, which a redis-server loads."""
import concurrent.futures
import socket
import subprocess
import threading

import pytest
from _modes import create
from _rdb import FAR, LARGE, MANY, SAMPLE, fill, redis, transfer
from _resp import encode, pipeline, refusal, send
from _tap import PATIENCE, poll

pytestmark = pytest.mark.together

LIBRARY = "#!lua name=lib\nredis.register_function('f', function() return 7 end)"
STREAM = [
    *(("XADD", "stream", number + 1, "f", number % 7 * 300 * "v") for number in MANY),
    *(("XGROUP", "CREATE", "stream", group, 0) for group in ("g", "unread", "")),
    ("XREADGROUP", "GROUP", "g", "ann", "COUNT", 1200, "STREAMS", "stream", ">"),
    ("XREADGROUP", "GROUP", "g", "bob", "COUNT", 3, "STREAMS", "stream", ">"),
    ("XREADGROUP", "GROUP", "", "", "COUNT", 2, "STREAMS", "stream", ">"),
    *(("XNACK", "stream", group, "FAIL", "IDS", 1, 2) for group in ("g", "")),
    ("XDEL", "stream", 5),
    ("XADD", "empty", "MAXLEN", 0, 7, "f", "v"),
]
READS = {
    "string": lambda ask, key: ask("GET", key),
    "list": lambda ask, key: ask("LRANGE", key, 0, -1),
    "set": lambda ask, key: set(ask("SMEMBERS", key)),
    "hash": lambda ask, key: dict(zip(*2 * [iter(ask("HGETALL", key))])),
    "zset": lambda ask, key: [
        float(item) if i % 2 else item
        for i, item in enumerate(ask("ZRANGE", key, 0, -1, "WITHSCORES"))
    ],
    "stream": lambda ask, key: (
        ask("XRANGE", key, "-", "+"),
        [
            (group[1], group[7], [row[:2] + row[3:] for row in pending])
            for group in ask("XINFO", "GROUPS", key)
            for pending in [ask("XPENDING", key, group[1], "-", "+", 9999)]
        ],
    ),
}


@pytest.fixture(scope="module")
def cluster(start_shared):
    cluster = start_shared(nodes=1, shards=2, keyspaces=["cart"])
    cluster.divide(3)
    create(cluster, "likes", "--mode", "ap")
    return cluster


@pytest.fixture
def ours(cluster):
    return cluster.nodes[0].resp


def download(address, file, option="--rdb"):
    command = ["redis-cli", "-h", address[0], "-p", str(address[1]), option, file]
    subprocess.run(command, check=True, capture_output=True, timeout=PATIENCE)
    return file


def content(address):
    found = {}
    for database in 0, 15:
        select = ("SELECT", database)

        def ask(*words):
            return send(address, [select, words])[1]

        keys = ask("KEYS", "*")
        about = [(name, key) for key in keys for name in ("TYPE", "PEXPIRETIME", "GET")]
        replies = send(address, [select, *about])[1:]
        for key, kind, deadline, text in zip(keys, replies[::3], replies[1::3], replies[2::3]):
            found[database, key] = deadline, text if kind == "string" else READS[kind](ask, key)
    return found


def test_redis_loads_all_types_deadlines_databases_and_functions(ours, tmp_path):
    ring = [("SET", "likes:a", 1, "PXAT", FAR), ("SADD", "likes:b", 1, 2)]
    large = [("RPUSH", "wide", *20 * [100_000 * "x"]), ("FUNCTION", "LOAD", "REPLACE", LIBRARY)]
    fill(ours, [*LARGE, *STREAM, *large, *ring, *SAMPLE, ("SET", "likes:c", 3)])
    with redis(download(ours, tmp_path / "all.rdb")) as theirs:
        assert content(theirs) == content(ours)
        assert send(theirs, [("FCALL", "f", 0)]) == [7]
    with redis(download(ours, tmp_path / "functions.rdb", "--functions-rdb")) as theirs:
        assert send(theirs, [("DBSIZE",), ("FCALL", "f", 0)]) == [0, 7]


def test_the_file_has_the_deadlines_of_fields(ours, tmp_path):
    """Redis 7.0 cannot load these, so the import does."""
    fields = [word for number in MANY for word in (number, number)]
    dated = [("HPEXPIREAT", key, FAR, "FIELDS", 1, 1) for key in ("small", "large")]
    fill(ours, [("HSET", "small", 1, 1, 2, 2), ("HSET", "large", *fields), *dated])
    file = download(ours, tmp_path / "fields.rdb")
    fill(ours, [])
    assert transfer("import", file, [ours])["imported"] == 2
    asked = [("HPEXPIRETIME", key, "FIELDS", 2, 1, 2) for key in ("small", "large")]
    assert send(ours, [*asked, ("HLEN", "large")]) == [[FAR, -1], [FAR, -1], len(MANY)]


def test_the_file_has_each_transaction_over_groups_whole_or_not_at_all(cluster, ours, tmp_path):
    keys, done = ["cart:n", *"abcdef"], threading.Event()
    fill(ours, [])

    def count():
        with cluster.nodes[0].resp_client() as client:
            while not done.is_set():
                pipeline(client, ["MULTI"], *(["INCR", key] for key in keys), ["EXEC"])

    with concurrent.futures.ThreadPoolExecutor() as pool:
        counting = pool.submit(count)
        try:
            poll(lambda: send(ours, [("GET", "a")])[0], PATIENCE, "the first transaction")
            files = [download(ours, tmp_path / f"{number}.rdb") for number in range(3)]
        finally:
            done.set()
        counting.result()
    for file in files:
        with redis(file) as theirs:
            (counts,) = send(theirs, [("MGET", *keys)])
            assert counts[0] and len(set(counts)) == 1


def test_a_client_that_does_not_read_holds_little_memory_and_no_other_client(cluster, ours):
    fill(ours, [("SETRANGE", number, 2**20, "x") for number in range(48)])
    with cluster.nodes[0].resp_client() as slow, cluster.nodes[0].resp_client() as other:
        slow.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        slow.call("REPLCONF", "capa", "eof", "rdb-only", 1)
        slow.send(encode("SYNC"))

        def unsent():
            (line,) = [one for one in other.call("CLIENT", "LIST").split(b"\n") if b"=sync" in one]
            return int(line.split(b" omem=")[1].split()[0])

        poll(lambda: unsent() > 2**20, PATIENCE, "a full connection", ignoring=ValueError)
        assert other.call("FLUSHALL") == "OK"
        assert unsent() < 4 * 2**20
        received = slow.socket.makefile("rb").read()
        assert len(received) > 48 * 2**20 and received[-40:] == received[5:45]


def test_a_replica_is_refused(cluster):
    with cluster.nodes[0].resp_client() as client:
        assert "redis-cli --rdb" in refusal(client, "SYNC")
        assert client.call("PING") == "PONG"
