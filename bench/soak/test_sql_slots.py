"""PostgreSQL beside a consumer of its changes: who confirms a commit, and what becomes of slots."""
import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import select
import signal
import struct
from collections.abc import Iterator
from typing import Any

import psycopg2
import pytest
from _cluster import HOST, Cluster
from _machines import send
from _sql import PATIENCE, Site, ask, at, changes_of, family_of, replication
from _tap import poll
from psycopg2.extensions import make_dsn
from psycopg2.extras import LogicalReplicationConnection, PhysicalReplicationConnection

pytestmark = pytest.mark.soak("sql_slots")

SLOTS = "select slot_name || ' ' || slot_type from pg_replication_slots order by 1"
SURVIVORS = ["primary", "synchronous"], ["synchronous", "primary"]
CHANGES = """
    select substring(data from ':(\\d+)$')::int from pg_logical_slot_{}_changes('cdc', null, null)
    where data like '%INSERT%'"""


def create(site: Site, *options: object) -> tuple[str, str]:
    """Returns the connection strings of the application and of a superuser."""
    url = site.create("shop", "--memory", "512MiB", *options)
    site.run("sql", "set", "shop", "--parameter", "wal_level=logical")
    site.run("sql", "restart", "shop")
    admin = site.json("sql", "shell", "shop", "--superuser")["url"]
    ask(admin, "alter role shop replication")
    ask(url, "create table orders (n int)")
    ask(url, "select pg_create_logical_replication_slot('cdc', 'test_decoding')")
    return url, admin


@contextlib.contextmanager
def consuming(url: str, name: str) -> Iterator[Any]:
    factory = LogicalReplicationConnection
    link = psycopg2.connect(url, application_name=name, connection_factory=factory)
    with contextlib.closing(link):
        cursor = link.cursor()
        cursor.start_replication("cdc")
        yield cursor


def confirm_until(cursor: Any, words: bytes | str) -> None:
    def look() -> bool:
        select.select([cursor], [], [], 1)
        if message := cursor.read_message():
            cursor.send_feedback(flush_lsn=message.data_start, force=True)
        return bool(message and words in message.payload)

    poll(look, PATIENCE, f"the change {words!r}")


def is_receiver(pid: int) -> bool:
    with contextlib.suppress(OSError):
        return b"walreceiver" in pathlib.Path(f"/proc/{pid}/cmdline").read_bytes()
    return False


def test_confirmation() -> None:
    """No consumer confirms a commit for a standby that is lost, whatever name it takes."""
    with Site(Cluster()) as site:
        url, admin = create(site, "--copies", 2, "--replace-after", "1h")
        roles = site.whole()
        url, admin = (make_dsn(one, **at(roles["primary"].sql)) for one in (url, admin))
        with pytest.raises(psycopg2.OperationalError, match="pg_hba.conf|no database"):
            psycopg2.connect(url, connection_factory=PhysicalReplicationConnection)
        (standby,) = ask(url, "show synchronous_standby_names")
        frozen = family_of(roles["synchronous"].process.pid)[2:]
        send(frozen, signal.SIGSTOP)
        try:
            site.finding("has no standby")
            names = "show synchronous_standby_names"
            poll(lambda: ask(url, names) != [standby], PATIENCE, "the end of the standby")
            with consuming(url, *ask(url, names)) as cursor:
                waiting = psycopg2.connect(url, async_=True)
                psycopg2.extras.wait_select(waiting)
                insert = waiting.cursor()
                insert.execute("insert into orders values (1)")
                confirm_until(cursor, b"COMMIT")
                confirmed = "select sync_state from pg_stat_replication where flush_lsn is not null"
                confirmed += " and usename = 'shop'"  # the frozen standby may not have timed out
                assert poll(lambda: ask(admin, confirmed), PATIENCE, "the feedback") == ["async"]
                assert ask(admin, "select 1 from pg_stat_activity where wait_event = 'SyncRep'")
                assert ask(url, "table orders") == []
        finally:
            send(frozen, signal.SIGCONT)
        psycopg2.extras.wait_select(waiting)
        waiting.close()
        with pytest.raises(psycopg2.Error), consuming(url, standby.upper()) as cursor:
            confirm_until(cursor, b"the end of the connection")
        site.finding("consumer of the role shop")
        ask(admin, "alter system set synchronous_standby_names = '*'")
        site.finding("has overridden synchronous_standby_names")


