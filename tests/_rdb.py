"""Sample data and helpers for the tests that move data between Redis and Asterias.

This lets a server write a file for src/wire/rdb/testdata:

    /usr/bin/python3 tests/_rdb.py PROGRAM FILE
"""
import contextlib
import json
import pathlib
import select
import socket
import sys
import threading

from _cluster import HOST, run
from _redis_server import redis_server
from _resp import Error, send
from _tap import PATIENCE, poll

FAR = 4_000_000_000_000  # a deadline
EDGES = [sign * 2**bits for bits in (7, 12, 15, 23, 31, 62) for sign in (1, -1)]
NUMBERS = [0, 12, 13, *(edge - less for edge in EDGES for less in (0, 1))]
TEXTS = ["", "007", "-0", b"\0\xff\r\n", *(n * "x" for n in (63, 64, 300, 4096, 16378, 20000))]
SCORES = ["inf", "-inf", "0.1", "-3", "1e300", "4.9e-324"]
SAMPLE = [
    ("SET", "text", "apples", "PXAT", FAR),
    ("MSET", "", "", b"\xff\n", -70000, 12, "1.50", "long", "abc" * 9000),
    ("RPUSH", "cart:list", *NUMBERS, *TEXTS, 0),
    *(("SADD", f"numbers{bits}", 1, -(2**bits)) for bits in (3, 20, 40)),
    ("SADD", "set", "a", 1, ""),
    ("SADD", "large set", *TEXTS),
    ("HSET", "cart:hash", *NUMBERS[1:]),
    ("HSET", "large hash", *TEXTS),
    ("ZADD", "zset", *(word for pair in zip(SCORES, NUMBERS) for word in pair)),
    ("ZADD", "large zset", *(word for pair in zip(SCORES, TEXTS[1:]) for word in pair)),
    ("PEXPIREAT", "zset", FAR + 1),
    ("SELECT", 15),
    ("RPUSH", "elsewhere", "a"),
]
# A server that writes a file of test data runs those of these commands that it knows.
BEYOND = [
    *(("HSET", f"fields{size}", "a", 1, "b", size * "v", "c", 3) for size in (1, 99)),
    *(("HPEXPIREAT", f"fields{size}", FAR, "FIELDS", 1, "b") for size in (1, 99)),
    *(("HPEXPIREAT", f"fields{size}", FAR + 7, "FIELDS", 1, "c") for size in (1, 99)),
    *(("XADD", "stream", f"1-{i}", "a", "b") for i in (1, 2)),
    ("XGROUP", "CREATE", "stream", "group", 0),
    ("XREADGROUP", "GROUP", "group", "reader", "STREAMS", "stream", ">"),
    ("XNACK", "stream", "group", "FAIL", "IDS", 1, "1-1"),
    ("XADD", "stream", "IDMP", "producer", "id", "*", "a", "b"),
    ("ARINSERT", "array", "a longer text", 12, 1.5, "ab"),
    ("VADD", "module", "VALUES", 2, 1, 2, "e"),
    ("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() end)"),
    ("SELECT", 16),
    ("SET", "too high", 1),
]
MANY = range(2500)  # elements for three parts of an import
LARGE = [
    ("RPUSH", "cart:queue", *MANY),
    ("PEXPIREAT", "cart:queue", FAR),
    ("SADD", "members", *MANY),
    ("HSET", "fields", *(word for i in MANY for word in (i, -i))),
    ("ZADD", "scores", *(word for i in MANY for word in (i / 7, i))),
    *(("SET", f"{'cart:' * (i % 2)}{i}", f"{i:1500}") for i in range(1200)),
]


def fill(address, commands):
    replies = send(address, [("FLUSHALL",), *commands])
    assert [reply for reply in replies if isinstance(reply, Error)] == []


@contextlib.contextmanager
def redis(file, program="redis-server"):
    """Yields the address of a server that has loaded the file, if it exists, and saves to it."""
    options = ["--databases", 17, "--dir", file.parent, "--dbfilename", file.name]
    with redis_server(*options, program=program) as address:
        poll(lambda: isinstance(send(address, [("DBSIZE",)])[0], int), PATIENCE, f"loading {file}")
        yield address


@contextlib.contextmanager
def relay(to, word, count, action=lambda: None, lose=True):
    """Yields an address that relays one connection to `to`.

    When the reply to the `count`th `word` arrives, the relay calls the action, and drops the reply
    and the connection. With `lose=False` it continues, and calls the action for each later `word`.
    """
    acted = []

    def carry():
        near, _ = listener.accept()
        listener.close()
        seen = 0
        with near, socket.create_connection(to) as far:
            while data := (ready := select.select([near, far], [], [])[0][0]).recv(1 << 20):
                if ready is near:
                    seen += data.count(word)
                elif seen >= count + len(acted):
                    acted.append(action())
                    if lose:
                        return
                (far if ready is near else near).sendall(data)

    with socket.create_server((HOST, 0)) as listener:
        threading.Thread(target=carry, daemon=True).start()
        yield listener.getsockname()
    assert acted, f"{word} was not sent {count} times"


def transfer(verb, file, nodes, *options, code=0):
    named = ",".join(f"{host}:{port}" for host, port in nodes)
    done = run(verb, file, "--node", named, "--json", *options, code=code)
    return json.loads(done.stdout) | {"stderr": done.stderr}


if __name__ == "__main__":
    target = pathlib.Path(sys.argv[2]).resolve()
    target.unlink(missing_ok=True)
    with redis(target, sys.argv[1]) as server:
        assert send(server, [*SAMPLE, *BEYOND, ("SAVE",)])[-1] == "OK"
