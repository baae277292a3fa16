"""The database that an import copies: what it has, and what the import creates in it."""
import contextlib
import time
from collections.abc import Iterator

import psycopg2
from psycopg2 import extensions

from .home import Refusal
from .postgres import Session, options_of

Place = dict[str, str]  # the keywords of libpq

# Both sides must print values alike, and no policy may hide rows without an error.
SETTINGS = (
    *("search_path=pg_catalog", "row_security=off", "statement_timeout=0", "lock_timeout=0"),
    *("idle_in_transaction_session_timeout=0", "default_transaction_read_only=off"),
    r"default_transaction_isolation=read\ committed",
    *("timezone=UTC", "datestyle=ISO", "intervalstyle=postgres", "extra_float_digits=3"),
    *("bytea_output=hex", "lc_monetary=C", "array_nulls=on", "xmloption=content"),
    *("standard_conforming_strings=on", "quote_all_identifiers=off"),
)
IS_COPIED = """nspname !~ '^pg_' and nspname <> 'information_schema'
    and nspname <> all (current_setting('asterias.excluded')::name[])"""
RELATIONS = f"from pg_class c join pg_namespace n on n.oid = relnamespace where {IS_COPIED}"
NAME = "format('%I.%I', nspname, relname)"
OF_EXTENSION = """exists (
    select from pg_depend
    where classid = 'pg_class'::regclass and objid = c.oid and deptype = 'e')"""
OWN_TABLES = f"{RELATIONS} and relkind = 'r' and not {OF_EXTENSION}"
ATTRIBUTES = "from pg_attribute a where attrelid = c.oid and attnum > 0 and not attisdropped"
TABLES = f"""
    select {NAME}, array(select quote_ident(attname) {ATTRIBUTES} order by attname)
    {OWN_TABLES} order by 1"""
# A published table would refuse updates if it had no replica identity, or one with a generated
# column. The second column says whether a key finds the rows.
IDENTIFIED = f"""
    select name, key is not null from (
        select c.oid, {NAME} as name, relreplident = 'f' as is_full, (
            select indkey::int2[] from pg_index
            where indrelid = c.oid and indisvalid and indimmediate and relreplident <> 'n'
                and case relreplident when 'i' then indisreplident else indisprimary end) as key
        {OWN_TABLES} and relpersistence = 'p') c
    where (is_full or key is not null) and not exists (
        select {ATTRIBUTES} and to_jsonb(a) ->> 'attgenerated' <> ''
            and (is_full or attnum = any (key)))"""
# This changes with each statement that can change rows without replicating them, and with each
# change of a column, after which the new server may have rounded values.
VERSIONS = f"""
    select {NAME}, relfilenode, array(
        select a.xmin || ' ' || (select t.xmin || ' ' || array(
            select m.xmin::text from pg_attribute m where m.attrelid = typrelid order by m.attnum
        )::text from pg_type t where t.oid = atttypid) {ATTRIBUTES} order by attnum)
    {OWN_TABLES}"""
# Without a key, a subscriber changes the first row that counts as equal. With most types, such as
# citext or interval, equal values can still differ.
EXACT_TYPES = "{bool, int2, int4, int8, text, varchar, bytea, uuid, date, timestamp, timestamptz}"
AMBIGUOUS = f"""
    select {NAME} {OWN_TABLES} and relreplident = 'f'
        and c.oid not in (select indrelid from pg_index where indisprimary and indimmediate)
        and exists (select {ATTRIBUTES} and not (attcollation in (0, 100) and (
            atttypid = any ('{EXACT_TYPES}'::regtype[])
            or atttypid = 'numeric'::regtype and atttypmod >= 0)))"""
REFERENCES = """
    select conrelid::regclass::text, confrelid::regclass::text from pg_constraint
    where contype = 'f'"""
