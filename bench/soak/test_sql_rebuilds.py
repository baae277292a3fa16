"""A standby that makes no progress is rebuilt, and only while its primary can take its place."""
import contextlib
import pathlib
import signal
from typing import Any

import psycopg2
import pytest
from _cluster import HOST, Cluster, Node
from _machines import send
from _sql import PATIENCE, Site, ask, at, family_of
from _tap import poll

pytestmark = pytest.mark.soak("sql_rebuilds")


def folder_of(node: Node) -> pathlib.Path:
    (identity,) = pathlib.Path(node.data).glob("programs/*/*/identity.json")
    return identity.parent


def log_of(site: Site, node: Any) -> str:
    return str(site.run("logs", f"sql/shop/{node.number}", code=None).stderr)


def test_damage() -> None:
    """A standby is rebuilt after damage that keeps it from starting, but not without a primary."""
    with Site(Cluster()) as site:
        url = site.create("shop", "--memory", "512MiB", "--replace-after", "10s")
        primary = site.whole()["primary"]
        first, second = (site.numbered(n) for n in (1, 2, 3) if n != primary.number)
        ask(url, "create table paid as select 1")

        def damage(node: Node, name: str, content: bytes) -> None:
            node.kill()
            (folder_of(node) / "postgres" / name).write_bytes(content)
            node.start()

        damage(first, "pg_logical/replorigin_checkpoint", bytes(8))  # a PANIC at each start
        advice = site.finding(f"The replica on node {first.number} does not follow")
        assert "Start the node that is down" not in advice
        poll((folder_of(first) / "set-aside").exists, PATIENCE, "the old directory")
        site.whole()
        poll(lambda: not (folder_of(first) / "set-aside").exists(), PATIENCE, "its deletion")
        damage(second, "PG_VERSION", b"14\n")
        poll(lambda: "so it is rebuilt" in log_of(site, second), PATIENCE, "the rebuild")
        site.whole()

        # Both standbys fail to start for several times the patience, while the primary is frozen.
        frozen = family_of(primary.process.pid)[2:]
        send(frozen, signal.SIGSTOP)
        try:
            for node in first, second:
                damage(node, "pg_logical/replorigin_checkpoint", bytes(8))
                site.cluster.wait_ready(PATIENCE)
            site.finding("has no primary")
            panics = log_of(site, first).count("PANIC")
            poll(lambda: log_of(site, first).count("PANIC") >= panics + 4, PATIENCE, "more starts")
            for node in first, second:
                assert not (folder_of(node) / "set-aside").exists()
                assert (folder_of(node) / "postgres/global/pg_control").exists()
        finally:
            send(frozen, signal.SIGCONT)
        site.whole()
        assert ask(url, "table paid") == [1]


def test_replay() -> None:
    """A standby whose replay hangs is restarted. One that waits for a query is left alone."""
    with Site(Cluster()) as site:
        url = site.create("shop", "--memory", "512MiB", "--replace-after", "5s")
        site.run("sql", "set", "shop", "--parameter", "max_standby_streaming_delay=-1")
        primary = site.whole()["primary"]
        busy, hung = (site.numbered(n) for n in (1, 2, 3) if n != primary.number)
        ask(url, "create table paid as select 1")
        direct = {**at((HOST, site.port_of(busy))), "target_session_attrs": "any"}
        is_ready = """select current_setting('max_standby_streaming_delay') = '-1' from paid"""
        poll(lambda: ask(url, is_ready, **direct)[0], PATIENCE, "the table", psycopg2.Error)
        with contextlib.closing(psycopg2.connect(url, **direct)) as reader:
            reader.cursor().execute("table paid")
            for pid in family_of(hung.process.pid):
                with contextlib.suppress(OSError):
                    if b"startup" in pathlib.Path(f"/proc/{pid}/cmdline").read_bytes():
                        send([pid], signal.SIGSTOP)
            ask(url, "truncate paid")
            assert "a long query" in site.finding(f"s on node {busy.number}")
            poll(lambda: "so it is restarted" in log_of(site, hung), PATIENCE, "the restart")
            site.until(lambda s: any((c["lag_seconds"] or 0) > 30 for c in s["copies"]), "a wait")
            reader.cursor().execute("table paid")
        site.whole()
        assert "no progress" not in log_of(site, busy) and "rebuilt" not in log_of(site, hung)


def test_interrupted_copy() -> None:
    """A standby that is killed during or just after its copying follows the primary."""
    with Site(Cluster()) as site:
        site.create("shop", "--memory", "512MiB")
        standby = site.whole()["synchronous"]

        def has(pattern: str) -> bool:
            return any(pathlib.Path(standby.data).glob(f"programs/*/*/postgres/{pattern}"))

        site.run("kill", f"sql/shop/{standby.number}", "--erase")
        poll(lambda: not has("PG_VERSION"), PATIENCE, "the erasure")
        for sign in "backup_label", "standby.signal":
            poll(lambda: has(sign), PATIENCE, sign)
            standby.kill()
            standby.start()
        site.whole()
        assert "single user mode" not in log_of(site, standby)


def test_pages() -> None:
    """`why` names a replica on which a query has met a damaged page."""
    with Site(Cluster(nodes=1)) as site:
        url = site.create("shop", "--memory", "512MiB", "--copies", "1")
        ask(url, "create table paid as select generate_series(1, 2000)")
        (file,) = ask(url, "select pg_relation_filepath('paid')")
        site.run("sql", "restart", "shop")  # which writes the pages, and empties the cache
        with (folder_of(site.cluster.nodes[0]) / "postgres" / file).open("r+b") as table:
            table.seek(16_000)
            table.write(b"rotten")
        with pytest.raises(psycopg2.Error, match="invalid page"):
            ask(url, "select count(*) from paid")
        site.finding("have a wrong checksum")
