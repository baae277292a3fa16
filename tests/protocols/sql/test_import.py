"""The job of `sql import`, between two plain servers: the oldest and the newest that are installed.
`./dev soak sql_import` runs the command in a cluster."""
import contextlib
import itertools
import sys
from types import SimpleNamespace

import psycopg2
import pytest
from _cluster import HOST, ROOT
from _sql import PATIENCE, ask, plain_server
from _tap import poll

sys.path.insert(0, str(ROOT / "python"))
from asterias_sql import importing, schema  # noqa: E402
from asterias_sql.home import Refusal  # noqa: E402

pytestmark = pytest.mark.together

NUMBERS = itertools.count()
SHOP = """
    create role migrator login password 'secret'; create role readers; create role stranger login;
    create role "app %s" login password 'secret' in role readers;
    create role neighbour login password 'secret' createrole in role pg_monitor;
    alter role "app %s" set app.tenant = 'ann'; alter role "app %s" set search_path = "$user", s;
    alter role neighbour set session_replication_role = replica;
    create schema s authorization migrator; create schema authorization "app %s";
    create function "app %s".mine() returns int language sql as 'select 7';
    create extension citext; create foreign data wrapper nowhere;
    create server far foreign data wrapper nowhere; create foreign table remote (n int) server far;
    set role migrator; set search_path = s; grant usage on schema s to readers, neighbour;
    create table bills (
        id int generated always as identity primary key, tenant varchar(9), price money default 5,
        at timestamptz default '2026-03-01 00:30+01', check (tenant in ('ann', 'bob')));
    insert into bills (tenant) values ('ann'), ('bob');
    alter table bills enable row level security; grant select, insert on bills to readers;
    create policy own on bills to readers using (tenant = current_setting('app.tenant'));
    create type pair as (a int, b text); create domain positive int check (value > 0);
    create table people (id serial primary key, name public.citext, pay positive, more pair);
    insert into people (name, pay) values ('ann', 1); revoke update on people from migrator;
    grant select (name) on people to readers, neighbour;
    create view payroll as select sum(pay) from people; grant select on payroll to neighbour;
    create materialized view days as select at::date from bills; grant select on days to readers;
    create aggregate tally(*) (sfunc = int8inc, stype = bigint, initcond = '0');
    select lo_from_bytea(4711, 'large'); grant select on large object 4711 to neighbour;
    alter default privileges in schema s grant select on tables to readers;
    reset role;
    create function total() returns bigint language sql security definer
        as 'select count(*) from s.bills';
    revoke all on function total from public; grant execute on function total to neighbour"""
QUESTIONS = (
    *("select tenant || at::date || price from s.bills order by 1", "select name from s.people"),
    *("table s.people", "table s.payroll", "select s.total()", "table s.days", "select mine()"),
    *("select lo_get(4711)::text", "update s.people set pay = 1", "table s.later", "show app.tax"),
    *(
        "insert into s.bills (tenant) values ('bob')",
        "alter table s.bills no force row level security",
    ),
)


@pytest.fixture(scope="module")
def servers():
    with plain_server(min, "timezone = 'Europe/Berlin'", "app.tax = 19", "work_mem = 9MB") as old:
        with plain_server(max, "wal_retrieve_retry_interval = 20ms") as new:
            yield old, new


@pytest.fixture
def move(servers, monkeypatch, tmp_path):
    """An empty database on each server, and the command between them."""
    monkeypatch.setattr(importing, "FOLDER", tmp_path)
    name = f"shop{next(NUMBERS)}"
    old, new = (f"{server} dbname={name}" for server in servers)
    ask(servers[0], f"create database {name} template template0 lc_collate 'C' lc_ctype 'C'")
    ask(servers[1], f"create role {name} login password 'secret'")
    ask(servers[1], f"create database {name} owner {name}")

    def run(verb="follow", **options):
        wish = dict.fromkeys(("keeps_schema", "compares", "is_dry_run", "source_role"), False)
        wish |= {"verb": verb, "source": "", "source_password": "", "schemas": [], "extensions": []}
        wish |= psycopg2.extensions.parse_dsn(new) | {"host": HOST, "role": "postgres"}
        job = importing.Import(
            wish | {"database": name, "program": "", "is_forced": True} | options
        )
        with job.target:
            return job.run()

    def obstacles(verb="follow", **options):
        with pytest.raises(importing.Obstacles) as found:
            run(verb, **options)
        return found.value.args

    yield SimpleNamespace(name=name, old=old, new=new, run=run, obstacles=obstacles)
    run("cancel")


