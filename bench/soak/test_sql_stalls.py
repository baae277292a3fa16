"""Whatever stalls a PostgreSQL server, it goes on by itself or after the step that `why` names, and
has every commit."""
import contextlib
import glob
import pathlib
import signal
import time
from collections.abc import Callable

import psycopg2
import pytest
from _cluster import Cluster, Node, kill_together
from _machines import send
from _sql import PATIENCE, Ledger, Site, ask, at, family_of
from _tap import poll

SPILL = """
    with wide as materialized (select repeat('x', 100000) || g from generate_series(1, 30000) g)
    select count(*), pg_sleep(30) from wide"""
FILL = """
    create temp table wide as select repeat('x', 1900)
    from generate_series(1, 20) a, generate_series(1, 80000) b"""


def open_ledger(site: Site, url: str, node: Node) -> Ledger:
    site.run("sql", "outbox", "shop", "--queue", "paid")
    return Ledger(psycopg2.extensions.make_dsn(url, **at(node.sql)), [node.sql], pause=0.2)


def check(ledger: Ledger, node: Node) -> None:
    with node.resp_client(60) as client:
        ledger.check(client)


def lose_standbys(site: Site) -> None:
    """One is lost as it joins, and then the last one, whose node has no successor."""
    url = site.create("shop", "--copies", 2, "--memory", "512MiB")
    roles = site.whole()
    (third,) = set(site.nodes) - set(roles.values())
    with open_ledger(site, url, roles["primary"]) as ledger:
        site.run("sql", "set", "shop", "--copies", 3)
        names = "show synchronous_standby_names"
        poll(lambda: ask(ledger.url, names)[0].startswith("2 "), PATIENCE, "the second standby")
        send(family_of(third.process.pid), signal.SIGKILL)
        third.kill()
        ledger.goes_on()
        third.start()
        site.whole()
        standbys = [node.process.pid for node in site.nodes if node is not roles["primary"]]
        frozen = [pid for node in standbys for pid in family_of(node)[2:]]
        send(frozen, signal.SIGSTOP)
        try:
            site.finding("commits that wait for a standby")
            assert "--copies 1" in site.finding("has no standby")
            poll(lambda: "node" not in ask(ledger.url, names)[0], PATIENCE, "no standby")
            site.run("sql", "set", "shop", "--copies", 1)
            ledger.goes_on()
        finally:
            send(frozen, signal.SIGKILL)
    check(ledger, roles["primary"])


def processes(node: Node, *parts: str) -> list[int]:
    """Those of the node whose command line has all these parts."""
    assert node.process
    found = []
    for pid in family_of(node.process.pid):
        with contextlib.suppress(OSError):
            line = pathlib.Path(f"/proc/{pid}/cmdline").read_text()
            found += [pid] if all(part in line for part in parts) else []
    assert found, parts
    return found


def replay_past_the_fork(site: Site) -> None:
    """A standby replays WAL that the new primary lacks, after Patroni has checked it."""
    url = site.create("shop", "--memory", "512MiB")
    old = site.whole()["primary"]
    new, late = (site.numbered(number) for number in (1, 2, 3) if number != old.number)
    ask(url, "create table paid as select 1")
    replay, patroni = processes(late, "startup"), processes(late, "asterias_sql.guard")
    receiver = processes(new, "walreceiver")
    send(replay + patroni + receiver, signal.SIGSTOP)
    ask(url, "set synchronous_commit = local; insert into paid values (2)")
    (end,) = ask(url, "select pg_current_wal_lsn()")
    port = site.port_of(late)
    received = f"select pg_last_wal_receive_lsn() >= '{end}'"
    direct = {"host": "127.0.0.1", "port": port, "target_session_attrs": "any"}
    poll(lambda: ask(url, received, **direct)[0], PATIENCE, "the WAL")
    send(family_of(old.process.pid), signal.SIGKILL)
    old.kill()
    send(receiver, signal.SIGKILL)  # with what its socket holds

    def await_log(number: int, words: str) -> None:
        job = f"sql/shop/{number}"
        poll(lambda: words in site.run("logs", job, code=None).stderr, PATIENCE, words)

    await_log(new.number, "selected new timeline")
    send(patroni, signal.SIGCONT)
    await_log(late.number, "primary: history=")
    send(replay, signal.SIGCONT)
    await_log(late.number, "pg_rewind exit code=0")
    old.start()
    site.whole()
    ask(url, "insert into paid values (3)")
    assert ask(url, "table paid order by 1") == [1, 3]


def recover(site: Site, role: str) -> None:
    url = site.create("shop", "--memory", "512MiB")
    survivor = site.whole()[role]
    lost = [number for number in (1, 2, 3) if number != survivor.number]
    nodes = [site.numbered(number) for number in lost]
    with open_ledger(site, url, survivor) as ledger:
        ledger.goes_on()
        kill_together(nodes)
        site.finding("asterias recover")
        site.run("recover", "--stopped", ",".join(map(str, lost)))
        assert "add a node with --jobs" in site.finding("its commits wait")
        site.add_node()
        ledger.goes_on()
        site.run("sql", "set", "shop", "--copies", 2)
        site.whole()
        site.run("sql", "restart", "shop")
        ledger.goes_on()
    # The recovery may have lost messages of the queue, but no row.
    assert not {number for number, _, _ in ledger.acknowledged} - set(ask(ledger.url, "table paid"))


def recover_the_primary(site: Site) -> None:
    recover(site, "primary")


def recover_a_standby(site: Site) -> None:
    recover(site, "synchronous")


def expect_failure(url: str, text: str) -> None:
    try:
        ask(url, text)
    except psycopg2.Error as error:
        return print(f"figure: a query has failed with: {str(error).splitlines()[0]}")
    raise AssertionError(f"this has fitted: {text}")


def fill_the_disk(site: Site) -> None:
    url = site.create("shop", "--copies", 1, "--disk", "2GiB", "--memory", "512MiB")
    node = site.whole()["primary"]
    with open_ledger(site, url, node) as ledger:
        started = ask(url, "select pg_postmaster_start_time()")
        assert ask(url, "show temp_file_limit") == ["1GB"]
        expect_failure(url, SPILL)
        site.run("sql", "set", "shop", "--parameter", "temp_file_limit=-1")
        poll(lambda: ask(url, "show temp_file_limit") == ["-1"], PATIENCE, "no limit")
        for text in SPILL, FILL:
            expect_failure(url, text)
        assert ask(url, "select pg_postmaster_start_time()") == started, "the copy was killed"
        # Temporary files that no query gives back.
        (folder,) = glob.glob(f"{node.data}/programs/*/*/postgres/base/pgsql_tmp")
        with contextlib.suppress(FileNotFoundError), open(f"{folder}/left", "wb") as left:
            for _ in range(2100):
                left.write(bytes(1 << 20))
        poll(lambda: not glob.glob(f"{folder}/left"), PATIENCE, "the deletion")
        ledger.goes_on()
    check(ledger, node)


SCENARIOS = [lose_standbys, recover_the_primary, recover_a_standby, fill_the_disk]
SCENARIOS += [replay_past_the_fork]


@pytest.mark.soak("sql_stalls")
@pytest.mark.parametrize("scenario", SCENARIOS)
def test_stall(scenario: Callable[[Site], None]) -> None:
    """PostgreSQL commits again after lost or diverged standbys, a lost majority and a full disk."""
    began = time.monotonic()
    with Site(Cluster(nodes=1 if scenario is fill_the_disk else 3)) as site:
        scenario(site)
    print(f"figure: {scenario.__name__}: {time.monotonic() - began:.0f} s")
