"""CREATE, ALTER and DROP DATABASE."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING, cast

from msgspec.structs import replace

from phantomdb.frontends.sql.definitions.nodes import connection_limit, only, option_text, options
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.system.collations import default_collation
from phantomdb.query import context
from phantomdb.query.access.owners import with_owner
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.definition import create_database
from phantomdb.query.catalog.kinds.dropping import drop_objects
from phantomdb.query.catalog.objects import Database
from phantomdb.query.catalog.templates import copy_database
from phantomdb.query.catalog.work import Change
from phantomdb.query.errors import (
    DependentObjects,
    FeatureNotSupported,
    InsufficientPrivilege,
    InvalidObjectDefinition,
    InvalidParameterValue,
    UndefinedDatabase,
)
from phantomdb.query.roles import Role
from phantomdb.query.types import Collation

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

# The values of options that say what holds anyway.
_AS_ALL_DATABASES = {
    "encoding": ("utf8", "utf-8", "unicode"),
    "is_template": ("false", "off", "0"),
    "allow_connections": ("true", "on", "1"),
    "tablespace": ("pg_default",),
}
_WITHOUT_EFFECT = ("tablespace", "strategy")
_OF_LOCALES = ("locale", "lc_collate", "lc_ctype", "icu_locale", "locale_provider")
_EMPTY_TEMPLATES = ("template0", "template1")


def database_named(ddl: DdlContext, name: str) -> Database:
    """Raises UndefinedDatabase."""
    if (database := ddl.names.catalog.database_meant(name)) is None:
        raise UndefinedDatabase(f'database "{name}" does not exist')
    return database


def _holds_anyway(word: str, option: pg.DefElem) -> bool:
    """Returns whether an option asks for what holds for all databases. So does DEFAULT, which has no argument."""
    return word in _AS_ALL_DATABASES and ("arg" not in option or option_text(option).lower() in _AS_ALL_DATABASES[word])


def bind_create_database(ddl: DdlContext, node: pg.CreatedbStmt) -> None:
    """Binds CREATE DATABASE."""
    name, chosen = node["dbname"], options(node.get("options", ()))
    given = chosen.pop("template", {})
    template = option_text(given) if "arg" in given else None  # DEFAULT has no argument
    owner, limit = chosen.pop("owner", {}), connection_limit(chosen.pop("connection_limit", {}))
    locale = {word: option_text(option) for word in _OF_LOCALES if "arg" in (option := chosen.pop(word, {}))}
    for word, option in chosen.items():
        if word == "if_not_exists" or _holds_anyway(word, option):
            continue
        if word in _WITHOUT_EFFECT:
            ddl.notice(f"{word.upper()} has no effect here")
        else:
            raise FeatureNotSupported(f"{word.upper()} of CREATE DATABASE is not supported")
    if "if_not_exists" in chosen and ddl.names.catalog.database(name) is not None:
        ddl.notice(f'database "{name}" already exists, skipping')
        return
    if template is None or template.lower() in _EMPTY_TEMPLATES:
        _add_database(ddl, partial(_created, name, _default_collation(ddl, locale), locale), owner)
    else:
        original = ddl.names.catalog.database(template)
        if ddl.rights is not None and original is not None and not ddl.rights.owns(original):
            raise InsufficientPrivilege(f'permission denied to copy database "{template}"')
        if original and locale.keys() - {"lc_ctype"} and _default_collation(ddl, locale) != original.collation:
            raise InvalidParameterValue(f'a copy has the locale of "{template}"; for another use TEMPLATE template0')
        _add_database(ddl, partial(copy_database, name=name, template=template), owner)
    if limit >= 0:
        ddl.add(partial(_with_limit, name, limit))


def _with_limit(name: str, limit: int, catalog: Catalog) -> Change:
    return Change(catalog.with_object(replace(cast("Database", catalog.database(name)), connection_limit=limit)))


def _default_collation(ddl: DdlContext, locale: Mapping[str, str]) -> Collation | None:
    """Returns the collation that the options ask for; None for code points. Raises InvalidParameterValue."""
    provider = locale.get("locale_provider", "libc").lower()
    if provider != "icu" and "icu_locale" in locale:
        raise InvalidObjectDefinition("ICU locale cannot be specified unless locale provider is ICU")
    written = locale.get("icu_locale" if provider == "icu" else "lc_collate", locale.get("locale", "C"))
    return default_collation(written, is_of_libc=provider != "icu")


def _created(name: str, collation: Collation | None, locale: Mapping[str, str], catalog: Catalog) -> Change:
    change = create_database(catalog, name)
    if collation is None:
        return change
    both = locale.get("locale", "C")
    database = replace(
        cast("Database", change.catalog.get(change.created)),
        collation=collation,
        lc_collate=locale.get("lc_collate", both),
        lc_ctype=locale.get("lc_ctype", both),
    )
    return change._replace(catalog=change.catalog.with_object(database))


def _add_database(ddl: DdlContext, create: Callable[[Catalog], Change], owner: pg.DefElem) -> None:
    """Adds the step that creates a database and sets its owner. `owner`: the option OWNER; empty if there is none."""
    if "arg" not in owner and ddl.rights is None:
        ddl.add(create)
        return
    from phantomdb.frontends.sql.access.roles import current_role, owner_named

    role = owner_named(ddl, option_text(owner) if "arg" in owner else current_role())

    def apply(catalog: Catalog) -> Change:
        change = create(catalog)
        return change._replace(catalog=with_owner(change.catalog, change.created, role))

    ddl.add(apply)


def bind_alter_database(ddl: DdlContext, node: pg.AlterDatabaseStmt) -> None:
    """Binds ALTER DATABASE with options."""
    ddl.require_owner(database := database_named(ddl, node["dbname"]))
    for word, option in options(node.get("options", ())).items():
        if word == "connection_limit":
            ddl.add(partial(_with_limit, database.name, connection_limit(option)))
        elif not _holds_anyway(word, option):
            raise FeatureNotSupported(f"{word.upper()} of ALTER DATABASE is not supported, except with its default")


def bind_drop_database(ddl: DdlContext, node: pg.DropdbStmt) -> None:
    """Binds DROP DATABASE."""
    only(ddl, node, "dbname", "missing_ok", "options")  # FORCE is the only option
    name = node["dbname"]
    database = ddl.names.catalog.database(name)
    if database is None:
        if "missing_ok" not in node:
            raise UndefinedDatabase(f'database "{name}" does not exist')
        ddl.notice(f'database "{name}" does not exist, skipping')
    elif database.id == ddl.names.database.id:
        raise DependentObjects("cannot drop the currently open database")
    else:
        ddl.require_owner(database)
        ddl.add(partial(_dropped, database, is_forced="options" in node))


def _dropped(database: Database, catalog: Catalog, *, is_forced: bool) -> Change:
    """Raises ObjectInUse if the database has other sessions, unless it `is_forced` to end them."""
    from phantomdb.frontends.sql.system.activity import Viewer

    if (caller := context.caller()) is not None:
        session = caller[0]
        if not isinstance(session.identity.role, str):  # before any session is ended
            session.identity.require(Role.ADMIN, "run DDL")
        viewer = Viewer(session, catalog)
        if is_forced:
            viewer.terminate_all_in(database.name)
        else:
            viewer.require_unused(database.name)
    return drop_objects(catalog, [database.id], cascade=True)
