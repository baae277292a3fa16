"""The roles of an imported database.

1. A role keeps its name, unless this server uses that name otherwise. An import never changes or
   joins a role that it has not created, apart from the database's own.
2. The database's own role stands for one role of the source, the chosen one. If that role owns
   tables, the own role takes its place. Otherwise the own role becomes its member.
3. No role gets a right that reaches other databases. A superuser becomes a member of all the
   imported roles instead.
4. The login and the password are copied once, because operators turn them off for the switch."""
import contextlib
from collections.abc import Iterator
from typing import Any

import psycopg2

from .postgres import Session
from .schema import OWN, digest, newer
from .source import OF_EXTENSION, RELATIONS, column

NAME_BYTES = 63
FOUNDER = 10  # the OID of the first superuser
WIDE_RIGHTS = {"super": "superuser", "createdb": "createdb", "createrole": "createrole"}
WIDE_RIGHTS |= {"replication": "replication"}
OWN_RELATIONS = f"{RELATIONS} and not {OF_EXTENSION}"
# Those with a right in the database, their members, and the groups of these.
USED = f"""
    with recursive members (oid) as (
        select oid from pg_roles where oid = {FOUNDER} or rolname ~ '^pg_(read|write)_all_data$'
            or oid in (select setrole from pg_db_role_setting where setdatabase = {OWN})
            or oid in (select refobjid from pg_shdepend where dbid = {OWN}
                       or classid = 'pg_database'::regclass and objid = {OWN})
            or has_database_privilege(oid, {OWN}, 'connect') and rolcanlogin and exists (
                select {OWN_RELATIONS} and 0 in (select grantee from aclexplode(relacl)))
        union select member from pg_auth_members join members on roleid = members.oid),
    used (oid) as (
        table members union select roleid from pg_auth_members join used on member = used.oid
            join pg_roles r on r.oid = roleid where not rolcanlogin)
    select rolname, to_jsonb(r), oid in (table used) from pg_roles r
    where rolname !~ '^pg_' order by oid"""
MEMBERS = f"""
    select pg_get_userbyid(roleid), pg_get_userbyid(member), admin_option,
        {newer("inherit_option")}::bool, {newer("set_option")}::bool from pg_auth_members x"""
OWNERS = f"select distinct pg_get_userbyid(relowner) {OWN_RELATIONS}"
# The logins that can reach a table with row security, and whether it restricts them.
GUARDED = f"""
    select l.rolname, bool_or(not (r.rolsuper or r.rolbypassrls)
        and (relforcerowsecurity or not pg_has_role(r.oid, relowner, 'usage')))
    from pg_roles l, pg_roles r,
        (select c.oid, relowner, relforcerowsecurity {OWN_RELATIONS} and relrowsecurity) c
    where l.rolcanlogin and not l.rolsuper and pg_has_role(l.oid, r.oid, 'member')
        and has_any_column_privilege(r.oid, c.oid, 'select, insert, update')
        and not (r.oid <> l.oid and pg_has_role(l.oid, relowner, 'usage'))
    group by 1 order by 1"""


def guarded_logins(source: Session) -> list[str]:
    """Empty unless row security restricts one of them."""
    logins = dict(source.run_plain(GUARDED))
    return list(logins) if any(logins.values()) else []


def usual_choice(source: Session, database: str) -> str:
    """Empty if a wrong guess could show or hide rows."""
    if logins := guarded_logins(source):
        return logins[0] if len(logins) == 1 else ""
    used = [name for name, _, is_used in source.run_plain(USED) if is_used]
    if database in used:
        return database
    owners = column(source, OWNERS)
    return str(owners[0] if len(owners) == 1 and owners[0] in used else used[0])