SEQUENCES = f"select {NAME} {RELATIONS} and relkind = 'S' and not {OF_EXTENSION}"
# Only an owner can publish a table, and a policy would hide rows.
FORBIDDEN = f"""
    select nspname, string_agg(quote_ident(relname), ', ' order by relname)
    {RELATIONS} and relkind in ('r', 'p', 'S') and not {OF_EXTENSION} and not (
        has_schema_privilege(n.oid, 'usage') and has_table_privilege(c.oid, 'select')
        and (relkind = 'S' or pg_has_role(relowner, 'usage')) and not row_security_active(c.oid))
    group by 1 order by 1"""
UNVALIDATED = f"""
    select conrelid::regclass::text, conname, pg_get_expr(conbin, conrelid) from pg_constraint
    where contype = 'c' and not convalidated and conrelid in (select c.oid {OWN_TABLES})"""
# These would fire again for the rows that are copied.
EAGER_TRIGGERS = f"""
    select tgrelid::regclass::text, quote_ident(tgname), tgenabled from pg_trigger
    where tgrelid in (select c.oid {OWN_TABLES}) and tgenabled in ('A', 'R')"""
EXTENSION_DATA = f"select {NAME} {RELATIONS} and relkind in ('r', 'S') and {OF_EXTENSION}"
FILLED_VIEWS = f"select {NAME} {RELATIONS} and relkind = 'm' and relispopulated order by c.oid"
EXTENSIONS = """
    select extname, nspname, extversion
    from pg_extension e join pg_namespace n on n.oid = extnamespace order by e.oid"""
OTHER_CLIENTS = """
    select count(*) from pg_stat_activity a
    where datname = current_database() and usename is not null and application_name <> 'asterias'
        and not exists (select from pg_replication_slots where active_pid = a.pid)"""
WAITING_WRITERS = """
    select from pg_locks where not granted and mode <> 'ShareUpdateExclusiveLock'
        and pg_backend_pid() = any (pg_blocking_pids(pid))"""
DROP_SECONDS = 30


def place_of(text: str, password: str) -> Place:
    """The error of the parser could quote the password."""
    try:
        place: Place = extensions.parse_dsn(text)
    except psycopg2.Error:
        place = {}
    if not place.get("user") or not (place.get("host") or place.get("hostaddr")):
        raise Refusal(
            "the source must be a connection string with a user and a host, such as "
            "postgresql://admin@old.example.org:5432/shop"
        )
    defaults = {"dbname": place["user"], "connect_timeout": "10"}
    if password:
        defaults["password"] = password
    return defaults | place | {"options": f"{place.get('options', '')} {options_of(*SETTINGS)}"}


def column(session: Session, query: str) -> list[str]:
    return [value for (value,) in session.run_plain(query)]


def exclude(session: Session, schemas: list[str]) -> None:
    """The queries of an import then skip these schemas."""
    session.run("select set_config('asterias.excluded', %s::text[]::text, false)", schemas)


def tables_of(session: Session) -> dict[str, list[str]]:
    """The quoted names of the tables, with those of their columns."""
    return dict(session.run_plain(TABLES))


def digest_of(session: Session, table: str, columns: list[str]) -> tuple[int, int]:
    """The number of rows, and a sum that does not depend on their order."""
    text = f"convert_to(row({', '.join(columns)})::text, 'UTF8')"
    number = f"('x' || left(md5({text}), 15))::bit(60)::bigint"
    ((rows, total),) = session.run_plain(f"select count(*), sum({number}) from only {table}")
    return rows, int(total or 0)


