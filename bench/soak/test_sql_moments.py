"""PostgreSQL has the same moment as the keys and queues, after a restore and on a standby site."""
import contextlib
import itertools
import json
import pathlib
import subprocess
import threading
import time
from collections.abc import Iterator

import psycopg2
import pytest
from _cli import REFUSED
from _cluster import ASTERIAS, Cluster, kill_together
from _resp import Error
from _secure import SecureCluster
from _sites import Standby, await_copy, site
from _sql import PATIENCE, Ledger, Site, ask
from _tap import poll


@contextlib.contextmanager
def taking_turns(place: Site, url: str) -> Iterator[None]:
    """Writes each number to a table and its outbox, and then to a key, until one of them fails."""
    ending = threading.Event()

    def write() -> None:
        both = "insert into steps values (%(n)s); insert into outbox (body) values (%(n)s)"
        with contextlib.suppress(psycopg2.Error, OSError, Error):
            with place.cluster.connect(place.nodes[0]) as client:
                link = psycopg2.connect(url)
                link.autocommit = True
                for step in itertools.takewhile(lambda _: not ending.is_set(), itertools.count(1)):
                    link.cursor().execute(both, {"n": step})
                    client.call("SET", "step", step)

    ask(url, "create table steps (n int)")
    thread = threading.Thread(target=write, daemon=True)
    thread.start()
    try:
        yield
    finally:
        ending.set()
        thread.join(PATIENCE)


def at_site(place: Site, url: str) -> str:
    host, port = place.nodes[0].sql
    return str(psycopg2.extensions.make_dsn(url, host=host, hostaddr=host, port=port))


def expect_one_moment(place: Site, url: str) -> int:
    """Returns the last number."""
    url = at_site(place, url)
    (last,) = ask(url, "select max(n) from steps")
    poll(lambda: not ask(url, "table outbox"), PATIENCE, "an empty outbox")
    with place.cluster.connect(place.nodes[0]) as client:
        assert last - int(client.call("GET", "step")) in (0, 1)
        queued: list[int] = []
        while taken := client.call("QUEUE.TAKE", "paid", "COUNT", 1000, "LEASE", 3_600_000):
            queued += [int(message[message.index(b"body") + 1]) for message in taken]
    assert queued == list(range(1, last + 1))
    return int(last)


def open_shop(place: Site) -> str:
    url = place.create("shop")
    place.run("sql", "outbox", "shop", "--queue", "paid")
    return str(url)


def call_off_a_switch(primary: Site, standby: Site) -> None:
    """The archive cannot get the last commits, so the server stays closed until then."""
    await_copy(standby.cluster)
    primary.run("keyspace", "set", "@files", "--bytes-max", 1)
    address = "%s:%d" % standby.nodes[0].http
    with subprocess.Popen([ASTERIAS, "site", "promote", "--node", address]) as command:
        primary.until(lambda server: "closed" in server["settings"], "a closed server")
        site(standby.cluster, "cancel")
        assert command.wait(PATIENCE) != 0
    primary.until(lambda server: "closed" not in server["settings"], "an open server")
    primary.run("keyspace", "set", "@files", "--bytes-max", 0)


@pytest.mark.soak("sql_moments")
def test_restore(tmp_path: pathlib.Path, nodes: int = 3, seconds: int = 70) -> None:
    """A restore to a moment, a promotion and a switch of sites include PostgreSQL exactly."""
    (tmp_path / "passphrase").write_text("a long passphrase for a test")
    store = (tmp_path / "store", "--passphrase-file", tmp_path / "passphrase")
    with Site(SecureCluster(nodes=nodes)) as first:
        url = open_shop(first)
        first.run("backup", "schedule", *store)
        if nodes > 1:
            first.run("sql", "switchover", "shop")
        with taking_turns(first, url):
            time.sleep(seconds / 2)
            ((middle, then),) = ask(url, "select array[now()::text, max(n)::text] from steps")
            time.sleep(seconds / 2)
            (written,) = ask(url, "select max(n) from steps")
            kill_together(first.nodes)
        first.nodes.clear()
    for moment in middle, "latest":
        with Site(SecureCluster(nodes=1)) as second:
            began = time.monotonic()
            second.run("restore", *store, "--to", moment)
            second.cluster.login = second.cluster.operator.login()
            took, last = time.monotonic() - began, expect_one_moment(second, url)
            assert moment == "latest" or last <= int(then) + 1
            print(f"figure: to {moment} in {took:.0f} s: {last} of {written} steps")


@pytest.mark.soak("sql_moments")
def test_sites(nodes: int = 1) -> None:
    with Site(Cluster(nodes=nodes)) as first:
        url = open_shop(first)
        with Site(Standby(site(first.cluster, "invite")["token"], nodes=nodes)) as second:
            with Ledger(url, [node.sql for node in first.nodes + second.nodes]) as ledger:
                call_off_a_switch(first, second)
                for old, new in (first, second), (second, first):
                    await_copy(new.cluster)
                    ledger.goes_on()
                    count = len(ledger.acknowledged)
                    assert site(new.cluster, "promote")["sql_servers"] == ["shop"]
                    ledger.goes_on()
                    print(f"figure: a switch pauses commits for {ledger.pause_since(count):.0f} s")
                    assert site(new.cluster, "promote")["sql_servers"] == []
                    await_copy(old.cluster)
            with first.nodes[0].resp_client(PATIENCE) as client:
                ledger.check(client)
                client.call("QUEUE.DELETE", "paid")
                client.call("QUEUE.CREATE", "paid")
            with taking_turns(first, url):
                poll(lambda: second.nodes[0].call("GET", "step"), PATIENCE, "the first steps")
                time.sleep(5)
                kill_together(first.nodes)
            first.nodes.clear()
            site(second.cluster, "promote", "--force", "--yes")
            expect_one_moment(second, url)


@pytest.mark.soak("sql_moments")
def test_replicas_return_after_a_smaller_site() -> None:
    with Site(Cluster(nodes=2)) as first:
        open_shop(first)
        with Site(Standby(site(first.cluster, "invite")["token"], nodes=1)) as second:
            for new in second, first:
                await_copy(new.cluster)
                site(new.cluster, "promote")
                (server,) = json.loads(new.run("sql", "list", "--json").stdout)["servers"]
                assert len(server["copies"]) == len(new.nodes)


@pytest.mark.soak("sql_moments")
def test_in_place() -> None:
    with Site(Cluster(nodes=1)) as place:
        url, command = open_shop(place), ("sql", "restore", "shop", "--in-place")
        ask(url, "create table orders as select 7")
        place.run("sql", "backup", "shop")
        place.run("kill", "sql/shop/1", "--erase", "--force")
        place.until(lambda server: not server["copies"], "the end of the replica")
        assert "add --yes" in place.run(*command, code=REFUSED).stderr
        assert "--memory" in place.run(*command, "--yes", "--memory", "9GiB", code=REFUSED).stderr
        assert "is being restored" in place.run("why", code=None).stdout
        place.run(*command, "--memory", "512MiB")
        assert ask(url, "table orders") == [7]
        ask(url, "insert into outbox (body) values ('after')")
        assert "after" in place.run("queue", "take", "paid", "--wait", "60s").stdout
        place.whole()
