"""ALTER ROLE and ALTER DATABASE ... SET: the settings with which connections begin."""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.sql.access.roles import add, require_alterable, role_in
from phantomdb.frontends.sql.definitions.databases import database_named
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.settings import stored_setting
from phantomdb.query.access.roles import definition_of as role_definition
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Database, RoleSetting
from phantomdb.query.catalog.work import Change
from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.state.notices import warning

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


def _setting(ddl: DdlContext, node: pg.VariableSetStmt) -> tuple[str, str | None]:
    name, value = stored_setting(node, ddl.queries.configuration)
    if name == "temp_file_limit" and value not in (None, "-1"):
        ddl.notice(warning("temp_file_limit has no effect here: the option query_temporary_bytes limits all sessions"))
    return name, value


def bind_role_setting(ddl: DdlContext, node: pg.AlterRoleSetStmt) -> None:
    """Binds ALTER ROLE ... SET and RESET."""
    ddl.definition.tag = "ALTER ROLE"
    if "role" not in node:
        if "database" not in node:
            raise FeatureNotSupported("ALTER ROLE ALL is not supported without IN DATABASE")
        bind_database_setting(ddl, {"dbname": node["database"], "setstmt": node["setstmt"]})
        return
    name, body = role_in(ddl, node["role"]), node["setstmt"]
    where = database_named(ddl, node["database"]).id if "database" in node else 0
    require_alterable(ddl, name)
    setting, value = _setting(ddl, body)

    def change(catalog: Catalog) -> Catalog:
        role = role_definition(catalog, name)
        kept = [
            one
            for one in role.settings
            if one.database != where or (one.name != setting and body["kind"] != "VAR_RESET_ALL")
        ]
        added = [] if value is None else [RoleSetting(setting, value, where)]
        return catalog.with_object(replace(role, settings=(*kept, *added)))

    add(ddl, change)


def bind_database_setting(ddl: DdlContext, node: pg.AlterDatabaseSetStmt) -> None:
    """Binds ALTER DATABASE ... SET and RESET."""
    database, body = database_named(ddl, node["dbname"]), node["setstmt"]
    ddl.require_owner(database)
    name, value = _setting(ddl, body)

    def apply(catalog: Catalog) -> Change:
        stored = catalog.objects[database.id]
        assert isinstance(stored, Database)
        settings = {} if body["kind"] == "VAR_RESET_ALL" else dict(stored.settings)
        if value is None:
            settings.pop(name, None)
        else:
            settings[name] = value
        return Change(catalog.with_object(replace(stored, settings=tuple(settings.items()))))

    ddl.add(apply)
