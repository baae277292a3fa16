"""`asterias sql upgrade` changes the major version while clients commit. The second version comes
from conda-forge, and only the nodes see it, so the check needs root."""
import subprocess

import psycopg2
import pytest
from _cli import FAILED, REFUSED
from _cluster import ASTERIAS, Cluster
from _sql import PATIENCE, Ledger, Site, ask, changes_of, replication
from conda import installed_prefix

NEW = 18 if subprocess.getoutput("ls /usr/lib/postgresql") == "17" else 17
MOUNT = f"""cd /usr/lib/postgresql && mount -t tmpfs -o mode=755 none "$PWD" && for one in *; do
    mkdir "$PWD/$one" && mount --no-canonicalize --bind "$one" "$PWD/$one"; done &&
    mkdir "$PWD/{NEW}" && mount --bind "$0" "$PWD/{NEW}" && cd / && exec "$@" """
VERSION = "select current_setting('server_version_num')::int / 10000"
AS_READER = """set role none; create function as_reader(name) returns void security definer
    language sql as 'select pg_drop_replication_slot($1)'"""


def site_with_both_versions(nodes: int) -> tuple[Site, int]:
    """Also returns the old version."""
    packages = f"postgresql={NEW} --relocate-prefix /usr/lib/postgresql/{NEW}"
    prefix = installed_prefix("postgresql", packages, "postgres")
    old = int(subprocess.getoutput("ls /usr/lib/postgresql").split()[0])
    site = Site(Cluster(nodes=nodes))
    for node in site.nodes:
        node.prefix = ["unshare", "--mount", "sh", "-c", MOUNT, str(prefix)]
    return site, old


@pytest.mark.soak("sql_major")
def test_major_version(nodes: int = 3, scale: int = 10) -> None:
    """A server gets a new major version, also after a failed and an interrupted attempt."""
    site, old = site_with_both_versions(nodes)
    with site:
        url, upgrade = site.create("shop", "--major", old), ("sql", "upgrade", "shop")
        subprocess.run(["pgbench", "-iq", "-s", str(scale), url], check=True)
        site.run("sql", "outbox", "shop", "--queue", "paid")
        site.run("sql", "set", "shop", "--parameter", "work_mem=17MB")
        assert "postgresql-99" in site.run(*upgrade, "--major", 99, code=REFUSED).stderr
        with Ledger(url, [node.sql for node in site.nodes]) as ledger:
            ask(url, "create table hindrance (function regproc)")
            admin = site.json("sql", "shell", "shop", "--superuser")["url"]
            ask(url, "create unlogged table fleeting as select 7")
            ask(admin, "select pg_create_physical_replication_slot('listener')")
            ask(admin, "alter system set random_page_cost = 1.5")
            causes = ["hindrance", "fleeting", "listener"]
            if old == 15:
                site.run("sql", "set", "shop", "--parameter", "vacuum_defer_cleanup_age=10")
                ask(url, "alter role shop set force_parallel_mode = off")
                causes += ["vacuum_defer_cleanup_age=", "alter role shop reset force_parallel_mode"]
            refusal = site.run(*upgrade, code=REFUSED).stderr
            assert [cause for cause in causes if cause not in refusal] == []
            if old == 15:
                site.run("sql", "set", "shop", "--parameter", "vacuum_defer_cleanup_age=")
            ask(url, "drop table hindrance; alter role shop reset all")
            assert "Would convert" in site.run(*upgrade, "--force", "--dry-run").stdout
            ask(
                admin,
                "alter table fleeting set logged; select pg_drop_replication_slot('listener')",
            )

            # The check does not find that pg_upgrade cannot load this function.
            ask(admin, "create function gone(int) returns int language internal as 'int4abs'")
            ask(admin, "update pg_proc set prosrc = 'missing' where proname = 'gone'")
            assert "runs again with its old version" in site.run(*upgrade, code=FAILED).stderr
            site.whole()
            ledger.goes_on()
            assert ask(admin, VERSION) == [old]
            ask(admin, "drop function gone")

            first = len(ledger.acknowledged)
            address = "%s:%d" % site.nodes[0].http
            words = [ASTERIAS, *upgrade, "--node", address, "--profile", "none"]
            with subprocess.Popen(words) as command:
                site.until(lambda server: "upgrade_node" in server["settings"], "the pause")
                command.kill()
            assert "is being upgraded" in site.run("why", code=None).stdout
            assert site.json(*upgrade) == {"server": "shop", "version": NEW}
            ledger.goes_on()
        site.whole()
        assert ask(url, VERSION) + ask(url, "show work_mem") == [NEW, "17MB"]
        assert ask(url, "table fleeting") + ask(url, "show random_page_cost") == [7, "1.5"]
        assert ask(url, "select count(*) from pgbench_accounts") == [100_000 * scale]
        with site.nodes[0].resp_client(PATIENCE) as client:
            ledger.check(client)
        assert "already runs" in site.run(*upgrade).stdout
        restored = site.json("sql", "restore", "shop", "--as", "later", "--copies", 1)["url"]
        assert ask(restored, "select count(*) from paid") == ask(url, "select count(*) from paid")
    print(f"figure: {len(ledger.acknowledged)} commits, pause {ledger.pause_since(first):.1f} s")


@pytest.mark.soak("sql_major")
def test_reader() -> None:
    """The right to read changes outlasts an upgrade, and the consumer of an old slot fails."""
    site, old = site_with_both_versions(1)
    with site:
        url = site.create("shop", "--major", old, "--changes", "yes")
        ask(url, "create table orders (n int)")
        with replication(url) as cursor:
            cursor.execute("CREATE PUBLICATION everything FOR ALL TABLES")
            cursor.create_replication_slot("cdc", output_plugin="test_decoding")
            cursor.execute(AS_READER)
        refusal = site.run("sql", "upgrade", "shop", code=REFUSED).stderr
        assert "slot cdc would be lost" in refusal and "anchor" not in refusal
        site.run("sql", "upgrade", "shop", "--force")
        with pytest.raises(psycopg2.Error, match="permission denied for function pg_drop"):
            ask(url, "select as_reader('cdc')")
        with replication(url) as cursor:
            for command, answer in (
                ("CREATE_REPLICATION_SLOT cdc LOGICAL pgoutput", "has lost changes"),
                ("set role none; select pg_drop_replication_slot('cdc')", "permission denied"),
            ):
                with pytest.raises(psycopg2.Error, match=answer):
                    cursor.execute(command)
            cursor.drop_replication_slot("cdc")
            cursor.create_replication_slot("cdc", output_plugin="test_decoding")
            ask(url, f"insert into orders {VERSION}")
            assert next(changes_of(cursor, "cdc")) == NEW
