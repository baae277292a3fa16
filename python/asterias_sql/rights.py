"""Makes the owners, privileges and policies of an imported database equal to those of the source.
The superuser changes only objects that users have made here, and runs no text of the source."""
import collections
import itertools
from collections.abc import Iterable, Iterator

from psycopg2 import extensions

from .home import Refusal
from .postgres import Session
from .roles import Roles
from .schema import COMPARED, Kind, objects
from .source import IS_COPIED

BATCH, LARGE_OBJECTS_AT_ONCE = 200, 10_000
PRIVILEGES = {"SELECT", "INSERT", "UPDATE", "DELETE", "TRUNCATE", "REFERENCES", "TRIGGER"}
PRIVILEGES |= {"MAINTAIN", "EXECUTE", "USAGE", "CREATE"}
DEFAULT_KINDS = {"r": "tables", "S": "sequences", "f": "functions", "T": "types", "n": "schemas"}
DEFAULT_KINDS |= {"L": "large objects"}
COMMANDS = {"r": "select", "a": "insert", "w": "update", "d": "delete", "*": "all"}
ROLE = "case {0} when 0 then 'public' else pg_get_userbyid({0})::text end"

Grant = tuple[str, str, bool]  # a role, a privilege, and whether the role may pass it on
Thing = tuple[str, str, str]  # its kind, its quoted name, and a column in parentheses or nothing


def grants(acl: str) -> str:
    one = f"json_build_array({ROLE.format('grantee')}, privilege_type, is_grantable)"
    return f"(select coalesce(json_agg({one}), '[]') from aclexplode(nullif({acl}, '{{}}')))"


def set_of(given: list[Grant]) -> set[Grant]:
    return {(role, privilege, may_pass) for role, privilege, may_pass in given}


def owned(prefix: str, word: str, letter: str = "", name: str = "i.identity") -> str:
    """`letter` is that of acldefault(), for a kind that has privileges."""
    acl = f'coalesce({prefix}acl, acldefault({letter}::"char", {prefix}owner))'
    listed = grants(acl) if letter else "'[]'::json"
    return f"select {word}, {name}, '', pg_get_userbyid({prefix}owner), {listed}"


TABLES = objects("pg_class", Kind(table="x.oid", condition="relkind in ('r', 'p', 'v', 'm')"))
# A table comes before its sequences, whose owner changes with it.
THINGS = " union all ".join(
    [
        owned("nsp", "'schema'", "'n'") + objects("pg_namespace", Kind(condition=IS_COPIED)),
        owned("rel", "'table'", "'r'") + TABLES,
        owned("rel", "'sequence'", "'s'") + objects("pg_class", Kind(condition="relkind = 'S'")),
        owned("pro", "'routine'", "'f'") + objects("pg_proc", Kind()),
        owned("typ", "'type'", "'T'") + objects("pg_type", Kind()),
        owned("stx", "'statistics'") + objects("pg_statistic_ext", Kind()),
        owned("coll", "i.type") + objects("pg_collation", Kind()),
        owned("con", "i.type") + objects("pg_conversion", Kind()),
        owned("opr", "i.type") + objects("pg_operator", Kind()),
        owned("cfg", "i.type") + objects("pg_ts_config", Kind()),
        owned("dict", "i.type") + objects("pg_ts_dict", Kind()),
        f"""select 'table', identity, format('(%I)', attname), null, {grants("attacl")}
            from pg_attribute, (select x.oid, i.identity {TABLES}) t
            where attrelid = t.oid and attnum > 0 and not attisdropped""",
    ]
)
LARGE_OBJECTS = owned("lom", "'large object'", "'L'", "oid::text") + " from pg_largeobject_metadata"
USUAL = "acldefault(replace(defaclobjtype::text, 'S', 's')::\"char\", defaclrole)"
DEFAULTS = f"""
    select pg_get_userbyid(defaclrole), nspname, defaclobjtype, {grants("defaclacl")},
        {grants(f"case defaclnamespace when 0 then {USUAL} end")}
    from pg_default_acl left join pg_namespace n on n.oid = defaclnamespace
    where coalesce({IS_COPIED}, true)"""
POLICIES = f"""
    select i.identity, array(select {ROLE.format("r")} from unnest(polroles) r),
        polpermissive, polcmd,
        concat(' using (' || pg_get_expr(polqual, polrelid) || ')',
               ' with check (' || pg_get_expr(polwithcheck, polrelid) || ')'),
        obj_description(x.oid, 'pg_policy')
    {objects("pg_policy", COMPARED["pg_policy"])}"""