class Source(Session):
    """`name` is that of the publication and the replication slot."""

    def __init__(self, place: Place, name: str) -> None:
        try:
            super().__init__(**place)
        except psycopg2.OperationalError as error:
            raise Refusal(f"the node cannot connect to the source: {error}") from None
        self.place, self.name = place, name

    def obstacles_to_start(self) -> Iterator[str]:
        if self.value("select pg_is_in_recovery()"):
            yield "the source is a standby; name its primary"
        if self.value("show wal_level") != "logical":
            yield (
                "the source needs wal_level = logical. There, run: alter system set wal_level = "
                "logical. Then restart the source"
            )
        try:
            psycopg2.connect(**self.place, replication="database").close()
        except psycopg2.OperationalError as error:
            yield f"the user of the source needs the right to replicate: {str(error).strip()}"
        if not self.value("select has_database_privilege(current_database(), 'create')"):
            yield "the user of the source needs the privilege create on the database, to publish it"
        free = "select current_setting('max_replication_slots')::int - count(*)"
        if self.value(f"{free} from pg_replication_slots where slot_name <> %s", self.name) < 2:
            yield "the source needs two free replication slots; raise its max_replication_slots"

    def broken_checks(self) -> Iterator[str]:
        """A constraint that is `not valid` spares the old rows, but would refuse their copies."""
        for table, name, condition in self.run_plain(UNVALIDATED):
            # A privilege may be missing (see FORBIDDEN), or a function may need a search path.
            with contextlib.suppress(psycopg2.ProgrammingError):
                if self.run_plain(f"select from only {table} where not ({condition}) limit 1"):
                    yield (
                        f"rows of {table} break its constraint {name}, so they cannot be copied. "
                        "Correct the rows, or load the schema without it and add --keep-schema"
                    )

    def followable(self) -> set[str]:
        """Without a key, a subscriber compares all columns. Types such as json have no equality."""
        found = set()
        for name, has_key in self.run_plain(IDENTIFIED):
            with contextlib.suppress(psycopg2.ProgrammingError, psycopg2.NotSupportedError):
                if not has_key:
                    self.run_plain(f"select distinct * from only {name} limit 0")
                found.add(name)
        return found

    def publish(self) -> None:
        followed = [f"only {name}" for name in sorted(self.followable())]
        tables = f"for table {', '.join(followed)}" if followed else ""
        self.run_plain(f"create publication {self.name} {tables}")

    def published(self) -> set[str]:
        query = "select format('%%I.%%I', schemaname, tablename) from pg_publication_tables"
        return {name for (name,) in self.run(f"{query} where pubname = %s", self.name)}

    def make_slot(self) -> None:
        self.run("select pg_create_logical_replication_slot(%s, 'pgoutput')", self.name)

    def lag_bytes(self, until: str | None = None) -> int:
        """The WAL that the target has not confirmed, up to this position or the present one."""
        lag = self.value(
            "select coalesce(%s::pg_lsn, pg_current_wal_lsn()) - confirmed_flush_lsn "
            "from pg_replication_slots s where slot_name = %s "
            "and to_jsonb(s) ->> 'wal_status' is distinct from 'lost' "
            "and to_jsonb(s) ->> 'invalidation_reason' is null",
            until,
            self.name,
        )
        if lag is None:
            raise Refusal(
                "the source has lost or invalidated its replication slot, as after a failover or "
                "at max_slot_wal_keep_size. Run the command with --cancel, drop and create the "
                "database, and begin again"
            )
        return max(int(lag), 0)

    def mark_end(self) -> str:
        """A position after all commits, including asynchronous ones."""
        self.run("set synchronous_commit = local")
        self.run("select pg_logical_emit_message(true, 'asterias', '')")
        return str(self.value("select pg_current_wal_flush_lsn()"))

    @contextlib.contextmanager
    def without_writers(self) -> Iterator[None]:
        """Readers go on. It fails at its end if a client has tried to write."""
        still_writes = "a client still writes to the source, so the import goes on. Stop the client"
        with Session(**self.place) as guard:
            guard.run("begin; set local lock_timeout = '10s'")
            if tables := ", ".join(f"only {name}" for name in tables_of(self)):
                try:
                    guard.run_plain(f"lock table {tables} in share mode")
                except (psycopg2.errors.LockNotAvailable, psycopg2.errors.DeadlockDetected):
                    raise Refusal(still_writes) from None
            yield
            if guard.run(WAITING_WRITERS):
                raise Refusal(still_writes)

    def clean(self) -> None:
        """Requires: the subscription is disabled or gone."""
        drop = "select pg_drop_replication_slot(slot_name) from pg_replication_slots"
        deadline = time.monotonic() + DROP_SECONDS
        while True:
            try:
                self.run(f"{drop} where slot_name = %s", self.name)
                break
            except psycopg2.errors.ObjectInUse:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.1)
        self.run("drop publication if exists {p}", p=self.name)
