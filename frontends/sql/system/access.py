"""pg_catalog and information_schema: roles, grants and policies. Columns as in PostgreSQL 15."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from phantomdb.frontends.sql.system.expressions import expression_text
from phantomdb.frontends.sql.system.information.tables import named, yes
from phantomdb.frontends.sql.system.oids import LANGUAGES, OWNER, OWNER_NAME, SYSTEM_TABLES, hashed_oid
from phantomdb.frontends.sql.system.ownership import acl_items, current_rights, is_role, owner_name, role_oid, role_oids
from phantomdb.frontends.sql.system.table import Row, VirtualContext, own, table
from phantomdb.query.access.grants import default_grants_of
from phantomdb.query.access.roles import ADMINS
from phantomdb.query.access.usages import type_usage, usages_in
from phantomdb.query.catalog.kinds import KINDS
from phantomdb.query.catalog.objects import (
    Database,
    Domain,
    Function,
    Grant,
    Grantable,
    Owned,
    Policy,
    RoleDefinition,
    Securable,
    Sequence,
    StoredExpression,
    Table,
    View,
)
from phantomdb.query.catalog.privileges import PRIVILEGES
from phantomdb.query.catalog.rights import column_ids, grants_of, memberships
from phantomdb.query.context import current
from phantomdb.query.roles import PREDEFINED, PUBLIC, Role
from phantomdb.query.types.user_oids import TYPE, oid

_COMMANDS = {"all": "*", "select": "r", "insert": "a", "update": "w", "delete": "d"}
_KINDS = {"table": "r", "sequence": "S", "function": "f", "schema": "n", "type": "T"}
_GRANT = "grantor name, grantee name"
_TABLE = "table_catalog name, table_schema name, table_name name"
_PRIVILEGE = "privilege_type text, is_grantable text"


# -------------------------------------------------------------------- roles


@table(
    "pg_catalog.pg_roles",
    """oid oid, rolname name, rolsuper bool, rolinherit bool, rolcreaterole bool,
    rolcreatedb bool, rolcanlogin bool, rolreplication bool, rolconnlimit int=-1, rolpassword text=********,
    rolvaliduntil timestamptz, rolbypassrls bool, rolconfig text[]""",
)
def _roles(context: VirtualContext) -> Iterator[Row]:
    """Yields a row for each role, and one for the session's user if that is only the name of a key."""
    for name, number in ({context.user: hashed_oid("user", context.user)} | role_oids(context.catalog)).items():
        role = name if is_role(context.catalog, name) else str(current().role)
        definition = context.catalog.role(role) or RoleDefinition(0, role, can_log_in=role not in PREDEFINED)
        is_admin = role in ADMINS
        yield {
            "oid": number,
            "rolname": name,
            "rolsuper": is_admin,
            "rolcreaterole": is_admin or definition.creates_roles,
            "rolcreatedb": is_admin or definition.creates_databases,
            "rolvaliduntil": definition.valid_until,
            "rolconfig": _configuration(definition, 0) or None,
            "rolconnlimit": definition.connection_limit,
            "rolinherit": definition.inherits,
            "rolcanlogin": definition.can_log_in,
            "rolreplication": definition.reads_past,
            "rolbypassrls": is_admin or definition.bypasses_policies,
        }


@table(
    "pg_catalog.pg_user",
    """usename name, usesysid oid, usecreatedb bool, usesuper bool, userepl bool,
    usebypassrls bool, passwd text=********, valuntil timestamptz, useconfig text[]""",
)
def _users(context: VirtualContext) -> Iterator[Row]:
    return (
        {
            "usename": row["rolname"],
            "usesysid": row["oid"],
            "usecreatedb": row["rolcreatedb"],
            "usesuper": row["rolsuper"],
            "userepl": row["rolreplication"],
            "usebypassrls": row["rolbypassrls"],
            "valuntil": row["rolvaliduntil"],
            "useconfig": row["rolconfig"],
        }
        for row in _roles(context)
        if row["rolcanlogin"]
    )