def test_changes_of_the_primary() -> None:
    """Slots keep each unread change through restarts and switchovers, and fail after a failover."""
    with Site(Cluster()) as site:
        url, admin = create(site, "--disk", "2GiB")
        ask(url, "select pg_create_physical_replication_slot('held', true)")
        ask(url, "create unlogged table fleeting as select 7")
        # The slot begins to read inside this transaction, and needs a snapshot to go on there.
        with contextlib.closing(psycopg2.connect(url)) as first:
            with contextlib.closing(psycopg2.connect(url)) as second:
                first.cursor().execute("insert into orders values (0)")
                ask(admin, "checkpoint")
                assert ask(url, CHANGES.format("get")) == []
                second.cursor().execute("insert into orders values (1)")
                first.commit()
                ask(admin, "checkpoint")
                assert ask(url, CHANGES.format("get")) == [0]
                second.commit()
        for _ in range(28):  # more than a quarter of the room
            ask(admin, "select pg_logical_emit_message(true, '', ''), pg_switch_wal()")
        assert "pg_drop_replication_slot('held')" in site.finding("which is much for its disk")
        ask(url, "select pg_replication_slot_advance('held', pg_current_wal_lsn())")
        site.run("sql", "backup", "shop")
        refusal = site.run("sql", "set", "shop", "--parameter", "wal_level=replica", code=None)
        assert "the slot cdc needs" in refusal.stderr

        def primary() -> Any:
            def is_whole(server: Any) -> bool:
                roles = sorted(copy["role"] for copy in server["copies"])
                return roles == ["primary", "synchronous", "synchronous"]

            copies = site.until(is_whole, "all replicas")["copies"]
            return site.numbered(*(one["node"] for one in copies if one["role"] == "primary"))

        expected = [1]

        def expect_slots() -> None:
            expected.append(len(expected) + 1)
            ask(url, f"insert into orders values ({expected[-1]})")
            assert ask(url, SLOTS) == ["cdc logical", "held physical"]
            assert ask(url, CHANGES.format("peek")) == expected

        # The successor is a new replica, which has none of the older WAL.
        old = primary()
        standbys = [site.numbered(n) for n in (1, 2, 3) if n != old.number]
        heir = min(standbys, key=lambda node: node.number)
        site.run("kill", f"sql/shop/{heir.number}", "--erase")
        site.until(lambda server: len(server["copies"]) == 2, "the end of the replica")
        primary()
        assert "fleeting" in site.run("sql", "switchover", "shop").stderr
        assert primary() is heir
        expect_slots()
        site.run("sql", "restart", "shop")
        expect_slots()
        stopped = primary()
        port = site.port_of(stopped)
        with consuming(make_dsn(url, **at((HOST, port))), "confirms nothing"):
            assert stopped.terminate(PATIENCE) == 0
        stopped.start()
        assert primary() is not stopped
        expect_slots()

        def folders() -> list[str]:
            pattern = "programs/*/*/postgres/pg_replslot/*"
            return [one.name for n in site.nodes for one in pathlib.Path(n.data).glob(pattern)]

        poll(lambda: sorted(folders()) == ["cdc", "held"], PATIENCE, "slots on the primary alone")
        killed = primary()
        killed.kill()
        site.finding("lost the changes of these replication slots")
        killed.start()
        with pytest.raises(psycopg2.errors.DuplicateObject):
            ask(url, "select pg_create_logical_replication_slot('cdc', 'test_decoding')")
        with pytest.raises(psycopg2.Error, match="physical"):
            ask(url, CHANGES.format("peek"))
        ask(url, "select pg_drop_replication_slot(slot_name) from pg_replication_slots")
        site.whole()
        poll(lambda: not folders(), PATIENCE, "the end of the former primary's slots")