def answers(server, user):
    found = {}
    with contextlib.closing(psycopg2.connect(server, user=user)) as link:
        for question in (*QUESTIONS, "select upper('ä')"):
            try:
                (cursor := link.cursor()).execute(question)
                found[question] = cursor.description and cursor.fetchall()
            except psycopg2.Error as error:
                found[question] = error.pgcode
            link.rollback()
    return found


def test_each_role_gets_the_answers_that_it_got_before(move):
    ask(move.old, SHOP)
    ask(move.new, "create role neighbour login password 'secret'")
    (unclear,) = move.obstacles(source=move.old)
    assert "app %s, migrator" in unclear and "--role" in unclear
    move.run(source=move.old, source_role="app %s")
    ask(move.old, "update s.people set pay = 2; revoke select (name) on s.people from neighbour")
    ask(move.old, "alter role neighbour set default_transaction_read_only = on")
    left_out = move.run("finish", compares=True)["left_out"]
    ask(move.old, "alter role neighbour reset default_transaction_read_only")

    for server in move.old, move.new:
        ask(server, "create table s.later as select 1", user="migrator")
    renamed = f"{move.name}_neighbour"
    for there, here in (
        ("app %s", move.name),
        ("app %s",) * 2,
        ("migrator",) * 2,
        ("neighbour", renamed),
    ):
        assert answers(move.new, here) == answers(move.old, there), here
    assert answers(move.new, move.name)[QUESTIONS[0]] == [("ann2026-03-01$5.00",)]
    with pytest.raises(psycopg2.OperationalError, match="permission denied"):
        answers(move.new, "neighbour")
    mighty = "rolsuper or rolcreaterole or rolcanlogin and pg_has_role(oid, 'pg_monitor', 'member')"
    assert ask(move.new, f"select rolname from pg_roles where {mighty}") == ["postgres"]
    for words in (
        *(renamed, "createrole", "pg_monitor", "stranger", "work_mem", "session_replication_role"),
        *("wrapper nowhere", "server far", "foreign table public.remote", "read_only"),
    ):
        assert any(words in one for one in left_out), words
    assert not [one for one in left_out if "a part of the schema" in one]


def test_rows_arrive_that_replication_cannot_carry(move):
    ask(
        move.old,
        """create table events (day int, body json[]); alter table events replica identity full;
        create table notes (day int); alter table notes replica identity full;
        insert into events values (1, '{1}'), (2, '{2}'); insert into notes values (1), (2);
        create table prices (id int primary key, price numeric(9, 2), edits int default 0);
        create function edit() returns trigger language plpgsql
            as 'begin new.edits = new.edits + 1; return new; end';
        create trigger edit before insert on prices for each row execute procedure edit();
        alter table prices enable always trigger edit;
        create table visits (month int) partition by list (month);
        create table visits_1 partition of visits (primary key (month)) for values in (1)""",
    )
    assert move.run(source=move.old)["at_finish"] == ["public.events"]
    changes = """alter table prices alter price type numeric(9, 4); drop table visits_1;
        create unique index one_price on prices (price)"""
    ask(move.old, f"{changes}; insert into prices values (1, 0.1234)")
    poll(lambda: ask(move.new, "select price::text from prices") == ["0.12"], PATIENCE, "the row")
    for server in move.new, move.old:
        ask(server, "alter table notes add place point default '(1,1)'")
    ask(move.old, "delete from events where day = 1; delete from notes where day = 1")

    (unequal,) = move.obstacles("finish")
    for words in "one_price is missing", "visits_1 is only here", "`numeric(9,4)` at the source":
        assert words in unequal
    ask(move.new, f"{changes}; create index extra on notes (day)", user=move.name)
    assert "extra is only here" in move.obstacles("finish", compares=True)[0]
    assert "extra is only here" in move.run("finish")["text"]
    for table in "events", "notes", "prices":
        rows = f"select t::text from {table} t"
        assert ask(move.new, rows, user=move.name) == ask(move.old, rows)
    assert ask(move.new, "select tgenabled from pg_trigger") == ["A"]


