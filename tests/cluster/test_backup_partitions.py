"""Backups of keyspaces that have partitions, while transactions run over them."""
import functools
import random

import pytest
from _background import beside
from _backup import ask, content_of, done, http, refused, resp, same, write
from _cli import REFUSED
from _cluster import PATIENT
from _http import Http
from _resp import Error
from _tap import PATIENCE, poll

ACCOUNTS = [f"{prefix}account{i}" for prefix in ("", "bank:") for i in range(6)]
SLOW = ("--timeout", 120)
HOLD, FREEZE, RELEASE = 4, 5, 6


def listed(cluster):
    return {k["name"]: k for k in done("keyspace", "list", *http(cluster))["keyspaces"]}


def partitions(cluster):
    return {name: k["partitions"] for name, k in listed(cluster).items() if k["settled"]}


def test_partitions_are_restored_whole_into_any_number_of_them(start_cluster, tmp_path):
    source = start_cluster(nodes=1, keyspaces=["bank"], options=PATIENT)
    source.divide(3)
    source.divide(2, "bank")
    keys = [f"{prefix}key{i}" for prefix in ("", "bank:") for i in range(20)]
    write(source, *[("SET", key, key) for key in keys], ("SELECT", 9), ("SET", "b", 1))
    write(source, *[("RPUSH", key, *range(1500)) for key in ("a", "b", "c")])
    requests = [("ASTERIAS.REQUEST", "me", i + 1, "INCR", f"n{i}") for i in range(6)]
    write(source, *requests)
    (script,) = ask(source, ("SCRIPT", "LOAD", "return 7"))
    wanted = content_of(source)
    assert done("backup", tmp_path / "b", *resp(source), *SLOW)["keys"] == len(wanted)

    new = start_cluster(nodes=1, options=PATIENT)
    restore = ("restore", tmp_path / "b", *resp(new), *SLOW)
    done(*restore)
    poll(lambda: partitions(new) == {"default": 3, "bank": 2}, PATIENCE, "the saved partitions")
    same(content_of(new), wanted)
    assert ask(new, requests[-1], ("EVALSHA", script, 0)) == [1, 7]
    refused(REFUSED, "holds keys", *restore)

    write(new, ("FLUSHALL",), ("SCRIPT", "FLUSH"))
    new.divide(2)
    done(*restore)
    assert partitions(new) == {"default": 2, "bank": 2}
    same(content_of(new), wanted)
    assert ask(new, requests[-1], ("EVALSHA", script, 0)) == [1, 7]


def test_a_backup_is_of_one_moment_and_holds_no_half_transfer(start_cluster, tmp_path, seed):
    source = start_cluster(nodes=1, keyspaces=["bank"], options=PATIENT)
    source.divide(3)
    write(source, ("MSET", *(word for key in ACCOUNTS for word in (key, 100))))
    counters = ["bank:n", "a", "b", "c"]

    def transfer(client, chance):
        payer, payee = chance.sample(ACCOUNTS, 2)
        amount = chance.randint(1, 1000)
        for words in (["MULTI"], ["DECRBY", payer, amount], ["INCRBY", payee, amount]):
            client.call(*words)
        assert len(client.call("EXEC")) == 2

    def count(client, _chance):
        for key in counters:
            client.call("INCR", key)

    def repeat(work, number, stop):
        chance = random.Random(seed + number)
        with source.nodes[0].resp_client(PATIENCE) as client:
            while not stop.is_set():
                work(client, chance)

    def back_up():
        return done("backup", tmp_path / "b", *resp(source), *SLOW)["id"]

    works = [functools.partial(repeat, work, i) for i, work in enumerate([count, *3 * [transfer]])]
    with beside(*works):
        poll(lambda: ask(source, ("GET", "c"))[0], PATIENCE, "a round of the counters")
        backups = [back_up() for _ in range(2)]
        with beside(lambda _: source.divide(2)):
            backups += [back_up() for _ in range(2)]

    new = start_cluster(nodes=1, keyspaces=["bank"], options=PATIENT)
    new.divide(2)
    for backup in backups:
        done("restore", tmp_path / "b", "--id", backup, *resp(new), *SLOW)
        balances, counts, _ = ask(new, ("MGET", *ACCOUNTS), ("MGET", *counters), ("FLUSHALL",))
        assert sum(map(int, balances)) == 100 * len(ACCOUNTS)
        counts = list(map(int, counts))
        assert counts == sorted(counts, reverse=True) and counts[0] - counts[-1] <= 1


@pytest.mark.parametrize("is_frozen", [False, True])
def test_writers_go_on_when_a_backup_dies_with_its_hold(start_cluster, is_frozen):
    cluster = start_cluster(nodes=1, keyspaces=["bank"], options=PATIENT)
    steps = [(HOLD, 7, 500), (FREEZE, 7, "")][: 1 + is_frozen]
    ask(cluster, *[("ASTERIAS.BACKUP", 1, 0, *step) for step in steps])
    assert ask(cluster, ("MSET", "a", 1, "bank:a", 1), ("INCR", "a")) == ["OK", 2]
    (released,) = ask(cluster, ("ASTERIAS.BACKUP", 1, 0, RELEASE, 7, ""))
    assert isinstance(released, Error) and "NOVIEW" in str(released)


def test_revisions_rise_over_a_restore_into_a_new_cluster(start_cluster, tmp_path):
    def revision(cluster):
        write(cluster, ("SET", "k", "v"))
        return int(Http(cluster.nodes[0]).ask("GET", "/v1/kv/k").ok().headers["Asterias-Revision"])

    old = start_cluster(nodes=1)
    done("backup", tmp_path / "b", *resp(old))
    for _ in range(2):
        seen = [revision(old) for _ in range(30)][-1]
        old = start_cluster(nodes=1)
        done("restore", tmp_path / "b", *resp(old))
        assert seen < revision(old) < 2**47
