#!/usr/bin/python3
"""asterias import and export, DUMP and RESTORE: the content is that of a real Redis, also if
replies are lost and leaders are killed.

    import_export.py record PROGRAM FILE     lets a server write a file for src/wire/rdb/testdata
"""
import contextlib
import json
import pathlib
import select
import shutil
import socket
import subprocess
import sys
import threading

from _cluster import HOST, ROOT, Cluster, free_ports, run
from _resp import Error, Resp, encode
from _tap import Claims, equal, expect, poll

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
# A recorded server runs those that it knows.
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


class Buffered(Resp):
    """For long replies: Resp copies all unread bytes for each item."""

    def __init__(self, address):
        super().__init__(address, 30)
        file = self.socket.makefile("rb")
        self._line, self._exactly = lambda: file.readline()[:-2], file.read


def send(address, commands):
    with Buffered(address) as client:
        client.send(b"".join(encode(*command) for command in commands))
        return [client.reply() for _ in commands]


def fill(address, commands):
    replies = send(address, [("FLUSHALL",), *commands])
    equal([reply for reply in replies if isinstance(reply, Error)], [])


def content(address):
    """{(database, key): (type, deadline, value)}, without the help of DUMP."""
    ways = {
        "string": (["GET"], bytes),
        "list": (["LRANGE", 0, -1], list),
        "set": (["SMEMBERS"], sorted),
        "hash": (["HGETALL"], lambda r: sorted(zip(r[::2], r[1::2]))),
        "zset": (["ZRANGE", 0, -1, "WITHSCORES"], lambda r: (r[::2], [*map(float, r[1::2])])),
    }
    found = {}
    for database in (0, 15):

        def ask(commands):
            return send(address, [("SELECT", database), *commands])[1:]

        keys = ask([("KEYS", "*")])[0]
        kinds = ask(("TYPE", key) for key in keys)
        values = ask((ways[kind][0][0], key, *ways[kind][0][1:]) for key, kind in zip(keys, kinds))
        for key, kind, at, value in zip(keys, kinds, ask(("PEXPIRETIME", k) for k in keys), values):
            found[database, key] = (kind, at, ways[kind][1](value))
    return found


def same(found, wanted):
    equal([key for key in {*found, *wanted} if found.get(key) != wanted.get(key)], [], "differing")


@contextlib.contextmanager
def redis(file, program="redis-server"):
    """The address of a server that has loaded the file, if it exists, and saves to it."""
    address = (HOST, free_ports(1)[0])
    options = ["--bind", HOST, "--port", str(address[1]), "--save", "", "--databases", "17"]
    options += ["--dir", file.parent, "--dbfilename", file.name]

    def serves():
        expect(process.poll() is None, f"{program} has refused {file.name}")
        with contextlib.suppress(OSError):
            return isinstance(send(address, [("DBSIZE",)])[0], int)

    with subprocess.Popen([program, *options], stdout=subprocess.DEVNULL) as process:
        try:
            poll(serves, 30, program)
            yield address
        finally:
            process.kill()


@contextlib.contextmanager
def relay(to, word, count, action=lambda: None, lose=True):
    """An address for one connection to `to`. When the reply to the `count`th `word` arrives, it
    calls the action. Then it loses reply and connection, or else does so at each later `word`."""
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
    expect(acted, f"{word} was not sent {count} times")


def transfer(verb, file, nodes, *options, code=0):
    named = ",".join(f"{host}:{port}" for host, port in nodes)
    done = run(verb, file, "--node", named, "--json", *options)
    equal(done.returncode, code, f"exit code ({done.stderr} {done.stdout[:300]})")
    return json.loads(done.stdout) | {"stderr": done.stderr}


def listed(result):
    return sorted(problem.get("key", problem["reason"]) for problem in result["problems"])


class World:
    def __init__(self, three, one):
        self.three, self.one = three, one.nodes[0].resp
        self.directory = pathlib.Path(one.directory)
        self.doors = [node.resp for node in three.nodes]
        self.small, self.small_content = self.saved("small", SAMPLE)
        self.large, self.large_content = self.saved("large", LARGE + SAMPLE)

    def saved(self, name, commands):
        with redis(self.directory / name) as address:
            fill(address, [*commands, ("SAVE",)])
            return self.directory / name, content(address)

    def beside(self, file):
        return sorted(path.name for path in self.directory.glob(file.name + "*"))


def round_trip(w):
    """Redis to cluster to Redis and to a new cluster: equal content, although leaders are killed"""
    out = w.directory / "out"
    for verb, file, word in (("import", w.large, b"RPUSH"), ("export", out, b"SCAN")):
        leader = w.three.leader("cart")
        with relay(leader.resp, word, 2, leader.kill) as door:
            transfer(verb, file, [door, *w.doors])
        equal(w.beside(file), [file.name])
        leader.start()
        w.three.wait_ready()
    same(content(w.doors[0]), w.large_content)
    with redis(out) as address:
        same(content(address), w.large_content)
    equal(transfer("import", out, [w.one])["imported"], len(w.large_content))
    same(content(w.one), w.large_content)


