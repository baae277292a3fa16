"""`asterias import` and `export`, DUMP and RESTORE preserve the content of a real Redis."""
import collections
import shutil
import subprocess

import pytest
from _background import beside
from _cli import asterias
from _cluster import HOST, ROOT, SMALL_VALUES
from _rdb import BEYOND, FAR, LARGE, MANY, SAMPLE, fill, redis, relay, transfer
from _resp import send
from _tap import PATIENCE, poll

pytestmark = [pytest.mark.together, pytest.mark.long]

Saved = collections.namedtuple("Saved", "file content")


def content(address):
    """Reads {(database, key): (type, deadline, value)} without DUMP."""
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


def saved(file, commands):
    """Lets a Redis server run the commands and write the file."""
    with redis(file) as address:
        fill(address, [*commands, ("SAVE",)])
        return Saved(file, content(address))


def listed(result):
    return sorted(problem.get("key", problem["reason"]) for problem in result["problems"])


@pytest.fixture(scope="module")
def small(tmp_path_factory):
    return saved(tmp_path_factory.mktemp("rdb") / "small", SAMPLE)


@pytest.fixture(scope="module")
def large(tmp_path_factory):
    return saved(tmp_path_factory.mktemp("rdb") / "large", LARGE + SAMPLE)


@pytest.fixture(scope="module")
def three(start_shared):
    return start_shared(keyspaces=["cart"])


@pytest.fixture
def one(start_cluster):
    """The Redis address of a new cluster of one node."""
    return start_cluster(nodes=1).nodes[0].resp


def forbid_snapshots(address):
    assert send(address, [("ACL", "SETUSER", "default", "-sync")]) == ["OK"]


def test_an_export_has_each_transaction_whole(one, workdir):
    def pay(stop):
        while not stop.is_set():
            send(one, [("MULTI",), ("DECR", "a"), ("INCR", "z"), ("EXEC",)])

    fill(one, [("MSET", "a", 0, "z", 0), *(("SET", f"m{i}", i) for i in range(5000))])
    with beside(pay):
        result = transfer("export", workdir / "moment", [one])
    with redis(workdir / "moment") as address:
        assert sum(map(int, send(address, [("MGET", "a", "z")])[0])) == 0
    assert result["snapshot"]


def test_a_round_trip_keeps_the_content_while_leaders_are_killed(three, one, large, workdir):
    out = workdir / "out"
    for verb, file, word in (("import", large.file, b"RPUSH"), ("export", out, b"SYNC")):
        leader = three.leader("cart")
        with relay(leader.resp, word, 1 + (verb == "import"), leader.kill) as relayed:
            transfer(verb, file, [relayed, *(node.resp for node in three.nodes)])
        assert list(file.parent.glob(file.name + "*")) == [file]
        three.revive(leader)
    assert content(three.nodes[0].resp) == large.content
    with redis(out) as address:
        assert content(address) == large.content
    assert transfer("import", out, [one])["imported"] == len(large.content)
    assert content(one) == large.content


def test_an_interrupted_import_or_export_resumes_and_keeps_the_old_file(three, one, large, workdir):
    out, other_cluster = workdir / "resumed", three.nodes[0].resp
    out.write_bytes(b"the last backup")
    forbid_snapshots(one)
    assert "--replace" in transfer("export", out, [one], code=2)["error"]
    for verb, file, word in (("import", large.file, b"\nSET"), ("export", out, b"DUMP")):
        with relay(one, word, 1100) as relayed:
            transfer(verb, file, [relayed], "--replace", "--timeout", 0, code=1)
        assert out.read_bytes() == b"the last backup"
        transfer(verb, file, [other_cluster], "--replace", "--resume", code=2)
        result = transfer(verb, file, [one], "--replace", "--resume")
        assert "continuing after" in result["stderr"]
        assert result[verb + "ed"] == len(large.content)
    with redis(out) as address:
        assert content(address) == large.content
    with relay(one, b"\nSET", 1100) as relayed:
        transfer("import", large.file, [relayed], "--replace", "--timeout", 0, code=1)
    fill(one, [])
    error = transfer("import", large.file, [one], "--replace", "--resume", code=2)["error"]
    assert "without --resume" in error


def test_existing_keys_are_kept_and_listed_unless_strict_or_replace_is_given(one, large):
    fill(one, [("SET", "cart:queue", 1), ("SET", "text", "apples"), ("SADD", "set", "", 1, "a")])
    before = content(one)
    refused = transfer("import", large.file, [one], "--strict", code=5)
    assert listed(refused) == ["cart:queue", "text"]
    assert content(one) == before
    result = transfer("import", large.file, [one], code=4)
    assert (listed(result), result["already_there"]) == (["cart:queue", "text"], 1)
    assert content(one) == large.content | before
    transfer("import", large.file, [one], "--replace", "--strict")
    assert content(one) == large.content


def field_deadlines(address):
    asked = [("HPEXPIRETIME", f"fields{size}", "FIELDS", 3, *"abc") for size in (1, 99)]
    return send(address, [("SELECT", 15), *asked, ("DEL", "fields1", "fields99")])[1:3]


