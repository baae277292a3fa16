"""`asterias sql import` follows a PostgreSQL outside the cluster, on which clients write."""
import contextlib
import threading
import time
from collections.abc import Iterator

import psycopg2
import pytest
from _cli import REFUSED
from _cluster import HOST, Cluster
from _sql import PATIENCE, Site, ask, plain_server
from _tap import poll

PASSWORD = "it's 100% secret"
SCHEMA = """
    create schema "Odd %s"; create extension hstore schema "Odd %s"; create extension file_fdw;
    create server files foreign data wrapper file_fdw;
    create role clerk; grant all on schema "Odd %s" to owner; set role owner;
    create type mood as enum ('good', 'bad');
    create table customers (id serial primary key, name text, mood mood, tags "Odd %s".hstore);
    create table orders (
        id bigint generated always as identity primary key, customer int references customers,
        cents int, twice int generated always as (2 * cents) stored,
        made timestamptz default now());
    create table "Odd %s"."Log {x}" (what text, amount float8);
    create table days (day date primary key) partition by range (day);
    create table early partition of days for values from (minvalue) to ('2020-01-01');
    create table late partition of days default;
    create unlogged table cache (key text primary key);
    create function note() returns trigger language plpgsql as $$
        begin insert into "Odd %s"."Log {x}" values ('Grüße', random()); return null; end $$;
    create trigger note after insert on orders for each row execute function note();
    alter table orders enable row level security;
    create policy own on orders to clerk using (true); create policy anyone on orders using (true);
    insert into customers (name, mood, tags)
        select n, 'good', 'a=>b' from generate_series(1, 999) n;
    insert into orders (customer, cents) select 1 + n % 999, n from generate_series(1, 20000) n;
    insert into days values ('2010-01-01'), ('2030-01-01'); insert into cache values ('k');
    create materialized view totals as select sum(cents) from orders;
    create materialized view copied as table totals;
    select lo_from_bytea(4711, 'large')"""
STEP = """
    insert into orders (customer, cents) values (1, 1); update "Odd %s"."Log {x}" set what = what
    where amount < 0.0001; delete from orders where id = (select min(id) from orders)"""


@contextlib.contextmanager
def outside() -> Iterator[tuple[str, str]]:
    """The connection strings of its superuser and of the owner of its database."""
    with plain_server(min) as admin:
        ask(admin, f"create role owner login replication password $${PASSWORD}$$")
        locale = "template template0 locale_provider icu icu_locale 'en-US'"
        ask(admin, f"create database old owner owner {locale}")
        ask(f"{admin} dbname=old", SCHEMA)
        port = psycopg2.extensions.parse_dsn(admin)["port"]
        yield f"{admin} dbname=old", f"postgresql://owner@{HOST}:{port}/old"


@contextlib.contextmanager
def writing(admin: str) -> Iterator[None]:
    ending = threading.Event()

    def write() -> None:
        with contextlib.closing(psycopg2.connect(admin)) as link:
            link.autocommit = True
            while not ending.wait(0.01):
                link.cursor().execute(STEP)

    thread = threading.Thread(target=write, daemon=True)
    thread.start()
    try:
        yield
        assert thread.is_alive(), "the import has made a write to the source fail"
    finally:
        ending.set()
        thread.join()


@pytest.mark.soak("sql_import")
def test_import(monkeypatch: pytest.MonkeyPatch, nodes: int = 3) -> None:
    """A database moves in while it takes writes, also over a switchover, and is then equal."""
    with outside() as (admin, source), Site(Cluster(nodes=nodes)) as site:
        url, command = site.create("shop"), ("sql", "import", "shop")
        monkeypatch.setenv("PGPASSWORD", "wrong")
        assert "password authentication" in site.run(*command, source, code=REFUSED).stderr
        monkeypatch.setenv("PGPASSWORD", PASSWORD)
        assert "no import has begun" in site.run(*command, "--finish", code=REFUSED).stderr
        assert "Would leave out" in site.run(*command, source, "--dry-run").stdout
        with writing(admin):
            begun = site.json(*command, source)
            assert begun["at_finish"] == ['"Odd %s"."Log {x}"', "public.cache"]
            assert {"the foreign server files", "the password of owner"} < set(begun["left_out"])
            assert begun["roles"] == ["clerk", "owner", "shop_postgres"]
            assert "--cancel" in site.run("sql", "drop", "shop", "--yes", code=REFUSED).stderr
            if nodes > 1:
                site.run("sql", "switchover", "shop")
            assert "follows the source with 4 tables" in site.run(*command).stdout
            assert "other connections" in site.run(*command, "--finish", code=REFUSED).stderr
            forced = site.run(*command, "--finish", "--force", code=REFUSED)
            assert "still writes" in forced.stderr
        ask(admin, "set role owner; create table newer as select 7 as n")
        assert "public.newer" in site.run(*command, "--finish", code=REFUSED).stderr
        ask(url, "create table newer (n int)")
        ask(url, "update customers set name = 'changed here' where id = 1")
        unequal = site.run(*command, "--finish", "--compare", code=REFUSED)
        assert unequal.stderr.strip().endswith("differ: public.customers")
        ask(url, "update customers set name = '1' where id = 1")
        began = time.monotonic()
        assert site.json(*command, "--finish", "--compare")["state"] == "finished"
        print(f"figure: the finish with a comparison took {time.monotonic() - began:.1f} s")

        for query in (
            "select count(*) || ' ' || sum(twice) from orders",
            'select count(*) from "Odd %s"."Log {x}"',
            "insert into orders (customer, cents) values (1, 1) returning id",
            "select convert_from(lo_get(4711), 'UTF8')",
            "table newer",
            "select 'a' < 'B'",
            "select count(*) from copied",
        ):
            assert ask(url, query) == ask(admin, query), query
        with pytest.raises(psycopg2.errors.ForeignKeyViolation):
            ask(url, "insert into orders (customer) values (0)")
        left = "select 1 from pg_replication_slots union select 2 from pg_publication"
        assert ask(admin, left) == []
        assert ask(url, "select rolname from pg_roles where rolname ~ 'import'") == []
        assert "not empty" in site.run(*command, source, code=REFUSED).stderr

        as_owner = site.json("sql", "password", "shop", "--role", "owner")["url"]
        assert ask(as_owner, "select current_user || n from newer") == ["owner7"]
        site.run("sql", "password", "shop", "--role", "postgres", code=REFUSED)
        site.run("sql", "create", "clerk", "--in", "shop", code=REFUSED)

        site.run("sql", "create", "again", "--in", "shop")
        site.run("sql", "import", "again", source)
        # A restored server must not take the changes that the running one needs.
        clone = site.json("sql", "restore", "shop", "--as", "clone", "--copies", 1)["url"]
        assert ask(clone, "select subenabled from pg_subscription") == [False]
        assert site.json("sql", "import", "again", "--cancel")["state"] == "cancelled"
        assert ask(admin, left) == []
        site.run("sql", "drop", "again", "--yes")
        assert ask(url, "select rolname from pg_roles where rolname ~ 'again'") == []
        for program in site.json("ps")["programs"]:
            assert "secret" not in site.run("logs", program["name"]).stderr
        poll(lambda: site.run("why", code=None).returncode == 0, PATIENCE, "a healthy cluster")
