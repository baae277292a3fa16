"""The right of an application to read the changes of its databases.

PostgreSQL's own right, `replication`, also permits a physical copy of the whole server. So it goes
to a second role, which acts for the application, and which only consumers.py can log in as."""
import contextlib
import json
import re

import psycopg2

from . import archive
from .home import Home, Refusal
from .postgres import CHANGING_ROLES, Postgres, Session, options_of

GROUP = "asterias_readers"
LIST = "readers"  # among the files of a generation
ACCESS_RULES = [f"local all +{GROUP} trust", f"host all +{GROUP} all reject"]
# A reader is named after the OID of its owner, which outlasts a new name and an upgrade.
READERS = f"""(
    select o.oid as owner, o.rolname as login, r.rolname as reader,
        o.rolsuper or o.rolreplication as has_own_right
    from pg_roles o join pg_roles r on r.rolname = 'asterias_reader_' || o.oid
    join pg_auth_members on member = r.oid and roleid = to_regrole('{GROUP}')) readers"""
ANY = f"select from {READERS} limit 1"
# With these, a reader could drop the slots of other databases, or read past consumers.py.
SLOT_FUNCTIONS = """
    select oid::regprocedure::text from pg_proc
    where pronamespace = 'pg_catalog'::regnamespace and proname ~ 'slot'
        and proname !~ '^pg_(stat_)?get_' and has_function_privilege(%s, oid, 'execute')"""
# pg_dump leaves out the initial privileges. A later version has other signatures, and would refuse
# the dump, also in pg_upgrade.
MAKE_INITIAL = """
    delete from pg_init_privs where classoid = 'pg_proc'::regclass and objoid = %s::regprocedure;
    insert into pg_init_privs
    select oid, tableoid, 0, 'i', proacl from pg_proc where oid = %s::regprocedure"""
# A later one overrides an earlier one, as at a login.
SETTINGS = """
    select name, pair from pg_db_role_setting, unnest(setconfig) pair, pg_settings
    where lower(name) = lower(split_part(pair, '=', 1)) and context = 'user'
        and setrole in (0, (select oid from pg_roles where rolname = %s))
        and setdatabase in (0, (select oid from pg_database where datname = %s))
    order by setrole, setdatabase"""
TIMEOUT = "wal_sender_timeout"
HAS_SHORT_TIMEOUT = f"select current_setting('{TIMEOUT}')::interval between '1ms' and '60s'"
END_CONSUMERS = "select pg_terminate_backend(pid) from pg_stat_activity where usename = %s"


def name_for(postgres: Session, login: str) -> str:
    oid = postgres.value("select oid from pg_roles where rolname = %s", login)
    return f"asterias_reader_{oid}"


def is_granted(postgres: Session, login: str) -> bool:
    return bool(postgres.run(f"select from {READERS} where login = %s", login))


def reader_of(postgres: Session, login: str, database: str) -> str | None:
    """None if PostgreSQL itself should judge this login."""
    query = f"""
        select reader from {READERS} join pg_database on datdba = owner
        where login = %s and datname = %s and not has_own_right"""
    reader: str | None = postgres.value(query, login, database)
    return reader


def options_for(postgres: Session, login: str, database: str, is_reader: bool) -> str:
    """A reader needs the settings of its login. The server's timeout is for standbys, and too short
    for Debezium, which reports every 10 s."""
    pairs = [f"{TIMEOUT}=60s"] * postgres.value(HAS_SHORT_TIMEOUT)
    own = postgres.run(SETTINGS, login, database)
    pairs += [pair for name, pair in own if is_reader or name == TIMEOUT]
    return options_of(*(re.sub(r"[\s\\]", r"\\\g<0>", pair) for pair in pairs))


def grant(postgres: Session, login: str) -> None:
    reader = name_for(postgres, login)
    postgres.run("begin")
    if not postgres.has_role(GROUP):
        postgres.run("create role {g}", g=GROUP)
    postgres.add_role(reader, "replication", None)
    postgres.run("grant {o}, {g} to {r}; commit", o=login, g=GROUP, r=reader)


def withdraw(postgres: Session, login: str) -> None:
    """The slots stay, so that their consumers can go on if the right returns."""
    if not postgres.has_role(reader := name_for(postgres, login)):
        return
    change = "alter role {r} nologin noreplication; revoke {o}, {g} from {r}"
    postgres.run(change, o=login, g=GROUP, r=reader)
    postgres.run(END_CONSUMERS, reader)
    with contextlib.suppress(psycopg2.errors.DependentObjectsStillExist):
        postgres.run("drop role {r}", r=reader)


def logins(postgres: Session) -> list[str]:
    return [login for (login,) in postgres.run(f"select login from {READERS} order by 1")]


def store_list(home: Home, postgres: Session) -> None:
    with home.connect() as link:
        link.call("FILE.PUT", home.files + LIST, json.dumps(logins(postgres)))


def take_latest(home: Home, postgres: Session) -> None:
    """A restored directory does not bring back a right that has been withdrawn since."""
    with home.connect(120) as link:
        for generation in archive.generations(link, home.all_files):
            if archive.info(link, file := generation + LIST):
                for login in set(logins(postgres)) - set(json.loads(link.call("FILE.GET", file))):
                    withdraw(postgres, login)
                return


def confine_all(home: Home, postgres: Session) -> None:
    """An upgrade forgets the confinement, but keeps the functions that a reader has defined."""
    query = f"select reader, datname from {READERS} join pg_database on datdba = owner"
    for reader, database in postgres.run(query):
        with contextlib.suppress(Refusal):  # its consumers are told
            confine(home, reader, database)


def confine(home: Home, reader: str, database: str) -> None:
    """Each database has its own privileges on functions."""
    with CHANGING_ROLES, Postgres(home, database) as postgres:
        postgres.run("begin")
        for (function,) in postgres.run(SLOT_FUNCTIONS, reader):
            postgres.run_plain(f"revoke execute on function {function} from public")
            postgres.run(MAKE_INITIAL, function, function)
        postgres.run("commit")
        if postgres.run(SLOT_FUNCTIONS, reader):
            raise Refusal(f"{reader} has been granted functions that reach all slots")