@pytest.mark.parametrize(
    "name, more, deadlines",
    [
        ("redis-6.2", [], [-1, -1, -1]),
        ("redis-8.8", ["array", "module"], [-1, FAR, FAR + 7]),
        ("valkey-9.1", [], [-1, FAR, FAR + 7]),
    ],
)
def test_a_file_of_another_server_is_imported_and_what_is_left_out_is_listed(
    one, small, workdir, name, more, deadlines
):
    file = shutil.copy(ROOT / f"src/wire/rdb/testdata/{name}.rdb", workdir)
    transfer("import", file, [one], "--strict", code=5)
    assert content(one) == {}
    assert listed(transfer("import", file, [one], code=4)) == [*more, "too high"]
    assert len(send(one, [("FUNCTION", "LIST")])[0]) == int(name != "redis-6.2")
    asked = [("XPENDING", "stream", "group"), ("XLEN", "stream"), ("DEL", "stream")]
    _, pending, length, _ = send(one, [("SELECT", 15), *asked])
    assert (pending[:3], length) == ([2, b"1-1", b"1-2"], 2 + (name == "redis-8.8")), name
    assert field_deadlines(one) == 2 * [deadlines], name
    assert content(one) == small.content


@pytest.mark.parametrize(
    "form, header", [("redis", b"REDIS0012"), ("Valkey", b"VALKEY080"), ("drop", b"REDIS0009")]
)
def test_field_deadlines_are_exported_for_redis_or_valkey_or_dropped(one, workdir, form, header):
    fill(one, [("SELECT", 15), *BEYOND[:6]])
    transfer("export", workdir / form, [one], "--field-deadlines", form)
    assert (workdir / form).read_bytes()[:9] == header
    fill(one, [])
    transfer("import", workdir / form, [one])
    assert field_deadlines(one) == 2 * [3 * [-1] if form == "drop" else [-1, FAR, FAR + 7]]


def test_a_collection_above_16_mib_is_exported_in_parts_and_listed_if_it_changes(one, workdir):
    values = [bytes([i]) * 2**20 for i in range(17)]
    out = workdir / "huge"
    forbid_snapshots(one)
    fill(one, [("HSET", "h", *pair) for pair in enumerate(values)])
    send(one, [("HPEXPIREAT", "h", FAR, "FIELDS", 1, 7)])
    transfer("export", out, [one])
    fill(one, [])
    transfer("import", out, [one])
    assert send(one, [("HPEXPIRETIME", "h", "FIELDS", 2, 7, 8)]) == [[FAR, -1]]
    assert send(one, [("HGET", "h", i) for i in range(17)]) == values
    fill(one, [("RPUSH", "l", value) for value in values])

    def push():
        send(one, [("LPUSH", "l", values[5])])

    with relay(one, b"LRANGE", 2, push) as relayed:
        transfer("export", out, [relayed, one], "--replace")
    with redis(out) as address:
        assert send(address, [("LRANGE", "l", 0, -1)]) == [[values[5], *values]]
    with relay(one, b"WATCH", 1, push, lose=False) as relayed:
        assert listed(transfer("export", out, [relayed], "--replace", code=4)) == ["l"]


def test_values_above_the_limits_are_listed_and_leave_nothing_behind(start_cluster, workdir):
    one = start_cluster(nodes=1, options=SMALL_VALUES).nodes[0].resp
    file, _ = saved(workdir / "limits", [
        ("SETRANGE", "fits", 2**24 - 1, "x"),
        ("SETRANGE", "string", 2**24, "x"),
        ("ZADD", "member", -1, "m" * 65537, *(word for i in MANY for word in (i, i))),
    ])
    assert listed(transfer("import", file, [one], code=4)) == ["member", "string"]
    assert send(one, [("KEYS", "*"), ("STRLEN", "fits")]) == [[b"fits"], 2**24]
    assert transfer("export", file, [one], "--replace")["exported"] == 1


def test_a_truncated_damaged_or_foreign_file_is_named_and_nothing_is_written(one, large, workdir):
    good, file = large.file.read_bytes(), workdir / "bad"
    for data, words in (
        (good[:-100], "is truncated"),
        (good.replace(b"apples", b"appels"), "is damaged: its checksum"),
        (b"key,value\r\n", "is not an RDB file"),
    ):
        file.write_bytes(data)
        error = transfer("import", file, [one], code=2)["error"]
        assert error.startswith(f"{file} {words}"), error
    assert content(one) == {}