def test_readers() -> None:
    """A reader is never ahead of a standby. A failover keeps its newest slot, and a slot whose
    catalogue has changed. A slot that would fill the disk is given up, as are all in a restore."""
    with Site(Cluster()) as site:
        site.create("shop", "--memory", "512MiB", "--disk", "2GiB")
        url = site.create("blog", "--in", "shop", "--changes", "yes")
        site.finding("--changes takes effect with asterias sql restart shop")
        site.run("sql", "restart", "shop")
        primary = site.whole()["primary"]
        admin = site.json("sql", "shell", "blog", "--superuser")["url"]
        near = make_dsn(url, **at(primary.sql))
        ask(url, "create table orders (n int)")
        with replication(url) as cursor:
            cursor.create_replication_slot("cdc", output_plugin="test_decoding")
        ask(url, "insert into orders values (1); alter table orders rename n to number")
        ask(admin, "vacuum")

        with replication(near) as cursor:
            assert next(changes_of(cursor, "cdc")) == 1
            confirm_until(cursor, "COMMIT")
            frozen = [
                pid
                for node in site.nodes
                for pid in family_of(node.process.pid)
                if is_receiver(pid)
            ]
            assert len(frozen) == 2
            send(frozen, signal.SIGSTOP)
            try:
                local = {"options": "-c synchronous_commit=local"}
                ask(near, "insert into orders values (2)", **local)
                (end,) = ask(near, "select pg_current_wal_flush_lsn()")
                sent = f"select 1 from pg_stat_replication where sent_lsn >= '{end}'"
                poll(lambda: len(ask(admin, sent)) == 3, PATIENCE, "the work of the senders")
                cursor.send_feedback(flush_lsn=1 << 60, force=True)
                for _ in range(6):  # a keepalive also reads as None
                    select.select([cursor], [], [], 0.5)
                    assert cursor.read_message() is None
                ahead = f"select 1 from pg_stat_replication where flush_lsn >= '{end}'"
                assert not ask(admin, ahead)
            finally:
                send(frozen, signal.SIGCONT)

        with replication(near) as cursor:
            cursor.create_replication_slot("newest", output_plugin="test_decoding")
            cursor.execute("insert into orders values (3)")
            primary.kill()
        site.until(lambda one: [c["role"] for c in one["copies"]] in SURVIVORS, "a successor")
        primary.start()
        site.whole()
        ask(url, "insert into orders values (4)")
        for slot, numbers in ("cdc", [2, 3, 4]), ("newest", [3, 4]):
            with replication(url) as cursor:
                changes = itertools.takewhile(lambda number: number != 4, changes_of(cursor, slot))
                assert [*changes, 4][-len(numbers) :] == numbers

        copy = site.json("sql", "restore", "shop", "--as", "copy", "--copies", 1)
        assert "server copy has lost the changes" in site.finding("cdc, newest")
        assert ask(copy["url"], "show wal_level") == ["logical"]
        site.run("sql", "drop", "copy", "--yes")

        def is_given_up(server: Any) -> bool:
            ask(admin, "select pg_logical_emit_message(true, '', ''), pg_switch_wal()")
            return any("has lost the changes" in trouble for trouble in server["troubles"])

        primary = site.whole()["primary"]
        site.until(is_given_up, "the end of the slots")
        with replication(url) as cursor, pytest.raises(psycopg2.Error, match="has lost changes"):
            cursor.start_replication("cdc")
        site.run("sql", "drop", "blog", "--yes")
        assert site.whole()["primary"] is primary
        admin = site.json("sql", "shell", "shop", "--superuser")["url"]
        assert ask(admin, SLOTS) == []
        assert ask(admin, "select rolname from pg_roles where rolname ~ '^asterias_reader_'") == []