def resumed(w):
    """an interrupted import or export continues, and half an export does not get the final name"""
    fill(w.one, [])
    out = w.directory / "resumed"
    out.write_bytes(b"the last backup")
    expect("--replace" in transfer("export", out, [w.one], code=2)["error"], "no way out")
    for verb, file, word in (("import", w.large, b"\nSET"), ("export", out, b"DUMP")):
        with relay(w.one, word, 1100) as door:
            transfer(verb, file, [door], "--replace", "--timeout", 0, code=1)
        equal(out.read_bytes(), b"the last backup")
        transfer(verb, file, w.doors, "--replace", "--resume", code=2)  # another cluster
        result = transfer(verb, file, [w.one], "--replace", "--resume")
        expect("continuing after" in result["stderr"], f"{verb} started again")
        equal(result[verb + "ed"], len(w.large_content))
    with redis(out) as address:
        same(content(address), w.large_content)
    with relay(w.one, b"\nSET", 1100) as door:
        transfer("import", w.large, [door], "--replace", "--timeout", 0, code=1)
    fill(w.one, [])
    error = transfer("import", w.large, [w.one], "--replace", "--resume", code=2)["error"]
    expect("without --resume" in error, f"after a flush: {error}")


def existing(w):
    """keys that exist are kept and listed if they differ; --strict refuses, --replace overwrites"""
    fill(w.one, [("SET", "cart:queue", 1), ("SET", "text", "apples"), ("SADD", "set", "", 1, "a")])
    before = content(w.one)
    equal(listed(transfer("import", w.large, [w.one], "--strict", code=5)), ["cart:queue", "text"])
    same(content(w.one), before)
    result = transfer("import", w.large, [w.one], code=4)
    equal((listed(result), result["already_there"]), (["cart:queue", "text"], 1))
    same(content(w.one), w.large_content | before)
    transfer("import", w.large, [w.one], "--replace", "--strict")
    same(content(w.one), w.large_content)


def field_deadlines(address):
    asked = [("HPEXPIRETIME", f"fields{size}", "FIELDS", 3, *"abc") for size in (1, 99)]
    return send(address, [("SELECT", 15), *asked, ("DEL", "fields1", "fields99")])[1:3]


def other_servers(w):
    """files of Redis 6, Redis 8 and Valkey are imported, and what is not taken is listed"""
    for name, more, deadlines in (
        ("redis-6.2", [], [-1, -1, -1]),
        ("redis-8.8", ["array", "module"], [-1, FAR, FAR + 7]),
        ("valkey-9.1", [], [-1, FAR, FAR + 7]),
    ):
        file = shutil.copy(ROOT / f"src/wire/rdb/testdata/{name}.rdb", w.directory)
        fill(w.one, [])
        transfer("import", file, [w.one], "--strict", code=5)
        same(content(w.one), {})
        equal(listed(transfer("import", file, [w.one], code=4)), [*more, "too high"])
        equal(len(send(w.one, [("FUNCTION", "LIST")])[0]), int(name != "redis-6.2"), "libraries")
        asked = [("XPENDING", "stream", "group"), ("XLEN", "stream"), ("DEL", "stream")]
        _, pending, length, _ = send(w.one, [("SELECT", 15), *asked])
        equal((pending[:3], length), ([2, b"1-1", b"1-2"], 2 + (name == "redis-8.8")), name)
        equal(field_deadlines(w.one), 2 * [deadlines], name)
        same(content(w.one), w.small_content)


def exported_fields(w):
    """deadlines of fields are exported for Redis or for Valkey, or are dropped"""
    for form, header in (("redis", b"REDIS0012"), ("Valkey", b"VALKEY080"), ("drop", b"REDIS0009")):
        fill(w.one, [("FUNCTION", "FLUSH"), ("SELECT", 15), *BEYOND[:6]])
        transfer("export", w.directory / form, [w.one], "--field-deadlines", form)
        equal((w.directory / form).read_bytes()[:9], header)
        fill(w.one, [])
        transfer("import", w.directory / form, [w.one])
        equal(field_deadlines(w.one), 2 * [3 * [-1] if form == "drop" else [-1, FAR, FAR + 7]])


def beyond_dump(w):
    """collections above 16 MiB are exported in parts, and a list that changes is listed"""
    values = [bytes([i]) * 2**20 for i in range(17)]
    out = w.directory / "huge"
    fill(w.one, [("HSET", "h", *pair) for pair in enumerate(values)])
    send(w.one, [("HPEXPIREAT", "h", FAR, "FIELDS", 1, 7)])
    transfer("export", out, [w.one])
    fill(w.one, [])
    transfer("import", out, [w.one])
    equal(send(w.one, [("HPEXPIRETIME", "h", "FIELDS", 2, 7, 8)]), [[FAR, -1]])
    expect(send(w.one, [("HGET", "h", i) for i in range(17)]) == values, "the fields differ")
    fill(w.one, [("RPUSH", "l", value) for value in values])

    def push():
        send(w.one, [("LPUSH", "l", values[5])])

    with relay(w.one, b"LRANGE", 2, push) as door:
        transfer("export", out, [door, w.one], "--replace")
    with redis(out) as address:
        expect(send(address, [("LRANGE", "l", 0, -1)]) == [[values[5], *values]], "it differs")
    with relay(w.one, b"WATCH", 1, push, lose=False) as door:
        equal(listed(transfer("export", out, [door], "--replace", code=4)), ["l"])


