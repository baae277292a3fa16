"""A PostgreSQL server under load grows from one copy to three, and follows its cluster."""
import concurrent.futures
import glob
import time

import pytest
from _cluster import Cluster, Node
from _sql import PATIENCE, Ledger, Site, ask
from _tap import poll


def await_leaving(site: Site, node: Node) -> None:
    number = getattr(node, "number")
    site.until(lambda server: number not in [c["node"] for c in server["copies"]], "the move")
    site.whole()


def await_erasure(node: Node) -> None:
    poll(lambda: not glob.glob(f"{node.data}/programs/*"), PATIENCE, "the erasure")


def drain_the_only_copy(site: Site) -> None:
    node = site.whole()["primary"]
    assert "PostgreSQL" in site.run("node", "remove", node.number, code=5).stderr
    site.run("node", "drain", node.number)
    await_leaving(site, node)
    await_erasure(node)
    site.run("node", "cancel", node.number)


def grow_to_three(site: Site) -> None:
    site.run("sql", "set", "shop", "--copies", 3, "--replace-after", 20)


def lose_a_node(site: Site) -> None:
    node = site.whole()["synchronous"]
    node.kill()
    await_leaving(site, node)
    site.run("sql", "set", "shop", "--replace-after", "1h")
    node.start()
    everywhere = f"{site.cluster.directory}/n*/programs/*/"
    poll(lambda: len(glob.glob(everywhere)) == 3, PATIENCE, "the erasure")


def recycle_wal(site: Site) -> None:
    step = ["-c", "select txid_current(), pg_switch_wal()"]
    site.run("sql", "shell", "shop", "--superuser", "--", *12 * step, "-c", "checkpoint")
    site.run("sql", "backup", "shop")


def return_behind_the_retention(site: Site) -> None:
    node = site.whole()["synchronous"]
    node.kill()
    site.run("sql", "set", "shop", "--keep", 1)
    for _ in range(2):
        recycle_wal(site)
    poll(lambda: len(site.json("sql", "list", "shop")["backups"]) == 1, PATIENCE, "the retention")
    node.start()
    site.whole()
    assert "rebuilt" in site.run("logs", f"sql/shop/{node.number}").stderr


def switch_over_twice(site: Site) -> None:
    for _ in range(2):
        recycle_wal(site)
        before = site.whole()["primary"]
        assert site.json("sql", "switchover", "shop")["primary"] != before.number


def fill_the_files(site: Site) -> None:
    site.run("keyspace", "set", "@files", "--bytes-max", 1)
    site.run("sql", "shell", "shop", "--superuser", "--", "-c", "select pg_switch_wal()")
    site.until(lambda server: "cannot archive" in str(server["troubles"]), "the finding")
    site.run("keyspace", "set", "@files", "--bytes-max", 0)


def restart_with_other_settings(site: Site) -> None:
    site.run("sql", "set", "shop", "--memory", "2GiB", "--parameter", "max_connections=150")
    site.run("sql", "restart", "shop")
    both = "select current_setting('max_connections') || ' ' || current_setting('shared_buffers')"
    assert ask(site.json("sql", "shell", "shop")["url"], both) == ["150 512MB"]


def lose_the_power(site: Site) -> None:
    for node in site.nodes:
        node.kill()
    for node in reversed(site.nodes):
        node.start()
    site.cluster.wait_ready(PATIENCE)


def undo_mistakes(site: Site) -> None:
    """On a second server: a parameter that prevents the start, and a DROP DATABASE."""
    url = site.create("trial", "--copies", 1)
    site.run("sql", "set", "trial", "--parameter", "ssl_ciphers=none")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        restart = pool.submit(site.run, "sql", "restart", "trial")
        (program,) = (p["name"] for p in site.json("ps")["programs"] if "trial" in p["name"])
        fatal = "FATAL:  could not set the cipher"
        poll(lambda: fatal in site.run("logs", program).stderr, PATIENCE, "the failed start")
        assert "--force" in site.run("sql", "drop", "trial", "--yes", code=5).stderr
        site.run("sql", "set", "trial", "--parameter", "ssl_ciphers=")
        restart.result()
    for table in "kept", "last":
        ask(url, f"create table {table} as select 7")
    (moment,) = ask(url, "select now()::text")
    ask(url, "drop database trial", dbname="postgres")
    site.run("sql", "drop", "trial", "--yes")
    advice = site.run("sql", "restore", "trial", "--at", moment, code=5).stderr
    earlier = advice.partition("restore with --at '")[2].partition("'")[0]
    site.run("sql", "restore", "trial", "--at", earlier, "--copies", 1)
    assert ask(url, "table kept") == [7]


@pytest.mark.soak("sql_moves")
def test_moves() -> None:
    """PostgreSQL follows drains, lost nodes, full files and restarts, and loses no commit."""
    with Site(Cluster()) as site:
        site.add_node()
        url = site.create("shop", "--copies", 1)
        site.run("sql", "outbox", "shop", "--queue", "paid")
        with Ledger(url, [node.sql for node in site.nodes], pause=0.3) as ledger:
            for step in (
                *(drain_the_only_copy, grow_to_three, lose_a_node, return_behind_the_retention),
                *(switch_over_twice, fill_the_files, restart_with_other_settings, lose_the_power),
                undo_mistakes,
            ):
                began = time.monotonic()
                step(site)
                ledger.goes_on()
                site.whole()
                print(f"figure: {step.__name__}: {time.monotonic() - began:.0f} s")
        with site.nodes[0].resp_client() as client:
            ledger.check(client)
        print(f"figure: all {len(ledger.acknowledged)} commits are stored, and queued once")