def _configuration(role: RoleDefinition, database: int) -> list[str]:
    return [f"{one.name}={one.value}" for one in role.settings if one.database == database]


@table("pg_catalog.pg_db_role_setting", "setdatabase oid, setrole oid, setconfig text[]")
def _role_settings(context: VirtualContext) -> Iterator[Row]:
    numbers = role_oids(context.catalog)
    for database in context.catalog.databases():
        if database.settings:
            yield {"setdatabase": oid(database.id), "setrole": 0, "setconfig": list(map("=".join, database.settings))}
    yield from (
        {"setdatabase": where and oid(where), "setrole": numbers[role.name], "setconfig": _configuration(role, where)}
        for role in context.catalog.roles()
        for where in sorted({one.database for one in role.settings})
        if not where or context.catalog.get(where) is not None
    )


@table("pg_catalog.pg_auth_members", f"roleid oid, member oid, grantor oid={OWNER}, admin_option bool=f")
def _members(context: VirtualContext) -> Iterator[Row]:
    numbers = role_oids(context.catalog)
    predefined = {(member, name): False for member, names in PREDEFINED.items() for name in names}
    for (member, name), is_admin in (predefined | _memberships(context)).items():
        yield {"roleid": numbers[name], "member": numbers[member], "admin_option": is_admin}


def _memberships(context: VirtualContext) -> dict[tuple[str, str], bool]:
    """By member and role, whether it has ADMIN OPTION. As in PostgreSQL 16, the creator of a role is listed, too."""
    catalog, roles = context.catalog, context.catalog.roles()
    granted = {(member.name, name): name in member.admin_of for member in roles for name in member.member_of}
    return granted | {(creator.name, role.name): True for role in roles if (creator := catalog.get(role.creator))}


@table("pg_catalog.pg_group", "groname name, grosysid oid, grolist oid[]")
def _groups(context: VirtualContext) -> Iterator[Row]:
    members = list(_members(context))
    for role in _roles(context):
        if not role["rolcanlogin"]:
            numbers = [one["member"] for one in members if one["roleid"] == role["oid"]]
            yield {"groname": role["rolname"], "grosysid": role["oid"], "grolist": numbers}


@table(
    "pg_catalog.pg_shdepend",
    f"""dbid oid, classid oid, objid oid, objsubid int=0, refclassid oid={SYSTEM_TABLES["pg_authid"]}, refobjid oid,
    deptype char""",
)
def _shared_dependencies(context: VirtualContext) -> Iterator[Row]:
    """The objects of all databases that a role of CREATE ROLE owns, or has privileges on."""
    catalog = context.catalog
    numbers = {role.name: oid(role.id) for role in catalog.roles()}
    for item in catalog.objects.values():
        if not isinstance(item, Owned):
            continue
        grants = item.grants or () if isinstance(item, Securable) else ()
        uses = [(item.owned_by, "o"), *((grant.role, "a") for grant in grants if grant.role != item.owned_by)]
        for name, kind in dict.fromkeys(uses):
            if name in numbers:
                yield {
                    "dbid": 0 if isinstance(item, Database) else oid(catalog.database_of(item)),
                    "classid": SYSTEM_TABLES[KINDS[type(item)].system_table],
                    "objid": oid(item.id),
                    "refobjid": numbers[name],
                    "deptype": kind,
                }
    for usage in (usage for database in catalog.databases() for usage in usages_in(catalog, database)):
        for name in sorted({grant.role for grant in grants_of(usage)} - {usage.owned_by} & numbers.keys()):
            yield {
                "dbid": oid(usage.database),
                "classid": SYSTEM_TABLES["pg_type" if usage.id else "pg_language"],
                "objid": oid(usage.id, TYPE) if usage.id else LANGUAGES[usage.name],
                "refobjid": numbers[name],
                "deptype": "a",
            }


@table("information_schema.enabled_roles", "role_name name")
def _enabled_roles(context: VirtualContext) -> Iterator[Row]:
    rights = current_rights(context.catalog)
    return (
        {"role_name": name} for name in role_oids(context.catalog) if rights.role is Role.ADMIN or name in rights.names
    )