def test_the_base_of_an_append_only_file_is_incomplete_but_a_piped_file_is_not(one, small, workdir):
    piped, renamed = workdir / "piped", workdir / "renamed"
    with redis(workdir / "appending") as address:
        fill(address, [("SET", "balance", 100), ("CONFIG", "SET", "appendonly", "yes")])
        poll(
            lambda: b"aof_rewrite_in_progress:0" in send(address, [("INFO",)])[0],
            PATIENCE,
            "a base",
        )
        fill(address, [("SET", "balance", 5), ("CONFIG", "SET", "repl-diskless-sync-delay", 0)])
        fetch = ["redis-cli", "-h", HOST, "-p", str(address[1]), "--rdb", "-"]
        fetched = subprocess.run(fetch, capture_output=True, timeout=PATIENCE, check=True)
        piped.write_bytes(fetched.stdout)
    (base,) = workdir.glob("appendonlydir/*.base.rdb")
    for file in (shutil.copy(base, renamed), shutil.copy(small.file, base)):
        (problem,) = listed(transfer("import", file, [one], "--strict", code=5))
        assert "incr.aof" in problem, problem
    assert content(one) == {}
    transfer("import", piped, [one], "--strict")
    assert send(one, [("GET", "balance")]) == [b"5"]
    transfer("import", renamed, [one], "--replace", code=4)


def test_redis_and_asterias_restore_what_the_other_dumps_also_in_a_transaction(one, small, large):
    wanted = {k: v for k, v in small.content.items() if k[0] == 0}
    wanted[0, b"scores"] = large.content[0, b"scores"]
    with redis(large.file) as real:
        for multi, (source, target) in zip((0, 0, 1, 1), 2 * [(real, one), (one, real)]):
            begin, end = multi * [("MULTI",)], multi * [("EXEC",)]
            dumps = send(source, [*begin, *(("DUMP", key) for _, key in wanted), *end])
            restores = [
                ("RESTORE", key, max(0, wanted[0, key][1]), dump, "ABSTTL")
                for (_, key), dump in zip(wanted, dumps[-1] if multi else dumps)
            ]
            fill(target, [*begin, *restores, *end])
            assert content(target) == wanted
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
        assert repr(send(one, options)) == repr(send(real, options))


def test_a_repeated_import_brings_no_deleted_key_back(one, tmp_path):
    first = [("SET", "session", 1), ("RPUSH", "jobs", *range(3000)), ("SET", "stays", 1)]
    transfer("import", saved(tmp_path / "first", first).file, [one])
    assert send(one, [("DEL", "session", "jobs")]) == [2]
    later = saved(tmp_path / "later", [*first, ("SET", "new", 1)]).file
    assert listed(transfer("import", later, [one], "--strict", code=5)) == ["jobs", "session"]
    for imported in 1, 0:
        again = transfer("import", later, [one], code=4)
        assert (listed(again), again["imported"]) == (["jobs", "session"], imported)
    assert sorted(send(one, [("KEYS", "*")])[0]) == [b"new", b"stays"]

    assert transfer("import", later, [one], "--replace")["imported"] == 4
    assert send(one, [("FLUSHALL",)]) == ["OK"]
    assert transfer("import", later, [one])["imported"] == 4


def test_a_repeated_import_writes_a_key_that_was_refused(start_cluster, tmp_path):
    (node,) = start_cluster(nodes=1).nodes
    asterias(node, "keyspace", "create", "basket", "--mode", "ap")
    file = saved(tmp_path / "source", [("HSET", "basket:1", "a", "b"), ("SET", "other", 1)]).file
    assert listed(transfer("import", file, [node.resp], code=4)) == ["basket:1"]
    asterias(node, "keyspace", "drop", "basket", "--force")
    assert transfer("import", file, [node.resp])["imported"] == 1


def test_a_repeated_import_lists_the_keys_that_its_source_has_lost(one, tmp_path):
    stays = [("SET", "stays", 1), ("SET", "renewed", 1)]
    first = [*stays, ("SET", "session", 1, "EX", 9000), ("RPUSH", "jobs", "pay")]
    transfer("import", saved(tmp_path / "first", first).file, [one])
    transfer("import", saved(tmp_path / "other", [("SET", "other", 1)]).file, [one])
    later = saved(tmp_path / "later", [*stays, ("EXPIRE", "renewed", 9000)]).file
    assert listed(transfer("import", later, [one], "--replace", code=4)) == ["jobs", "session"]
    assert send(one, [("DEL", "session", "jobs")]) == [2]
    transfer("import", later, [one], "--replace")


def test_a_repeated_import_brings_no_deleted_library_back(one, tmp_path):
    code = "#!lua name=retired\nredis.register_function('retired', function() return 1 end)"
    file = saved(tmp_path / "first", [("FUNCTION", "LOAD", code)]).file
    transfer("import", file, [one])
    assert send(one, [("FUNCTION", "DELETE", "retired")]) == ["OK"]
    transfer("import", file, [one], code=4)
    assert send(one, [("FUNCTION", "LIST", "LIBRARYNAME", "retired")]) == [[]]
    transfer("import", file, [one], "--replace")
    assert send(one, [("FUNCTION", "DELETE", "retired")]) == ["OK"]


def test_a_large_source_is_recognized_and_another_one_is_imported(one, tmp_path):
    def many(stem):
        return saved(tmp_path / stem, [("SET", f"{stem}{i}", i) for i in range(20_000)]).file

    file, deleted = many("a"), sorted(f"a{i}" for i in range(100))
    transfer("import", file, [one])
    assert send(one, [("DEL", *deleted)]) == [100]
    assert transfer("import", many("b"), [one])["imported"] == 20_000
    assert listed(transfer("import", file, [one], code=4)) == deleted
