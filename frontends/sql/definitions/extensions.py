"""CREATE EXTENSION and ALTER EXTENSION.

An extension that is always there (query/catalog/extensions.py) works whatever the options of these statements say. So
a mistake in them gives a notice, where another extension gives PostgreSQL's error.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from phantomdb.frontends.sql.definitions.nodes import only, option_flag, option_text, options
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.query.catalog.definition import install_extension, note_extension
from phantomdb.query.catalog.extensions import EXTENSIONS
from phantomdb.query.catalog.objects import DEFAULT_SCHEMA, SYSTEM_SCHEMA_ID, TEMPORARY_SCHEMA
from phantomdb.query.errors import (
    DuplicateObject,
    FeatureNotSupported,
    InvalidParameterValue,
    QueryError,
    UndefinedObject,
    UndefinedSchema,
)
from phantomdb.query.state.notices import warning

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

# They look into PostgreSQL's pages, buffers and processes. No schema needs them, but many install them.
FOR_DIAGNOSIS = frozenset(
    """adminpack amcheck hypopg old_snapshot pageinspect pg_buffercache pg_freespacemap pg_prewarm pg_qualstats
    pg_repack pg_stat_kcache pg_surgery pg_visibility pg_wait_sampling pg_walinspect pgrowlocks pgstattuple""".split()
)


def _is_passed(ddl: DdlContext, name: str) -> bool:
    """Returns whether the statement is about an extension for diagnosis, and leaves a warning then."""
    if name in FOR_DIAGNOSIS:
        ddl.notice(warning(f'extension "{name}" inspects PostgreSQL itself, so it is left out, with its functions'))
    return name in FOR_DIAGNOSIS


def bind_create_extension(ddl: DdlContext, node: pg.CreateExtensionStmt) -> None:
    """Binds CREATE EXTENSION."""
    only(ddl, node, "extname", "if_not_exists", "options")
    name, database = node["extname"], ddl.names.database
    if _is_passed(ddl, name):
        return
    if name not in EXTENSIONS:
        raise FeatureNotSupported(f'extension "{name}" is not available; there are {", ".join(sorted(EXTENSIONS))}')
    chosen = options(node.get("options", ()))
    schema_name = option_text(chosen["schema"]) if "schema" in chosen else ""
    is_stored = name in ddl.names.catalog.extensions(database.id)
    if is_stored or name == "plpgsql" or (name in database.extensions and "if_not_exists" in node):
        _complain(ddl, name, DuplicateObject(f'extension "{name}" already exists'), "if_not_exists" in node)
        return
    _check_version(ddl, name, chosen)
    cascades = "cascade" in chosen and option_flag(chosen["cascade"])
    if (required := EXTENSIONS[name].requires) and required not in ddl.names.extensions:
        if not cascades:
            raise UndefinedObject(f'required extension "{required}" is not installed; CASCADE installs it, too')
        ddl.notice(f'installing required extension "{required}"')
        ddl.add(partial(install_extension, database=database, name=required, schema=_schema(ddl, schema_name)))
    try:
        schema = _schema(ddl, schema_name)
    except (UndefinedSchema, FeatureNotSupported) as error:
        _complain(ddl, name, error)
        schema = None
    public = ddl.names.catalog.schema(database.id, DEFAULT_SCHEMA)
    if schema is None or (EXTENSIONS[name].is_always_there and public is not None and schema == public.id):
        ddl.add(partial(note_extension, database=database.id, name=name, is_noted=True))
    else:
        ddl.add(partial(install_extension, database=database, name=name, schema=schema))


def _complain(ddl: DdlContext, name: str, error: QueryError, is_allowed: bool = False) -> None:
    if not (is_allowed or EXTENSIONS[name].is_always_there):
        raise error
    ddl.notice(f"{error}, skipping")


def _schema(ddl: DdlContext, name: str) -> int:
    """Returns the id of the schema for an extension; without a name, of the first in the search path."""
    if name == TEMPORARY_SCHEMA:
        raise FeatureNotSupported("an extension cannot be in a temporary schema")
    return SYSTEM_SCHEMA_ID if name == "pg_catalog" else ddl.names.creation_schema(name).id


def _check_version(ddl: DdlContext, name: str, chosen: dict[str, pg.DefElem]) -> None:
    """Objects to any version but the only one that the extension has."""
    version = EXTENSIONS[name].version
    if "new_version" in chosen and (asked := option_text(chosen["new_version"])) != version:
        _complain(ddl, name, InvalidParameterValue(f'extension "{name}" has no version "{asked}", only "{version}"'))


def is_only_noted(ddl: DdlContext, name: str) -> bool:
    """Returns whether the extension counts as installed although the catalog has no object for it."""
    is_always_there = name in EXTENSIONS and EXTENSIONS[name].is_always_there
    return is_always_there and name not in ddl.names.catalog.extensions(ddl.names.database.id)


def _require(ddl: DdlContext, name: str) -> None:
    if name not in ddl.names.extensions:
        raise UndefinedObject(f'extension "{name}" does not exist')


def bind_update_extension(ddl: DdlContext, node: pg.AlterExtensionStmt) -> None:
    """Binds ALTER EXTENSION ... UPDATE."""
    name = node["extname"]
    if _is_passed(ddl, name):
        return
    _require(ddl, name)
    _check_version(ddl, name, options(node.get("options", ())))
    ddl.notice(f'version "{EXTENSIONS[name].version}" of extension "{name}" is already installed')


def move_extension(ddl: DdlContext, name: str, schema: str) -> None:
    """Binds ALTER EXTENSION ... SET SCHEMA."""
    if _is_passed(ddl, name):
        return
    _require(ddl, name)
    if name == "plpgsql":
        raise FeatureNotSupported('extension "plpgsql" does not support SET SCHEMA')
    ddl.add(partial(install_extension, database=ddl.names.database, name=name, schema=_schema(ddl, schema)))


def forget_noted(ddl: DdlContext, name: str) -> bool:
    """Binds DROP EXTENSION of one that has no object in the catalog. Returns False for any other."""
    if not is_only_noted(ddl, name):
        return _is_passed(ddl, name)
    ddl.notice(f'the functions of extension "{name}" remain: they are built in')
    ddl.add(partial(note_extension, database=ddl.names.database.id, name=name, is_noted=False))
    return True