@table("information_schema.applicable_roles", "grantee name, role_name name, is_grantable text=NO")
def _applicable_roles(context: VirtualContext) -> Iterator[Row]:
    role = current().role
    own = memberships(context.catalog, str(role), only_inherited=True)
    return (
        {"grantee": member, "role_name": name, "is_grantable": yes(is_admin)}
        for (member, name), is_admin in _memberships(context).items()
        if role is Role.ADMIN or member in own
    )


# -------------------------------------------------------------------- policies


def _policies_of(context: VirtualContext) -> Iterator[tuple[str, Table, Policy, object, object]]:
    """With the name of the schema, and the texts of USING and WITH CHECK."""

    def text(of: Table, stored: StoredExpression | None) -> object:
        return stored and partial(expression_text, context.catalog, of, stored)

    return (
        (schema.name, item, policy, text(item, policy.using), text(item, policy.check))
        for schema, item in context.selected.all(Table)
        for policy in item.policies
    )


@table(
    "pg_catalog.pg_policy",
    """oid oid, polname name, polrelid oid, polcmd char, polpermissive bool, polroles oid[],
    polqual text, polwithcheck text""",
    keys=own("polrelid oid"),
)
def _policy(context: VirtualContext) -> Iterator[Row]:
    numbers = role_oids(context.catalog) | {PUBLIC: 0}
    oids = {(one.item.id, name): number for _, one in context.selected.members for number, name in one.policies.items()}
    for _, item, policy, using, check in _policies_of(context):
        yield {
            "oid": oids[item.id, policy.name],
            "polname": policy.name,
            "polrelid": oid(item.id),
            "polcmd": _COMMANDS[policy.command],
            "polpermissive": not policy.is_restrictive,
            "polroles": [numbers[name] for name in policy.roles if name in numbers],
            "polqual": using,
            "polwithcheck": check,
        }


@table(
    "pg_catalog.pg_policies",
    """schemaname name, tablename name, policyname name, permissive text, roles name[],
    cmd text, qual text, with_check text""",
    keys=own("tablename"),
)
def _policies(context: VirtualContext) -> Iterator[Row]:
    for schema, item, policy, using, check in _policies_of(context):
        yield {
            "schemaname": schema,
            "tablename": item.name,
            "policyname": policy.name,
            "roles": sorted(policy.roles),
            "permissive": "RESTRICTIVE" if policy.is_restrictive else "PERMISSIVE",
            "cmd": policy.command.upper(),
            "qual": using,
            "with_check": check,
        }


# -------------------------------------------------------------------- grants


@table(
    "pg_catalog.pg_default_acl",
    """oid oid, defaclrole oid, defaclnamespace oid, defaclobjtype char,
    defaclacl text[]""",
)
def _default_grants(context: VirtualContext) -> Iterator[Row]:
    """A row for all schemas replaces the default rights, and so has the owner's; one for a schema adds to them."""
    found: dict[tuple[int, str, str], list[Grant]] = {}
    database = context.directory.database
    for default in default_grants_of(context.catalog, database) if database else ():
        creator = default.creator or OWNER_NAME
        of_owner = [] if default.schema else [Grant(creator, name) for name in PRIVILEGES[default.kind]]
        of_all = [Grant(PUBLIC, "usage")] if default.kind == "type" and not default.schema else []
        grants = found.setdefault((default.schema, default.kind, creator), of_all + of_owner)
        if default.is_revoked:
            grants[:] = [grant for grant in grants if grant != default.grant]
        else:
            grants.append(default.grant)
    for (schema, kind, creator), grants in found.items():
        yield {
            "oid": hashed_oid(schema, kind, creator),
            "defaclrole": role_oid(context.catalog, creator),
            "defaclnamespace": schema and oid(schema),
            "defaclobjtype": _KINDS[kind],
            "defaclacl": acl_items(kind, grants, creator),
        }


