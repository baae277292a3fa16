"""What an import finds out without changing either side: its obstacles, and what it leaves out."""
from collections.abc import Iterator
from typing import Any


from . import schema, settings
from . import source as sources
from .destination import STATE, Destination
from .home import Refusal
from .roles import Roles, guarded_logins, usual_choice
from .source import Source, column, tables_of

NAMES_SHOWN = 20
Result = dict[str, Any]


def listed(names: list[str]) -> str:
    more = f" and {len(names) - NAMES_SHOWN} more" if len(names) > NAMES_SHOWN else ""
    return ", ".join(names[:NAMES_SHOWN]) + more


def choose_role(to: Destination, source: Source) -> Iterator[str]:
    """Yields the obstacles."""
    memo, logins = to.memo, guarded_logins(source)
    if to.wish["source_role"]:
        memo.chosen, memo.is_settled = to.wish["source_role"], True
    elif not memo.chosen or logins and not memo.is_settled:
        memo.chosen, memo.is_settled = usual_choice(source, to.database), bool(logins)
    if not memo.chosen:
        yield (
            f"row security may give different rows to the roles {listed(logins)}. Name the "
            f"application's role with --role, so that the role {to.database} gets its rights"
        )
    elif memo.chosen.startswith("pg_") or not source.has_role(memo.chosen):
        yield f"the source has no role {memo.chosen}; name the application's role with --role"


def obstacles(to: Destination, source: Source) -> Iterator[str]:
    """Those to every step."""
    yield from choose_role(to, source)
    schemas = column(source, "select nspname from pg_namespace")
    for name in set(to.wish["schemas"]).difference(schemas):
        yield f"the source has no schema {name}; correct --exclude-schema"
    for name, tables in source.run_plain(sources.FORBIDDEN):
        yield (
            f"the user of the source must own and fully read these tables of the schema {name}: "
            f"{tables}. Use another user, or add --exclude-schema {name}"
        )
    available = column(to.target, "select name from pg_available_extensions")
    for name in to.extensions(source).keys() - available:
        yield (
            f"the nodes lack the extension {name}. Install its package, or add "
            f"--exclude-extension {name}"
        )
    for name in schema.unknown_tables(source):
        yield f"this version of Asterias does not know the source's {name}; use pg_dump instead"


def keeps_schema(to: Destination, source: Source) -> bool:
    """The role is left by a command that was interrupted after it had loaded the schema."""
    shared = tables_of(source).keys() & tables_of(to.target)
    return bool(to.wish["keeps_schema"] or shared and to.target.has_role(to.role))