def test_more_slots_than_a_restored_server_takes() -> None:
    """No consumer can create its lost slot anew before it has dropped that slot."""
    names = [f"slot{number:02}" for number in range(12)]
    with Site(Cluster(nodes=1)) as site:
        url = site.create("shop", "--memory", "512MiB", "--changes", "yes")
        site.run("sql", "set", "shop", "--parameter", "max_replication_slots=20")
        site.run("sql", "restart", "shop")
        with replication(url) as cursor:
            for name in names:
                cursor.create_replication_slot(name, output_plugin="pgoutput")
        site.run("sql", "backup", "shop")
        copy = site.json("sql", "restore", "shop", "--as", "copy", "--copies", 1)
        site.finding(", ".join(names))
        with replication(copy["url"]) as cursor:
            for name in names:
                with pytest.raises(psycopg2.Error, match="has lost changes"):
                    cursor.create_replication_slot(name, output_plugin="pgoutput")
                cursor.drop_replication_slot(name)
            cursor.create_replication_slot(names[-1], output_plugin="pgoutput")


def test_a_restore_marks_the_slots_of_a_role_with_the_right_of_replication() -> None:
    with Site(Cluster(nodes=1)) as site:
        create(site)
        # Each consumer that connects makes the keeper write its list of slots.
        with replication(site.json("sql", "shell", "shop", "--superuser")["url"]):
            pass
        site.run("sql", "backup", "shop")
        copy = site.json("sql", "restore", "shop", "--as", "copy", "--copies", 1)
        site.finding("cdc")
        assert ask(copy["url"], SLOTS) == ["cdc physical"]


def test_a_temporary_slot_does_not_fill_the_disk() -> None:
    with Site(Cluster(nodes=1)) as site:
        url = site.create("shop", "--memory", "512MiB", "--disk", "2GiB", "--changes", "yes")
        admin = site.json("sql", "shell", "shop", "--superuser")["url"]
        started = ask(admin, "select pg_postmaster_start_time()")

        def is_given_up(_: Any) -> bool:
            ask(admin, "select pg_logical_emit_message(true, '', ''), pg_switch_wal()")
            return not ask(admin, SLOTS)

        with replication(url) as cursor:
            cursor.execute("CREATE_REPLICATION_SLOT brief TEMPORARY LOGICAL pgoutput")
            site.until(is_given_up, "the end of the slot")
        assert ask(admin, "select pg_postmaster_start_time()") == started


def test_spilled_changes_do_not_fill_the_disk() -> None:
    with Site(Cluster(nodes=1)) as site, contextlib.ExitStack() as stack:
        url = site.create("shop", "--memory", "1GiB", "--disk", "2GiB", "--changes", "yes")
        started = ask(url, "select pg_postmaster_start_time()")
        ask(url, "create table orders (n int)")
        for number in range(8):
            link = replication(url, options="-c logical_decoding_work_mem=64")
            cursor = stack.enter_context(link)
            cursor.create_replication_slot(f"slot{number}", output_plugin="test_decoding")
            cursor.start_replication(f"slot{number}", options={"skip-empty-xacts": "on"})
        writer = stack.enter_context(contextlib.closing(psycopg2.connect(url)))
        writer.cursor().execute("insert into orders select generate_series(1, 1800000)")
        site.finding("has lost the changes")
        assert ask(url, "select pg_postmaster_start_time()") == started


