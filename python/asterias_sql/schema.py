"""All that a database of PostgreSQL 10 to 18 can hold, by the tables of its catalogue. An import
compares each object or names it as left out, and refuses a table that is not listed here."""
import hashlib
from collections.abc import Iterator
from typing import NamedTuple

from .constraints import without_lent_path
from .postgres import Session
from .source import IS_COPIED, NAME, RELATIONS, column

FIRST_OID = 16384  # PostgreSQL's own objects have lower ones
SHOWN_LETTERS = 120
Schema = dict[str, str]  # the definitions, by the kinds and names of their objects


class Kind(NamedTuple):
    """Expressions over the row `x`."""

    definition: str = "''"
    table: str = "0"  # to which the object belongs
    condition: str = "true"


def newer(field: str) -> str:
    """A column that earlier versions lack."""
    return f"(to_jsonb(x) ->> '{field}')"


COLLATION = "(select 'collate ' || collname from pg_collation where oid = {} and oid <> 100)"
COMPARED = {
    "pg_class": Kind(
        """case when relkind in ('v', 'm') then pg_get_viewdef(x.oid) end, pg_get_indexdef(x.oid),
        case when relpersistence = 'u' then 'unlogged' end, pg_get_partkeydef(x.oid),
        case when relrowsecurity then 'row security' end,
        case when relforcerowsecurity then 'forced' end, pg_get_expr(relpartbound, x.oid),
        case when relkind = 'v' then reloptions end,
        (select 'of ' || string_agg(inhparent::regclass::text, ', ' order by inhseqno)
         from pg_inherits where inhrelid = x.oid),
        (select row(seqtypid::regtype, seqincrement, seqmin, seqmax, seqcycle)::text
         from pg_sequence where seqrelid = x.oid)""",
        "coalesce((select indrelid from pg_index where indexrelid = x.oid), x.oid)",
        "not exists (select from pg_index where indexrelid = x.oid and not indisvalid)",
    ),
    "pg_constraint": Kind(
        "pg_get_constraintdef(x.oid)", "conrelid", "contype <> 'n' and conislocal"
    ),
    "pg_trigger": Kind(
        "pg_get_triggerdef(x.oid), case tgenabled when 'D' then 'disabled' end",
        "tgrelid",
        "not tgisinternal",
    ),
    "pg_rewrite": Kind("pg_get_ruledef(x.oid), ev_enabled", "ev_class"),
    "pg_policy": Kind(
        """polcmd, polpermissive, pg_get_expr(polqual, polrelid),
        'with check ' || pg_get_expr(polwithcheck, polrelid)""",
        "polrelid",
    ),
    "pg_proc": Kind(
        """coalesce((select row(aggtransfn, aggfinalfn, agginitval)::text
                     from pg_aggregate where aggfnoid = x.oid), pg_get_functiondef(x.oid))"""
    ),
    "pg_type": Kind(
        f"""typtype, format_type(nullif(typbasetype, 0), typtypmod), pg_get_expr(typdefaultbin, 0),
        case when typnotnull then 'not null' end, {COLLATION.format("typcollation")},
        (select array_agg(enumlabel order by enumsortorder) from pg_enum where enumtypid = x.oid),
        (select rngsubtype::regtype from pg_range where rngtypid = x.oid)"""
    ),
    "pg_operator": Kind("oprcode"),
    "pg_cast": Kind("castfunc::regproc, castcontext"),
    "pg_collation": Kind(
        f"coalesce({newer('colllocale')}, {newer('colliculocale')}, collcollate::text)"
    ),
    "pg_ts_dict": Kind("dictinitoption"),
    "pg_ts_config": Kind(
        """array(select maptokentype || ' ' || mapdict::regdictionary from pg_ts_config_map
                 where mapcfg = x.oid order by maptokentype, mapseqno)"""
    ),
    "pg_statistic_ext": Kind("pg_get_statisticsobjdef(x.oid)", "stxrelid"),
    "pg_namespace": Kind(condition=f"{IS_COPIED} and nspname <> 'public'"),
    **dict.fromkeys(("pg_am", "pg_conversion", "pg_language", "pg_opclass", "pg_opfamily"), Kind()),
    **dict.fromkeys(("pg_transform", "pg_ts_parser", "pg_ts_template"), Kind()),
}
# These act outside the database or with the rights of a superuser.
NAMED = {
    **dict.fromkeys(("pg_event_trigger", "pg_foreign_data_wrapper"), Kind()),
    "pg_publication": Kind(condition="pubname !~ '^asterias_'"),
}
# In this order: parts of the objects above; what roles.py, settings.py and importing.py copy; what
# LEFT_OUT names; the bookkeeping of PostgreSQL.
OTHERS = """
    aggregate amop amproc attrdef attribute description enum index inherits partitioned_table range
        sequence ts_config_map publication_namespace publication_rel
    authid auth_members default_acl database db_role_setting extension largeobject
        largeobject_metadata
    foreign_server foreign_table user_mapping subscription subscription_rel tablespace seclabel
        shseclabel parameter_acl shdescription
    depend shdepend init_privs statistic statistic_ext_data replication_origin pltemplate"""