def _shown(
    context: VirtualContext, item: Securable | Domain, kind: str, *, has_public: bool
) -> Iterator[tuple[int, Row]]:
    """The grants that concern the session's role, each with its column."""
    rights = current_rights(context.catalog)
    stored = type_usage(context.catalog, item.id) if kind == "type" else context.catalog.get(item.id)
    assert isinstance(stored, Grantable)
    owner = owner_name(context, item)
    of_admin = [] if stored.owned_by else [Grant(owner, name) for name in PRIVILEGES[kind]]
    for grant in (*of_admin, *grants_of(stored)):
        is_grantor = rights.role is Role.ADMIN or (grant.grantor or stored.owned_by) in rights.names
        if grant.privilege in PRIVILEGES[kind] and (
            is_grantor or (has_public if grant.role == PUBLIC else grant.role in rights.names)
        ):
            is_owner = owner in memberships(context.catalog, grant.role, only_inherited=True)
            yield (
                grant.column,
                {
                    "grantor": grant.grantor or owner,
                    "grantee": "PUBLIC" if grant.role == PUBLIC else grant.role,
                    "privilege_type": grant.privilege.upper(),
                    "is_grantable": yes(grant.is_grantable or is_owner),
                },
            )


def _relations(context: VirtualContext) -> Iterator[Table | View]:
    return (item for _, item in context.selected.objects if isinstance(item, Table | View))


def _of_tables(context: VirtualContext, *, has_public: bool) -> Iterator[Row]:
    return (
        {**named(context, "table", item), **row, "with_hierarchy": yes(row["privilege_type"] == "SELECT")}
        for item in _relations(context)
        for column, row in _shown(context, item, "table", has_public=has_public)
        if not column
    )


def _of_columns(context: VirtualContext, *, has_public: bool) -> Iterator[Row]:
    for item in _relations(context):
        names = item.column_names if isinstance(item, View) else [column.name for column in item.columns]
        yield from {
            (name, *row.values()): {**named(context, "table", item), **row, "column_name": name}
            for column, row in _shown(context, item, "column", has_public=has_public)
            for number, name in zip(column_ids(item), names, strict=True)
            if column in (0, number)
        }.values()


def _of_routines(context: VirtualContext, *, has_public: bool) -> Iterator[Row]:
    return (
        {**named(context, "specific", item, f"{item.name}_{oid(item.id)}"), **named(context, "routine", item), **row}
        for _, item in context.selected.all(Function)
        for _, row in _shown(context, item, "function", has_public=has_public)
    )


def _of_usages(context: VirtualContext, *, has_public: bool) -> Iterator[Row]:
    for _, domain in context.selected.all(Domain):
        for _, row in _shown(context, domain, "type", has_public=has_public):
            yield {**named(context, "object", domain), **row, "object_type": "DOMAIN"}
    yield from (
        {**named(context, "object", item), **row}
        for _, item in context.selected.all(Sequence)
        for _, row in _shown(context, item, "sequence", has_public=has_public)
        if row["privilege_type"] == "USAGE"
    )


for _name, _make, _columns in (
    ("table", _of_tables, f"{_TABLE}, {_PRIVILEGE}, with_hierarchy text"),
    ("column", _of_columns, f"{_TABLE}, column_name name, {_PRIVILEGE}"),
    (
        "routine",
        _of_routines,
        f"""specific_catalog name, specific_schema name, specific_name name, routine_catalog
            name, routine_schema name, routine_name name, {_PRIVILEGE}""",
    ),
    (
        "usage",
        _of_usages,
        f"""object_catalog name, object_schema name, object_name name,
            object_type text=SEQUENCE, {_PRIVILEGE}""",
    ),
):
    _keys = own("table_name") if _name in ("table", "column") else None
    table(f"information_schema.{_name}_privileges", f"{_GRANT}, {_columns}", keys=_keys)(
        partial(_make, has_public=True)
    )
    table(f"information_schema.role_{_name}_grants", f"{_GRANT}, {_columns}", keys=_keys)(
        partial(_make, has_public=False)
    )
