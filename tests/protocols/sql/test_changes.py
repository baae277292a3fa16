"""An application reads the changes of its database, and nothing else. The long checks `sql_slots`
and `debezium` take its slots through failovers and restores."""
import subprocess

import psycopg2
import pytest
from _programs import needs_sandbox
from _secure import SecureCluster
from _sql import Site, ask, changes_of, replication
from psycopg2.extras import PhysicalReplicationConnection

pytestmark = needs_sandbox

LINE = "postgresql.changes = true\n"
FILE = f"""
[apply]
name = "shop"
[app.shop]
password = "horse battery"
{LINE}"""
HOLDING = "select slot_name from pg_replication_slots where restart_lsn is not null"
SETTINGS = "select current_setting('search_path'), current_setting('wal_sender_timeout')"
OTHERS = {
    "BASE_BACKUP": "only the logical changes",
    "\n START_REPLICATION PHYSICAL 0/1000000": "only the logical changes",
    "START_REPLICATION SLOT cdc 0/1000000": "only the logical changes",
    "CREATE_REPLICATION_SLOT held PHYSICAL RESERVE_WAL": "only the logical changes",
    "CREATE_REPLICATION_SLOT odd LOGICAL plpgsql": "only the plugins",
    'DROP_REPLICATION_SLOT "theirs"': "another database",
    "set role none; select pg_drop_replication_slot('theirs')": "permission denied for function",
    "table pg_authid": "permission denied",
}


def test_one_line_lets_an_application_read_its_own_changes(tmp_path):
    file = tmp_path / "shop.toml"
    with Site(SecureCluster(nodes=1)) as site:
        url = "postgresql://shop:horse%%20battery@%s:%d/shop" % site.nodes[0].sql
        url += "?channel_binding=require"

        def apply(text, *more):
            file.write_text(text)
            return site.run("apply", file, *more).stdout

        assert "The cluster matches" in apply(FILE)
        exported = site.run("apply", "--export").stdout
        assert LINE in exported and "wal_level" not in exported
        blog = f'[app.blog]\nsql-in = "shop"\n{LINE}'
        file.write_text(FILE + blog)
        assert "restarts the server shop" in site.run("apply", file, "--dry-run").stderr
        admin = site.json("sql", "shell", "shop", "--superuser")["url"]
        theirs = "select pg_create_logical_replication_slot('theirs', 'pgoutput')"
        ask(admin, theirs, dbname="postgres")
        ask(url, "create table orders (n int)")
        with replication(url) as cursor:
            cursor.execute("create publication only_orders for table orders")
            cursor.execute("CREATE PUBLICATION everything FOR ALL TABLES;")
            cursor.create_replication_slot("cdc", output_plugin="test_decoding")
            for command, refusal in OTHERS.items():
                with pytest.raises(psycopg2.errors.InsufficientPrivilege, match=refusal):
                    cursor.execute(command)
            with pytest.raises(psycopg2.errors.DuplicateObject):  # clients go on after these two
                cursor.create_replication_slot("cdc", output_plugin="test_decoding")
            with pytest.raises(psycopg2.errors.UndefinedObject):
                cursor.drop_replication_slot("absent")
            with pytest.raises(psycopg2.errors.InvalidName):
                cursor.create_replication_slot("osm-repl", output_plugin="pgoutput")
            with pytest.raises(psycopg2.Error, match='"upsert"'):
                cursor.execute("create publication odd for all tables with (publish='upsert')")
            ask(admin, 'create publication "Everything" for table orders', dbname="shop")
            with pytest.raises(psycopg2.errors.InsufficientPrivilege, match="must be owner"):
                cursor.execute('drop publication "Everything"')
            ask(admin, 'drop publication "Everything"', dbname="shop")
            cursor.execute('create publication\n"Größe-100%" for all tables with (publish=insert)')
            cursor.execute('DROP PUBLICATION IF EXISTS "Größe-100%"')
        ask(url, "insert into orders values (7); drop publication only_orders")
        assert ask(url, "select pubname from pg_publication_tables") == ["everything"]
        with replication(url) as cursor:
            cursor.execute("drop publication everything")
            assert next(changes_of(cursor, "cdc")) == 7
        ask(url, "alter role shop set search_path = 'a b', public")
        for options, timeout in ("", "1min"), ("-c wal_sender_timeout=5min", "5min"):
            with replication(url, options=options) as cursor:
                cursor.execute(SETTINGS)
                assert cursor.fetchall() == [('"a b", public', timeout)]
        assert b"pg_drop_replication_slot" not in subprocess.check_output(["pg_dump", "-s", url])
        with pytest.raises(psycopg2.OperationalError, match="password authentication"):
            ask(url, "select 1", password="wrong", replication="database")
        with pytest.raises(psycopg2.OperationalError, match="replication role|REPLICATION attr"):
            ask(url, "select 1", dbname="postgres", replication="database")
        with pytest.raises(psycopg2.OperationalError, match="pg_hba.conf"):
            psycopg2.connect(url, connection_factory=PhysicalReplicationConnection)

        site.until(lambda server: len(server["copies"][0]["slots"]) == 2, "the list of slots")
        assert " cdc " in site.run("sql", "list").stdout
        ask(admin, "alter system set max_slot_wal_keep_size = 0")
        ask(admin, "select pg_reload_conf()")

        def is_lost(_):
            ask(admin, "select pg_logical_emit_message(true, '', ''), pg_switch_wal(); checkpoint")
            return "cdc" not in ask(admin, HOLDING)

        site.until(is_lost, "the end of the slot")
        with replication(url) as cursor, pytest.raises(psycopg2.Error, match="has lost changes"):
            cursor.create_replication_slot("cdc", output_plugin="test_decoding")
        site.finding("lost the changes of these replication slots on node 1: cdc")

        without = FILE.replace(LINE, "")
        assert "postgresql.changes = true" in apply(without)
        with replication(url) as cursor:
            cursor.drop_replication_slot("cdc")
            apply(without.replace("[app.", 'withdrawn = "undo"\n[app.'))
            with pytest.raises(psycopg2.Error):
                cursor.execute("IDENTIFY_SYSTEM")
        with pytest.raises(psycopg2.OperationalError, match="replication role|REPLICATION attr"):
            ask(url, "select 1", replication="database")
        assert LINE not in site.run("apply", "--export").stdout
