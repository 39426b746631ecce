"""CREATE COLLATION name (provider = icu, locale = 'de-u-ks-level2', deterministic = false), or FROM another."""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.sql.definitions.nodes import QualifiedName, name_in, only, option_flag, option_text, options
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.syntax.parse import names_of
from phantomdb.frontends.sql.system.collations import create_collation, locale_of_system
from phantomdb.query.errors import (
    FeatureNotSupported,
    InvalidObjectDefinition,
    InvalidParameterValue,
    SyntaxFailure,
)
from phantomdb.query.types import Collation

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_OPTIONS = {"provider", "locale", "lc_collate", "lc_ctype", "deterministic", "version"}


def bind_define(ddl: DdlContext, node: pg.DefineStmt) -> None:
    """Binds CREATE COLLATION, AGGREGATE, OPERATOR and TEXT SEARCH CONFIGURATION. Others with this node are refused."""
    if node["kind"] == "OBJECT_AGGREGATE":
        from phantomdb.frontends.sql.routines.aggregates.definitions import bind_create_aggregate

        bind_create_aggregate(ddl, node)
        return
    if node["kind"] == "OBJECT_OPERATOR":
        from phantomdb.frontends.sql.routines.operators.definitions import bind_create_operator

        bind_create_operator(ddl, node)
        return
    if node["kind"] == "OBJECT_TSCONFIGURATION":
        from phantomdb.frontends.sql.definitions.search_configurations import bind_create_configuration

        bind_create_configuration(ddl, node)
        return
    if node["kind"] != "OBJECT_COLLATION":
        raise FeatureNotSupported(f"{ddl.definition.tag} is not supported")
    only(ddl, node, "kind", "defnames", "definition", "if_not_exists")
    name = QualifiedName.joined(ddl.names, names_of(node["defnames"]))
    schema = ddl.names.creation_schema(name.schema).id
    if node.get("if_not_exists") and ddl.names.catalog.find_object((Collation,), [schema], name.name):
        ddl.notice(f'collation "{name.name}" already exists, skipping')
        return
    settings = options(node.get("definition", []))
    if list(settings) == ["from"]:
        like = ddl.names.collation(name_in(settings["from"]))
    else:
        like = _described(settings)
    ddl.add(lambda catalog: create_collation(catalog, replace(like, schema=schema, name=name.name, comment="")))


def _described(settings: dict[str, pg.DefElem]) -> Collation:
    """Returns the collation of these options. Every order but that of code points is ICU's, whichever provider they
    name."""
    if "rules" in settings:
        raise FeatureNotSupported("RULES of a collation are not supported; use the keywords of a locale")
    if unknown := settings.keys() - _OPTIONS:
        raise SyntaxFailure(f'collation attribute "{min(unknown)}" not recognized')
    provider = option_text(settings["provider"]).lower() if "provider" in settings else "libc"
    if provider not in ("icu", "libc"):
        raise InvalidObjectDefinition(f"unrecognized collation provider: {provider}")
    if (named := settings.get("locale") or settings.get("lc_collate")) is None:
        raise InvalidObjectDefinition('parameter "locale" must be specified')
    written = option_text(named)
    is_deterministic = "deterministic" not in settings or option_flag(settings["deterministic"])
    if provider == "icu":
        return Collation(0, 0, "", written or "und", is_deterministic)
    if not is_deterministic:
        raise FeatureNotSupported("nondeterministic collations not supported with this provider; say provider = icu")
    if (locale := locale_of_system(written)) is None:
        raise InvalidParameterValue(f'could not create locale "{written}"; one is "de_AT.utf8"')
    return Collation(0, 0, "", locale)


def bind_refresh_collation(ddl: DdlContext, node: pg.AlterCollationStmt) -> None:
    """Binds ALTER COLLATION ... REFRESH VERSION, which has nothing to do, since each index records the version of its
    keys."""
    only(ddl, node, "collname")
    ddl.names.collation(node["collname"])
    ddl.notice("version has not changed")