OWN = "(select oid from pg_database where datname = current_database())"
LEFT_OUT = f"""
    select 'the foreign table ' || {NAME} {RELATIONS} and relkind = 'f'
    union select format('the foreign server %I', srvname) from pg_foreign_server
    union select format('the user mapping of %I for %I', usename, srvname) from pg_user_mappings
    union select format('the subscription %I', subname) from pg_subscription where subdbid = {OWN}
    union select format('the replication slot %I', slot_name) from pg_replication_slots
        where datoid = {OWN} and slot_name !~ '^asterias_|^pg_[0-9]+_sync_'
    union select format('the tablespace %I, whose tables lie with the others', spcname)
        from pg_tablespace where oid >= {FIRST_OID} and oid in (select reltablespace from pg_class)
    union select format('the security labels of %I', provider) from pg_seclabels
    union select 'the comments on roles and databases' from pg_shdescription
        where objoid >= {FIRST_OID}
    union select format('the other database %I', datname) from pg_database
        where oid >= {FIRST_OID} and oid <> {OWN}
    union select format('rows that were added to %s, a table of %I', t::regclass, extname)
        from pg_extension, unnest(extconfig) t
    union select 'the privileges on the ' || pg_describe_object(classid, objid, 0)
        from pg_shdepend s where deptype = 'a' and (classid::regclass::text = 'pg_parameter_acl'
            or dbid = {OWN} and classid::regclass::text !~ 'namespace|largeobject' and (
                objid < {FIRST_OID} or (classid, objid) in (
                    select classid, objid from pg_depend where deptype = 'e')))
    order by 1"""
COLUMNS = f"""
    select format('the column %s.%I', {NAME}, attname), concat_ws(' ',
        format_type(atttypid, atttypmod), {COLLATION.format("attcollation")},
        case when attnotnull then 'not null' end, 'identity ' || nullif(attidentity::text, ''),
        'generated ' || nullif({newer("attgenerated")}, ''),
        (select 'default ' || pg_get_expr(adbin, adrelid) from pg_attrdef
         where adrelid = attrelid and adnum = attnum))
    from pg_attribute x, (select c.oid, reltype, nspname, relname {RELATIONS}
                          and relkind in ('r', 'p', 'c')) c
    where attrelid = c.oid and attnum > 0 and not attisdropped and not exists (
        select from pg_depend where deptype = 'e' and (classid, objid) in (
            ('pg_class'::regclass, c.oid), ('pg_type'::regclass, reltype)))"""


def objects(catalogue: str, kind: Kind) -> str:
    """The end of a query for the objects `x` that users have made, with their identities `i`.
    The sequence of an identity column counts as one."""
    others = f"from pg_namespace where not ({IS_COPIED})"
    return f"""
        from {catalogue} x, pg_identify_object('{catalogue}'::regclass, x.oid, 0) i
        where (x.oid >= {FIRST_OID} or x.oid = 2200 and '{catalogue}' = 'pg_namespace')
            and {kind.condition}
            and coalesce(i.schema, '') not in (select quote_ident(nspname) {others})
            and not exists (select from pg_class t where t.oid = {kind.table}
                            and t.relnamespace in (select oid {others}))
            and not exists (select from pg_foreign_table where ftrelid = {kind.table})
            and not exists (select from pg_depend where deptype = 'e'
                            and classid = 'pg_class'::regclass and objid = {kind.table})
            and not exists (
                select from pg_depend where classid = '{catalogue}'::regclass and objid = x.oid
                    and objsubid = 0 and (deptype in ('e', 'P', 'I')
                                          or deptype = 'i' and i.type <> 'sequence'))"""


def described(session: Session, kinds: dict[str, Kind]) -> Iterator[tuple[str, str]]:
    for catalogue, kind in kinds.items():
        both = f"format('the %s %s', i.type, i.identity), concat_ws(' ', {kind.definition})"
        yield from session.run_plain(f"select {both} {objects(catalogue, kind)}")


def read(session: Session) -> Schema:
    found = [*described(session, COMPARED), *session.run_plain(COLUMNS)]
    return {name: without_lent_path(definition) for name, definition in found}


def left_out(source: Session) -> list[str]:
    return [*dict(described(source, NAMED)), *column(source, LEFT_OUT)]


def unknown_tables(source: Session) -> Iterator[str]:
    known = {*COMPARED, *NAMED, *(f"pg_{name}" for name in OTHERS.split())}
    for name, is_readable in source.run(
        "select relname, has_table_privilege(oid, 'select') from pg_class where relkind = 'r' "
        f"and relnamespace = 'pg_catalog'::regnamespace and oid < {FIRST_OID}"
    ):
        if name not in known and (not is_readable or source.run("table {t} limit 1", t=name)):
            yield name


def digest(*values: object) -> str:
    return hashlib.sha256(ascii(values).encode()).hexdigest()[:12]


class Difference(NamedTuple):
    name: str
    there: str | None  # the definition at the source
    here: str | None

    def __str__(self) -> str:
        if self.there is None or self.here is None:
            return f"{self.name} is {'missing' if self.here is None else 'only'} here"
        if max(len(self.there), len(self.here)) > SHOWN_LETTERS:
            return f"{self.name} has another definition here"
        there, here = (" ".join(text.split()) or "plain" for text in (self.there, self.here))
        return f"{self.name} is `{there}` at the source, and `{here}` here"


def differences(there: Schema, here: Schema) -> list[Difference]:
    """Leaves out the columns of a table that one side lacks."""
    found = [Difference(name, there.get(name), here.get(name)) for name in sorted(there | here)]
    lacking = (name for name in there.keys() ^ here.keys() if name.startswith("the table "))
    columns = tuple(f"the column {name.removeprefix('the table ')}." for name in lacking)
    return [one for one in found if one.there != one.here and not one.name.startswith(columns)]