def test_the_function_of_a_check_may_rely_on_the_search_path(move):
    ask(
        move.old,
        f"""create schema "Lib"; alter database {move.name} set search_path = public, "Lib";
        set search_path = public, "Lib";
        create function "Lib".lowest() returns int language sql as 'select 1';
        create function fits(n int) returns bool language sql as 'select n >= lowest()';
        create function counts(n int) returns bool language plpgsql as 'begin return fits(n); end';
        create domain amount int check (counts(value));
        create table orders (id int primary key check (fits(id))); create table late (n amount);
        insert into orders values (1); insert into late values (3);
        alter table late add check (fits(n)) not valid""",
    )
    move.run(source=move.old)
    ask(move.old, "insert into orders values (2)")
    assert "a part of the schema" not in move.run("finish", compares=True)["text"]
    assert ask(move.new, "table orders union all table late", user=move.name) == [1, 2, 3]
    settings = "select proconfig from pg_proc where proname in ('fits', 'counts')"
    assert ask(move.new, settings) == [None, None]


def test_a_table_without_a_key_loses_the_row_that_the_source_has_deleted(move):
    """The subscriber deletes the first row that counts as equal."""
    pairs = {"citext": ("Ann", "ann"), "numeric": ("1.0", "1.00"), "interval": ("1 mon", "30 days")}
    ask(move.old, "create extension citext")
    for kind, (kept, deleted) in pairs.items():
        ask(
            move.old,
            f"""create table of_{kind} (v {kind}); alter table of_{kind} replica identity full;
            insert into of_{kind} values ('{kept}'), ('{deleted}')""",
        )
    assert move.run(source=move.old)["at_finish"] == []
    for kind, (_, deleted) in pairs.items():
        ask(move.old, f"delete from of_{kind} where v::text = '{deleted}'")
    move.run("finish")
    for kind, (kept, _) in pairs.items():
        assert ask(move.new, f"select v::text from of_{kind}", user=move.name) == [kept]


def test_a_truncation_that_reaches_a_table_without_a_key_does_not_end_the_import(move):
    ask(
        move.old,
        """create table shops (id int primary key); create table kept (id int primary key);
        create table orders (id int primary key, shop int references shops) partition by list (id);
        create table orders_1 partition of orders default;
        create table tags (of_order int references orders, of_kept int references kept);
        insert into shops values (1); insert into orders values (1, 1)""",
    )
    move.run(source=move.old)
    ask(move.old, "truncate shops cascade; insert into shops values (2)")
    ask(move.old, "insert into kept values (3)")
    late = move.run("finish", compares=True)["at_finish"]
    assert late == ["public.orders_1", "public.shops", "public.tags"]
    assert ask(move.new, "table shops union all table kept", user=move.name) == [2, 3]


def test_all_obstacles_come_at_once_and_a_schema_can_be_left_out(move, monkeypatch):
    ask(
        move.old,
        """create role tenant login password 'secret'; create table orders (id serial primary key);
        alter table orders owner to tenant; insert into orders default values;
        alter table orders add constraint high check (id > 1) not valid;
        create schema "Provider*"; create table "Provider*".secrets (id serial primary key)""",
    )
    source, excluded = f"{move.old} user=tenant", ["Provider*"]
    with monkeypatch.context() as patch:
        patch.delitem(schema.COMPARED, "pg_cast")
        found = move.obstacles(source=source)
    causes = (
        "right to replicate",
        "privilege create",
        "--exclude-schema Provider*",
        "pg_cast",
        "high",
    )
    assert [cause in text for cause, text in zip(causes, found, strict=True)] == [True] * 5
    ask(move.old, "alter table orders drop constraint high")
    ask(move.old, f"alter role tenant replication; grant create on database {move.name} to tenant")
    steps = move.run(source=source, schemas=excluded, is_dry_run=True)["steps"]
    assert {"leave out the schema Provider*", "leave out the password of tenant"} < set(steps)
    assert ask(move.new, "select to_regrole('tenant')") + ask(move.old, "table pg_publication") == [
        None
    ]
    move.run(source=source, schemas=excluded)
    assert move.run("finish", is_dry_run=True)["state"] == "planned"
    assert move.run("finish", compares=True)["tables"] == 1
    assert ask(move.new, "insert into orders default values returning id", user=move.name) == [2]


def test_a_finish_does_not_wait_for_an_invalidated_slot(move):
    move.run(source=move.old)
    ask(move.new, "alter subscription asterias_import disable")
    ask(move.old, "alter system set max_slot_wal_keep_size = 0")

    def is_lost():
        ask(move.old, "select pg_reload_conf(), txid_current(), pg_switch_wal(); checkpoint")
        return ask(move.old, "select wal_status from pg_replication_slots") == ["lost"]

    poll(is_lost, PATIENCE, "the invalidation")
    ask(move.new, "alter subscription asterias_import enable")
    with pytest.raises(Refusal, match="invalidated its replication slot"):
        move.run("finish")
