"""The database into which an import copies: its connection, the role that writes the rows, and what
one command leaves for the next."""
import contextlib
import dataclasses
import json
import secrets
from collections.abc import Iterator
from typing import Any


from . import settings
from . import source as sources
from .postgres import Session, options_of
from .roles import Roles
from .source import Place, Source

SUBSCRIPTION = "asterias_import"
OWN = f"""
    pg_subscription s where subname = '{SUBSCRIPTION}'
        and subdbid = (select oid from pg_database where datname = current_database())"""
STATE = f"""
    select subconninfo, subslotname, subpublications[1], obj_description(s.oid, 'pg_subscription')
    from {OWN}"""
# The subscription must read values as the source prints them, whatever the database's settings are.
OF_DEPUTY = (
    *("session_replication_role = replica", "lc_monetary = 'C'", "array_nulls = on"),
    *(
        "xmloption = content",
        "lock_timeout = 0",
        "default_transaction_isolation = 'read committed'",
    ),
)
# The statements about the subscription have the password of the source.
UNRECORDED = (
    *("log_min_error_statement = panic", "log_statement = none", "log_min_duration_sample = -1"),
    *("log_min_duration_statement = -1", "log_transaction_sample_rate = 0"),
    "pg_stat_statements.track_utility = off",
)


@dataclasses.dataclass
class Memo:
    """What the next command must know. It is the comment on the role of the subscription."""

    schemas: list[str] = dataclasses.field(default_factory=list)  # that are excluded
    extensions: list[str] = dataclasses.field(default_factory=list)  # likewise
    chosen: str = ""  # see roles.py
    is_settled: bool = False  # the operator or row security has decided that choice
    values: settings.Values = dataclasses.field(default_factory=dict)  # that have been set
    # Digests from the start: of the names of the source's objects, and of the tables' versions and
    # files.
    seen: list[str] = dataclasses.field(default_factory=list)
    # Digests of the differences at the start, and whether they are real. PostgreSQL prints some
    # definitions in other words after it has loaded them.
    accepted: dict[str, bool] = dataclasses.field(default_factory=dict)


class Destination:
    def __init__(self, wish: dict[str, Any]) -> None:
        self.wish, self.database = wish, wish["database"]
        self.role = f"asterias_import_{self.database}"
        self.place: Place = {"host": wish["host"], "port": str(wish["port"])}
        self.place |= {"dbname": self.database, "sslmode": "require", "channel_binding": "require"}
        self.place["options"] = options_of(*sources.SETTINGS)
        self.place |= {"user": wish["role"], "password": wish["password"]}
        self.target = self.connect()
        self.version = self.target.link.server_version // 10000
        self.command = f"asterias sql import {self.database}"
        comment = "select shobj_description(oid, 'pg_authid') from pg_roles where rolname = %s"
        self.memo = memo = Memo(**json.loads(self.target.value(comment, self.role) or "{}"))
        memo.schemas = sorted({*memo.schemas, *wish["schemas"]})
        memo.extensions = sorted({*memo.extensions, *wish["extensions"]})
        sources.exclude(self.target, memo.schemas)

    def connect(self) -> Session:
        target = Session(**self.place)
        target.run("; ".join(f"set {setting}" for setting in UNRECORDED))
        return target

    def source_at(self, place: Place, name: str) -> Source:
        source = Source(place, name)
        sources.exclude(source, self.memo.schemas)
        return source

    def save_memo(self) -> None:
        text = json.dumps(dataclasses.asdict(self.memo))
        self.target.run("comment on role {r} is %s", text, r=self.role)

    def empower_deputy(self) -> None:
        for owner in (self.database, *self.target.imported_roles(self.database).values()):
            self.target.run("grant {o} to {r}", o=owner, r=self.role)
        self.target.run(";".join(f"alter role {{r}} set {one}" for one in OF_DEPUTY), r=self.role)
        if self.version >= 17:
            self.target.run("alter role {r} set transaction_timeout = 0", r=self.role)

    @contextlib.contextmanager
    def deputy(self) -> Iterator[Place]:
        """A login with the owners' rights. Like the subscription, it skips triggers and foreign
        keys, because the source has run them."""
        password, role = secrets.token_hex(16), self.role
        self.target.add_role(role, "bypassrls", password)
        self.empower_deputy()
        try:
            yield self.place | {"user": role, "password": password}
        finally:
            self.target.add_role(role, "", None)

    def with_rows(self, tables: list[str]) -> list[str]:
        """The superuser must not ask, because the planner runs functions of the owner's indexes."""
        if not tables:
            return []
        had_role = self.target.has_role(self.role)
        try:
            with self.deputy() as deputy, Session(**deputy) as owner:
                return [n for n in tables if owner.run_plain(f"select from only {n} limit 1")]
        finally:
            if not had_role:
                self.drop_deputy()

    def drop_deputy(self) -> None:
        if self.target.has_role(self.role):
            names = {"r": self.role, "o": self.database}
            text = "reassign owned by {r} to {o}; drop owned by {r}; drop role {r}"
            self.target.run(text, **names)

    def roles(self, source: Source) -> Roles:
        return Roles(source, self.target, self.database, self.memo.chosen)

    def extensions(self, source: Source) -> dict[str, str]:
        """Those to create, with their schemas."""
        return {
            name: home
            for name, home, _ in source.run_plain(sources.EXTENSIONS)
            if name not in self.memo.extensions and home not in self.memo.schemas
        }