def obstacles_to_start(to: Destination, source: Source) -> Iterator[str]:
    if to.version < 15:
        raise Refusal("an import needs a server with PostgreSQL 15 or later")
    if not 10 <= (version := source.link.server_version // 10000) <= to.version:
        raise Refusal(
            f"the source runs PostgreSQL {version}, and this server can import from 10 to "
            f"{to.version}. A later source needs a server that was created with --major"
        )
    yield from source.obstacles_to_start()
    yield from obstacles(to, source)
    if not to.wish["keeps_schema"]:
        yield from source.broken_checks()
    shared = sorted(tables_of(source).keys() & tables_of(to.target))
    if filled := to.with_rows(shared):
        yield f"these tables are not empty here: {listed(filled)}. Use a new database"
    elif keeps_schema(to, source):
        yield from obstacles_to_follow(to, source)
    elif shared:
        yield f"these tables exist: {listed(shared)}. To use them, add --keep-schema"
    if to.target.run("select from pg_largeobject_metadata limit 1"):
        yield "the database has large objects, which an import would replace"


def obstacles_to_follow(to: Destination, source: Source) -> Iterator[str]:
    present, missing = tables_of(to.target), []
    for table, columns in tables_of(source).items():
        if table not in present:
            missing.append(table)
        missing += [f"{table}.{one}" for one in columns if one not in present.get(table, [one])]
    if missing:
        yield (
            f"the source has tables or columns that are missing here: {listed(missing)}. "
            f"Create them in asterias sql shell {to.database} --superuser"
        )


def obstacles_to_finish(to: Destination, source: Source) -> Iterator[str]:
    if (clients := source.value(sources.OTHER_CLIENTS)) and not to.wish["is_forced"]:
        yield (
            f"the source has other connections ({clients}), whose later writes would be lost. "
            "Stop those clients, or add --force if they only read"
        )
    prepared = "select gid from pg_prepared_xacts where database = current_database()"
    for name in column(source, prepared):
        yield f"the source has the prepared transaction {name}. Commit it, or roll it back"
    yield from obstacles_to_follow(to, source)
    yield from schema_obstacles(to, source)


def differences(to: Destination, source: Source) -> list[schema.Difference]:
    found = schema.differences(schema.read(source), schema.read(to.target))
    return [one for one in found if to.memo.accepted.get(schema.digest(*one), True)]


def schema_obstacles(to: Destination, source: Source) -> Iterator[str]:
    """Without --compare, an object may stay that the source did not have at the start."""
    if to.wish["keeps_schema"]:
        return
    seen, is_strict = set(to.memo.seen), to.wish["compares"] or not to.memo.seen
    changes = [
        f"\n   {one}"
        for one in differences(to, source)
        if schema.digest(*one) not in to.memo.accepted
        and (one.there is not None or is_strict or schema.digest(one.name) in seen)
    ]
    if changes:
        yield (
            f"the schemas differ. Make them equal in asterias sql shell {to.database} "
            f"--superuser, or accept the differences with --keep-schema:{''.join(changes)}"
        )


def future_locale(to: Destination, source: Source) -> dict[str, Any]:
    """Only an empty database can get another one."""
    if to.target.run_plain(settings.IS_USED):
        return settings.locale_of(to.target)
    return settings.nearest_locale(source)


def left_out(to: Destination, source: Source, roles: Roles) -> Iterator[str]:
    yield from (f"the schema {name}" for name in to.memo.schemas)
    versions = "select name, coalesce(installed_version, default_version), installed_version"
    here = {row[0]: row[1:] for row in to.target.run(f"{versions} from pg_available_extensions")}
    has_begun, wanted = to.target.run_plain(STATE), to.extensions(source)
    for name, _, version in source.run_plain(sources.EXTENSIONS):
        if name not in wanted or has_begun and not here[name][1]:
            yield f"the extension {name}"
        elif version != here[name][0]:
            yield f"the version {version} of the extension {name}, which is {here[name][0]} here"
    yield from schema.left_out(source)
    yield from roles.left_out()
    yield from settings.Settings(source, roles, to.place, to.memo.values).left_out
    yield from settings.locale_left_out(source, future_locale(to, source))
    if has_begun:
        yield from (f"a part of the schema: {one}" for one in differences(to, source))


def planned(to: Destination, source: Source, step: str) -> Result:
    steps = [step, f"give the role {to.database} the rights of {to.memo.chosen}"]
    if late := sorted(tables_of(source).keys() - source.followable()):
        steps.append(f"copy these tables only at the finish: {listed(late)}")
    steps += [f"leave out {one}" for one in left_out(to, source, to.roles(source))]
    return {"state": "planned", "steps": steps}


def account(to: Destination, source: Source) -> Result:
    """What the application has here, and what it lacks."""
    roles, own = to.roles(source), to.database
    lacking, others = list(left_out(to, source, roles)), sorted(roles.here() - {own})
    lines = ["Left out:", *(f"  {one}" for one in lacking)]
    lines.append(f"The role {own} has the rights and settings of the source's {roles.chosen}.")
    if others:
        lines.append(f"These roles are copied: {listed(others)}.")
        lines.append(f"To give one a password, run asterias sql password {own} --role NAME")
    if guarded_logins(source):
        lines.append("Row security depends on the role, so let each client log in with its own.")
    return {"left_out": lacking, "roles": others, "text": "\n".join(lines) + "\n"}