class Rights:
    def __init__(self, roles: Roles) -> None:
        self.roles, self.source, self.target = roles, roles.source, roles.target
        self.managed = roles.here() | {"public"}
        self.ignored = "MAINTAIN" if self.source.link.server_version < 170000 else ""

    def quoted(self, *names: str) -> str:
        return ", ".join(extensions.quote_ident(name, self.target.link) for name in names)

    def mapped(self, given: list[Grant]) -> set[Grant]:
        passes: dict[tuple[str, str], bool] = collections.defaultdict(bool)
        for role, privilege, may_pass in given:
            if privilege not in PRIVILEGES:
                raise Refusal(f"the source has the privilege {privilege}, which is unknown here")
            passes[self.roles.holder(role), privilege] |= may_pass
        return {(*pair, may_pass) for pair, may_pass in passes.items()}

    def run_all(self, statements: Iterable[str]) -> None:
        """Each commit waits for a standby, and each statement keeps a lock until its commit."""
        rest = iter(statements)
        while batch := list(itertools.islice(rest, BATCH)):
            self.target.run_plain(";".join(batch))

    def grant(self, given: Iterable[Grant], what: str) -> Iterator[str]:
        for role, privilege, may_pass in given:
            option = " with grant option" if may_pass else ""
            yield f"grant {privilege} {what} to {self.quoted(role)}{option}"

    def changes(self, query: str, wanted: dict[Thing, tuple[str, set[Grant]]]) -> list[str]:
        """A new owner changes the privileges, and a revocation reaches the columns. So this returns
        only the first of three steps that has something to do."""
        owners: list[str] = []
        revoked: list[str] = []
        granted: list[str] = []
        for kind, name, column, owner, given in self.target.run_plain(query):
            if (kind, name, column) not in wanted:
                continue
            new_owner, needed = wanted[kind, name, column]
            if owner != new_owner and owner != "pg_database_owner":
                owners.append(f"alter {kind} {name} owner to {self.quoted(new_owner)}")
            present, what = set_of(given), f"{column} on {kind} {name}"
            for role, privilege, _ in present - needed:
                if role in self.managed and privilege != self.ignored:
                    revoked.append(f"revoke {privilege} {what} from {self.quoted(role)} cascade")
            granted += self.grant(needed - present, what)
        return owners or revoked or granted

    def equalise(self, query: str) -> None:
        wanted = {
            (kind, name, column): (owner and self.roles.holder(owner), self.mapped(given))
            for kind, name, column, owner, given in self.source.run_plain(query)
        }
        for _ in range(4):
            if not (statements := self.changes(query, wanted)):
                return
            self.run_all(statements)
        raise Refusal(f"the privileges still differ from the source's after: {statements[0]}")

    def copy(self) -> None:
        self.equalise(THINGS)
        self.run_all(self.default_privileges())
        present = {name: set(roles) for name, roles, *_ in self.target.run_plain(POLICIES)}
        for name, roles, *_ in self.source.run_plain(POLICIES):
            holders = {*map(self.roles.holder, roles), *present.get(name, set()) - self.managed}
            if present.get(name, holders) != holders:
                self.target.run_plain(f"alter policy {name} to {self.quoted(*holders)}")

    def copy_for_large_objects(self) -> None:
        page = "select oid from pg_largeobject_metadata where oid > %s::oid order by 1 limit %s"
        first = 0
        while last := self.target.value(
            f"select max(oid) from ({page}) p", first, LARGE_OBJECTS_AT_ONCE
        ):
            self.equalise(f"{LARGE_OBJECTS} where oid > {first}::oid and oid <= {last}::oid")
            first = last

    def default_privileges(self) -> Iterator[str]:
        wanted: dict[tuple[str, str, str], set[Grant]] = collections.defaultdict(set)
        schemas = {None, *(name for (name,) in self.target.run("select nspname from pg_namespace"))}
        for role, schema, kind, given, _ in self.source.run_plain(DEFAULTS):
            for name in (
                self.roles.logins(role) if schema in schemas and role in self.roles.used else ()
            ):
                wanted[name, schema, kind] |= self.mapped(given)
        for name, schema, kind, _, usual in self.target.run_plain(DEFAULTS):
            if name in self.managed:
                wanted.setdefault((name, schema, kind), set_of(usual))
        for (name, schema, kind), needed in wanted.items():
            start = f"alter default privileges for role {self.quoted(name)}"
            start += f" in schema {self.quoted(schema)}" if schema else ""
            what = f"on {DEFAULT_KINDS[kind]}"
            yield f"{start} revoke all {what} from {self.quoted(*self.managed - {name})}"
            yield from (f"{start} {statement}" for statement in self.grant(needed, what))

    def create_policies(self, owner: Session) -> None:
        """A dump would name the roles as the source does."""
        present = {name for name, *_ in self.target.run_plain(POLICIES)}
        for name, roles, is_permissive, command, rules, comment in self.source.run_plain(POLICIES):
            if name not in present:
                how = f"{'permissive' if is_permissive else 'restrictive'} for {COMMANDS[command]}"
                holders = self.quoted(*set(map(self.roles.holder, roles)))
                owner.run_plain(f"create policy {name} as {how} to {holders} {rules}")
                if comment:
                    literal = owner.value("select quote_literal(%s)", comment)
                    owner.run_plain(f"comment on policy {name} is {literal}")
