"""A restore to a moment has whole transactions over all features, and nothing from later."""
import datetime
import functools
import os
import random
import re
import shutil

import pytest
from _background import beside, counts_until
from _backup import Running, ask, content_of, done, refused, resp, same, write
from _cli import CHECK_FAILED, REFUSED, USAGE, told
from _cluster import PATIENT, run
from _locks import fields
from _modes import create
from _tap import PATIENCE, poll
from _topics import read_all

pytestmark = pytest.mark.together
ACCOUNTS = [f"{prefix}account{i}" for prefix in ("", "bank:") for i in range(4)]


def text_of(millis, hours=0):
    zone = datetime.timezone(datetime.timedelta(hours=hours))
    whole = datetime.datetime.fromtimestamp(millis // 1000, zone)
    return whole.replace(microsecond=millis % 1000 * 1000).isoformat(" ", "milliseconds")


def moment_now(cluster, store):
    """The time of a stored moment that has all acknowledged writes."""
    told(cluster.nodes[0], "backup", "now")
    return done("backup", "list", store)["timelines"][0]["windows"][-1]["to_ms"]


def test_a_moment_under_load_has_no_half_transfer(start_cluster, tmp_path, seed):
    source, store = start_cluster(nodes=1, keyspaces=["bank"], options=PATIENT), tmp_path / "store"
    write(source, ("MSET", *(word for key in ACCOUNTS for word in (key, 100))))
    write(source, ("TOPIC.CREATE", "log"), ("QUEUE.CREATE", "mail"), ("FILE.CREATE", "bills"))
    told(source.nodes[0], "backup", "schedule", store, "--unencrypted")

    def transfer(number, stop):
        chance = random.Random(seed + number)
        with source.nodes[0].resp_client(PATIENCE) as client:
            for count in counts_until(stop):
                payer, payee = chance.sample(ACCOUNTS, 2)
                amount, bill = chance.randint(1, 1000), f"bills/{number}/{count}"
                client.call("FILE.PUT", bill, bill * (2000 if count % 16 == 0 else 1))
                for words in (
                    ["MULTI"],
                    ["DECRBY", payer, amount],
                    ["INCRBY", payee, amount],
                    ["RPUSH", "paid", bill],
                    ["QUEUE.PUT", "mail", bill],
                    ["TOPIC.APPEND", "log", bill],
                ):
                    client.call(*words)
                assert len(client.call("EXEC")) == 5

    with beside(*(functools.partial(transfer, number) for number in range(3))):
        (before,) = poll(
            lambda: [n for n in ask(source, ("LLEN", "paid")) if n], PATIENCE, "a transfer"
        )
        with beside(lambda _: source.divide(2)):
            moment = moment_now(source, store)
    source.nodes[0].kill()

    new = start_cluster(nodes=1, options=PATIENT)
    restored = done("restore", store, "--to", text_of(moment, hours=2), *resp(new))
    assert restored["id"] == text_of(moment).replace(" ", "T").replace("+00:00", "Z")
    balances, paid, mail = ask(
        new, ("MGET", *ACCOUNTS), ("LRANGE", "paid", 0, -1), ("QUEUE.INFO", "mail")
    )
    assert sum(map(int, balances)) == 100 * len(ACCOUNTS)
    assert before <= len(paid) == fields(mail)["ready"] == len(read_all(new.nodes[0], "log"))
    contents = ask(new, *[("FILE.GET", bill) for bill in paid])
    assert all(content.startswith(bill) for bill, content in zip(paid, contents))


@pytest.fixture(scope="module")
def history(start_shared, tmp_path_factory):
    """A store, the content at its first time, and that time. Later, all keys were deleted."""
    source, store = start_shared(nodes=1, options=PATIENT), tmp_path_factory.mktemp("s") / "store"
    create(source, "ring", "--mode", "ap")
    write(source, ("HSET", "ring:h", *range(600)), ("SET", "ring:s", 1, "EX", 9000))
    write(source, ("RPUSH", "old", *range(1500)), ("SET", "ttl", 1, "EX", 9000))
    told(source.nodes[0], "backup", "schedule", store, "--unencrypted")
    source.keyspace("create", "cart")
    source.keyspace("set", "cart", "--bytes-max", "1GiB")
    write(source, ("RENAME", "old", "list"), ("HDEL", "ring:h", 2), ("SET", "cart:1", "apples"))
    write(source, ("ASTERIAS.REQUEST", "me", 1, "INCR", "n"), ("SELECT", 9), ("SET", "nine", 9))
    wanted, first = content_of(source), moment_now(source, store)
    write(source, ("FLUSHALL",), ("SET", "cart:1", "pears"))
    moment_now(source, store)
    source.nodes[0].kill()
    return store, wanted, first


def test_the_time_chooses_between_the_states(history, start_cluster, tmp_path):
    store, wanted, first = history
    new = start_cluster(nodes=1, options=PATIENT)
    restore = ("restore", store, "--temp-dir", tmp_path, *resp(new))
    refused(CHECK_FAILED, "The earliest one is", *restore, "--to", "2001-02-03 04:05")
    refused(CHECK_FAILED, "The latest one is", *restore, "--to", text_of(first + 3_600_000))
    refused(USAGE, "--to takes", *restore, "--to", "monday")
    refused(USAGE, "16 digits", *restore, "--timeline", "7098")
    for zone, time, warns in (("CET-1", "", True), ("CET-1", "+01", False), ("UTC", "", False)):
        ended = run(*restore, "--to", "2001-02-03 04:05" + time, env=os.environ | {"TZ": zone})
        assert ("append +0100" in ended.stderr) == warns, ended.stderr
    done(*restore, "--to", text_of(first))
    same(content_of(new), wanted)
    assert ask(new, ("ASTERIAS.REQUEST", "me", 1, "INCR", "n")) == [1]
    limits = {k["name"]: k["bytes_max"] for k in new.keyspace("list")["keyspaces"]}
    assert limits["cart"] == 1 << 30
    refused(REFUSED, "holds keys", *restore)
    done(*restore, "--keyspace", "cart", "--as", "later")
    assert ask(new, ("MGET", "cart:1", "later:1")) == [[b"apples", b"pears"]]
    assert list(tmp_path.iterdir()) == [], "the temporary engine is deleted"


def test_an_age_counts_from_before_the_passphrase_is_given(start_cluster, tmp_path):
    cluster, store, pipe = start_cluster(nodes=1), tmp_path / "store", tmp_path / "pipe"
    environment = os.environ | {"ASTERIAS_BACKUP_PASSPHRASE": "words"}
    told(cluster.nodes[0], "backup", "schedule", store, env=environment)
    told(cluster.nodes[0], "backup", "now")
    os.mkfifo(pipe)
    words = ("restore", store, "--to", "1d ago", "--passphrase-file", pipe, *resp(cluster))
    with Running(*words) as restore:
        with pipe.open("w") as typed:
            asked = datetime.datetime.now(datetime.timezone.utc)
            typed.write("words\n")
        error = restore.finish(CHECK_FAILED)[0]["error"]
    wanted = datetime.datetime.fromisoformat(re.search(r"no moment at (\S+)Z", error)[1] + "+00:00")
    assert wanted + datetime.timedelta(days=1) <= asked


def test_verify_names_a_damaged_file(history, tmp_path):
    store = shutil.copytree(history[0], tmp_path / "copy")
    assert len(done("backup", "verify", store)["whole"]) == 1
    chunk = next(path for path in store.glob("stream/*/chunks/*/*"))
    chunk.write_bytes(chunk.read_bytes()[:-1])
    (problem,) = done("backup", "verify", store, code=CHECK_FAILED)["problems"]
    assert chunk.name in problem


def test_verify_names_a_damaged_last_segment(history, tmp_path):
    store = shutil.copytree(history[0], tmp_path / "copy")
    last = max(path for path in store.glob("stream/*/segments/*/*") if path.suffix != ".partial")
    whole = last.read_bytes()
    for content in whole[:-1], whole[:-1] + bytes([whole[-1] ^ 1]):
        last.write_bytes(content)
        (problem,) = done("backup", "verify", store, code=CHECK_FAILED)["problems"]
        assert last.name in problem and "you can delete" in problem
    last.unlink()
    assert done("backup", "verify", store)["problems"] == []