def test_commands_that_have_not_run_yet() -> None:
    """They count against the limits, and reach no slot that a neighbour creates meanwhile."""
    with Site(Cluster(nodes=1)) as site, contextlib.ExitStack() as stack:
        url = site.create("shop", "--memory", "512MiB", "--changes", "yes")
        blog = site.create("blog", "--in", "shop", "--changes", "yes")
        gate = stack.enter_context(contextlib.closing(psycopg2.connect(url)))
        gate.cursor().execute("select pg_advisory_lock(1)")
        gate.commit()

        def enqueue(*commands: str) -> None:
            """No driver sends a query before the answer to the last one."""
            with replication(url, sslmode="disable") as cursor:
                for text in "select pg_advisory_lock(1)", *commands, "select 1":
                    length = struct.pack("!I", len(text) + 5)
                    os.write(cursor.connection.fileno(), b"Q" + length + text.encode() + b"\0")

        def is_refused(login: str, name: str, reason: str) -> bool:
            with replication(login) as cursor:
                try:
                    cursor.create_replication_slot(name, output_plugin="pgoutput")
                except psycopg2.Error as error:
                    return reason in str(error)
                cursor.drop_replication_slot(name)
            return False

        with replication(url) as cursor:
            cursor.create_replication_slot("cdc", output_plugin="pgoutput")
        creations = (f"CREATE_REPLICATION_SLOT s{n} LOGICAL pgoutput" for n in range(12))
        enqueue("DROP_REPLICATION_SLOT cdc", *creations)
        poll(lambda: is_refused(blog, "ours", "no slot is free"), PATIENCE, "the limit of slots")
        with replication(url) as cursor:
            cursor.drop_replication_slot("cdc")
        assert is_refused(blog, "cdc", "belongs to another database")

        def connects(_: int) -> bool:
            try:
                return bool(stack.enter_context(replication(blog)))
            except psycopg2.OperationalError:
                return False

        with concurrent.futures.ThreadPoolExecutor(14) as pool:
            assert 0 < sum(pool.map(connects, range(14))) <= 7
        site.run("sql", "backup", "shop")


@pytest.fixture
def shared() -> Iterator[tuple[str, str]]:
    """The connection strings of two applications that read the changes of one server."""
    with Site(Cluster(nodes=1)) as site:
        url = site.create("shop", "--memory", "512MiB", "--changes", "yes")
        yield url, site.create("blog", "--in", "shop", "--changes", "yes")


def test_commands_that_have_run_count_no_more(shared: tuple[str, str]) -> None:
    with replication(shared[0]) as ours, replication(shared[1]) as theirs:
        for number in range(12):
            with pytest.raises(psycopg2.Error, match="snapshot"):
                ours.execute(f"CREATE_REPLICATION_SLOT s{number} LOGICAL pgoutput (snapshot 'odd')")
        theirs.create_replication_slot("cdc", output_plugin="pgoutput")


def test_slots_come_and_go_at_once(shared: tuple[str, str]) -> None:
    def churn(number: int) -> None:
        with replication(shared[number % 2]) as cursor:
            for _ in range(40):
                cursor.create_replication_slot(f"s{number}", output_plugin="pgoutput")
                cursor.drop_replication_slot(f"s{number}")

    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        list(pool.map(churn, range(3)))


def test_consumers_that_read_nothing_count_no_more(shared: tuple[str, str]) -> None:
    url, blog = shared
    ask(url, "create table orders (text text)")
    with replication(url) as cursor:
        cursor.create_replication_slot("cdc", output_plugin="test_decoding")
    ask(url, "insert into orders select repeat('x', 100000) from generate_series(1, 400)")
    is_idle = "select not active from pg_replication_slots where slot_name = 'cdc'"
    with contextlib.ExitStack() as stack:

        def connect(login: str) -> Any:
            attempt = lambda: stack.enter_context(replication(login, sslmode="disable"))
            return poll(attempt, 30, "a free sender", ignoring=psycopg2.OperationalError)

        for _ in range(8):
            cursor = connect(url)
            cursor.execute("set wal_sender_timeout = '2s'")
            cursor.start_replication("cdc")
            poll(lambda: ask(url, is_idle)[0], PATIENCE, "the end of the sender")
        connect(blog)