class Roles:
    def __init__(self, source: Session, target: Session, database: str, chosen: str) -> None:
        self.source, self.target, self.own, self.chosen = source, target, database, chosen
        rows = source.run_plain(USED)
        self.used: dict[str, Any] = {n: role for n, role, is_used in rows if is_used or n == chosen}
        self.unused = [name for name, _, _ in rows if name not in self.used]
        self.owner = source.value(
            f"select pg_get_userbyid(datdba) from pg_database where oid={OWN}"
        )
        self.top = chosen if self.used[chosen]["rolsuper"] else rows[0][0]
        self.replaces = chosen in (database, self.top, *column(source, OWNERS))
        self.names = target.imported_roles(database)
        taken = set(column(target, "select rolname from pg_roles"))
        for role in self.used:
            self.names.setdefault(role, self._free_name(role, taken))
            taken.add(self.names[role])

    def _free_name(self, role: str, taken: set[str]) -> str:
        if role not in taken and not role.startswith("asterias_"):
            return role
        if role == self.chosen and self.replaces:
            return self.own
        name = f"{self.own}_{role}"
        is_free = name not in taken and name not in self.used and len(name.encode()) <= NAME_BYTES
        return name if is_free else f"{self.own}_{digest(role, len(taken))}"

    def holder(self, role: str) -> str:
        """The role here that gets the objects and privileges of a role of the source."""
        role = self.owner if role == "pg_database_owner" else role
        if role == "public" or role.startswith("pg_"):
            return role
        role = self.top if self.used[role]["rolsuper"] else role
        return self.own if role == self.chosen and self.replaces else self.names[role]

    def logins(self, role: str) -> set[str]:
        """The roles here with which the clients of a role of the source may log in."""
        return {self.names[role], self.own} if role == self.chosen else {self.names[role]}

    def here(self) -> set[str]:
        return {self.own, *self.names.values()}

    def _verifiers(self) -> dict[str, str]:
        if not self.source.value("select has_table_privilege('pg_authid', 'select')"):
            return {}
        query = "select rolname, rolpassword from pg_authid where rolpassword ~ '^SCRAM-SHA-256[$]'"
        return dict(self.source.run(f"{query} and not rolsuper"))

    def copy(self) -> None:
        target, verifiers = self.target, self._verifiers()
        own = target.value("select oid from pg_roles where rolname = %s", self.own)
        is_forced = bool(self.source.run_plain(f"select {RELATIONS} and relforcerowsecurity"))
        for role, its in self.used.items():
            if not target.has_role(self.names[role]):
                target.run(
                    f"""create role {{r}} {"" if its["rolcanlogin"] else "no"}login password %s
                        connection limit %s valid until %s; comment on role {{r}} is %s""",
                    *(verifiers.get(role), its["rolconnlimit"], its["rolvaliduntil"] or "infinity"),
                    f"imported for {own} from {role}",
                    r=self.names[role],
                )
            bypasses = is_forced if its["rolsuper"] else its["rolbypassrls"]
            for name in self.logins(role):
                inherits = its["rolinherit"] or its["rolsuper"] or name != self.holder(role)
                options = f"{'' if inherits else 'no'}inherit {'' if bypasses else 'no'}bypassrls"
                target.run(f"alter role {{r}} {options}", r=name)
            for right in ("connect", "create", "temporary"):
                if self.source.value(f"select has_database_privilege(%s, {OWN}, %s)", role, right):
                    names = {"d": self.own, "r": self.names[role]}
                    target.run(f"grant {right} on database {{d}} to {{r}}", **names)
        self._copy_members()

    def _copy_members(self) -> None:
        wanted = {(self.holder(r), name): "" for r in self.used for name in self.logins(r)}
        given: dict[tuple[str, str], list[Any]] = {}
        for group, member, *flags in self.source.run_plain(MEMBERS):
            if group in self.used and member in self.used:
                pair = self.holder(group), self.holder(member)
                given[pair] = [a or b for a, b in zip(flags, given.get(pair, flags))]
        for pair, (admin, inherits, sets) in given.items():
            wanted[pair] = f"with admin {admin}, inherit {inherits}, set {sets}"
            if inherits is None:  # before PostgreSQL 16
                wanted[pair] = "with admin option" if admin else ""
        wanted |= {(self.holder(role), self.holder(self.top)): "" for role in self.used}
        for group, member, *_ in self.target.run_plain(MEMBERS):
            if {group, member} <= self.here() and (group, member) not in wanted:
                self.target.run("revoke {g} from {m}", g=group, m=member)
        for (group, member), options in wanted.items():
            with contextlib.suppress(psycopg2.errors.InvalidGrantOperation):  # a circle
                self.target.run(f"grant {{g}} to {{m}} {options}", g=group, m=member)

    def left_out(self) -> Iterator[str]:
        query = "select rolname from pg_authid where rolpassword is not null"
        with_password, verifiers = column(self.target, query), self._verifiers()
        for role, its in self.used.items():
            name = self.names[role]
            if name != role:
                yield f"the name of the role {role}, which is {name} here"
            is_kept = name in with_password or role in verifiers and not self.target.has_role(name)
            if its["rolcanlogin"] and (name == self.own or not is_kept):
                yield f"the password of {role}"
            if rights := [word for field, word in WIDE_RIGHTS.items() if its[f"rol{field}"]]:
                yield f"the attributes of {role} for the whole server ({', '.join(rights)})"
        for group, member, *_ in self.source.run_plain(MEMBERS):
            if member in self.used and group not in self.used:
                yield f"the membership of {member} in {group}"
        yield from (f"the role {role}, which has no privileges of its own" for role in self.unused)