def too_large(w):
    """values above the limits are listed and leave nothing behind; the largest string is taken"""
    file, _ = w.saved("limits", [
        ("SETRANGE", "fits", 2**24 - 1, "x"),
        ("SETRANGE", "string", 2**24, "x"),
        ("ZADD", "member", -1, "m" * 65537, *(word for i in MANY for word in (i, i))),
    ])
    fill(w.one, [])
    equal(listed(transfer("import", file, [w.one], code=4)), ["member", "string"])
    equal(send(w.one, [("KEYS", "*"), ("STRLEN", "fits")]), [[b"fits"], 2**24])
    equal(transfer("export", file, [w.one], "--replace")["exported"], 1)


def bad_files(w):
    """a truncated, damaged or foreign file is named as such, and nothing is written"""
    good, file = w.large.read_bytes(), w.directory / "bad"
    fill(w.one, [])
    for data, words in (
        (good[:-100], "is truncated"),
        (good.replace(b"apples", b"appels"), "is damaged: its checksum"),
        (b"key,value\r\n", "is not an RDB file"),
    ):
        file.write_bytes(data)
        error = transfer("import", file, [w.one], code=2)["error"]
        expect(error.startswith(f"{file} {words}"), error)
    same(content(w.one), {})


def parts_of_data(w):
    """the base of an append-only directory is listed as incomplete, and a piped file is not"""
    piped, renamed = w.directory / "piped", w.directory / "renamed"
    with redis(w.directory / "appending") as address:
        fill(address, [("SET", "balance", 100), ("CONFIG", "SET", "appendonly", "yes")])
        poll(lambda: b"aof_rewrite_in_progress:0" in send(address, [("INFO",)])[0], 30, "a base")
        fill(address, [("SET", "balance", 5), ("CONFIG", "SET", "repl-diskless-sync-delay", 0)])
        fetch = ["redis-cli", "-h", HOST, "-p", str(address[1]), "--rdb", "-"]
        piped.write_bytes(subprocess.run(fetch, capture_output=True, timeout=60, check=True).stdout)
    (base,) = w.directory.glob("appendonlydir/*.base.rdb")
    fill(w.one, [])
    for file in (shutil.copy(base, renamed), shutil.copy(w.small, base)):
        (problem,) = listed(transfer("import", file, [w.one], "--strict", code=5))
        expect("incr.aof" in problem, problem)
    same(content(w.one), {})
    transfer("import", piped, [w.one], "--strict")
    equal(send(w.one, [("GET", "balance")]), [b"5"])
    transfer("import", renamed, [w.one], "--replace", code=4)


def payloads(w):
    """Redis and Asterias restore what the other dumps, alone and in a transaction"""
    wanted = {k: v for k, v in w.small_content.items() if k[0] == 0}
    wanted[0, b"scores"] = w.large_content[0, b"scores"]
    with redis(w.large) as real:
        for multi, (source, target) in zip((0, 0, 1, 1), 2 * [(real, w.one), (w.one, real)]):
            begin, end = multi * [("MULTI",)], multi * [("EXEC",)]
            dumps = send(source, [*begin, *(("DUMP", key) for _, key in wanted), *end])
            restores = [
                ("RESTORE", key, max(0, wanted[0, key][1]), dump, "ABSTTL")
                for (_, key), dump in zip(wanted, dumps[-1] if multi else dumps)
            ]
            fill(target, [*begin, *restores, *end])
            same(content(target), wanted)
        scores = restores[-1][3]
        options = [
            ("RESTORE", "text", 0, scores),
            ("RESTORE", "text", 0, scores, "REPLACE"),
            ("TTL", "text"),
            ("RESTORE", "text", 900_000, scores, "REPLACE"),
            ("EXPIRE", "text", 901, "GT"),
            ("RESTORE", "text", 1, scores, "REPLACE", "ABSTTL"),
            ("EXISTS", "text"),
        ]
        equal(repr(send(w.one, options)), repr(send(real, options)))


def main():
    if sys.argv[1:2] == ["record"]:
        file = pathlib.Path(sys.argv[3]).resolve()
        file.unlink(missing_ok=True)
        with redis(file, sys.argv[2]) as address:
            equal(send(address, [*SAMPLE, *BEYOND, ("SAVE",)])[-1], "OK")
        return
    claims = Claims()
    with Cluster(keyspaces=["cart"]) as three, Cluster(1) as one:
        world = World(three, one)
        claims.run([round_trip, resumed, existing, other_servers, exported_fields], world)
        claims.run([beyond_dump, too_large, bad_files, parts_of_data, payloads], world)
    claims.end()


if __name__ == "__main__":
    main()
