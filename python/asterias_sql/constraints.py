"""PostgreSQL applies a subscription and loads a dump with an empty search path, so the function of
a check constraint does not find the names that it leaves unqualified. An import lends such
functions the application's path until it ends."""
import re

from psycopg2 import extensions

from .postgres import Session
from .source import column

MARK = "asterias_import_path"  # ends a path that is lent, and is the name of no schema
# A function of a superuser, as in an extension, must not look into the schemas of other roles.
WITHOUT_PATH = """
    select p.oid::regprocedure::text, pronamespace::regnamespace::text
    from pg_proc p join pg_roles r on r.oid = proowner
    where not rolsuper and not exists (select from unnest(proconfig) s where s ~ '^search_path=')
        and p.oid in (
            select refobjid from pg_depend
            where classid = 'pg_constraint'::regclass and refclassid = 'pg_proc'::regclass)"""
WITH_LENT_PATH = f"""
    select oid::regprocedure::text from pg_proc, unnest(proconfig) s
    where s ~ '^search_path=.*{MARK}$'"""


def lend_path(target: Session, path: str, user: str) -> None:
    """`user` is the role of the source for which `$user` stands."""
    path = path.replace('"$user"', extensions.quote_ident(user, target.link))
    for function, home in target.run_plain(WITHOUT_PATH):
        lent = ", ".join(filter(None, ("pg_catalog", path, home, MARK)))
        literal = target.value("select quote_literal(%s)", lent)
        target.run_plain(
            f"select set_config('search_path', {literal}, true); "
            f"alter function {function} set search_path from current"
        )


def take_path_back(target: Session) -> None:
    for function in column(target, WITH_LENT_PATH):
        target.run_plain(f"alter function {function} reset search_path")


def without_lent_path(definition: str) -> str:
    return re.sub(f"\n SET search_path TO .*'{MARK}'", "", definition)
