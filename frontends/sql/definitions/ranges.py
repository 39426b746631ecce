"""CREATE TYPE name AS RANGE (subtype = type, ...) with multirange_type_name, collation and subtype_diff."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.frontends.sql.binding.datatypes import domain_of, type_of
from phantomdb.frontends.sql.definitions.nodes import QualifiedName, only, option_text, options
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.syntax.parse import names_of
from phantomdb.query.catalog.types.ranges import create_range
from phantomdb.query.errors import FeatureNotSupported, SyntaxFailure, WrongObjectType
from phantomdb.query.plans.collations import with_default
from phantomdb.query.values import Type
from phantomdb.query.values.coercion import without_parameters

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_BY_CODE_POINT = ("C", "POSIX", "default", "ucs_basic")


def bind_create_range(ddl: DdlContext, node: pg.CreateRangeStmt) -> None:
    """Binds CREATE TYPE ... AS RANGE."""
    only(ddl, node, "typeName", "params")
    name = QualifiedName.joined(ddl.names, names_of(node["typeName"]))
    schema, settings = ddl.names.creation_schema(name.schema).id, options(node.get("params", ()))
    if "subtype" not in settings:
        raise SyntaxFailure('type attribute "subtype" is required')
    subtype, multirange = _subtype(ddl, _name_in(settings.pop("subtype"))), None
    for word, option in settings.items():
        position = option.get("location")
        if word == "multirange_type_name":
            other = QualifiedName.joined(ddl.names, names_of(_name_in(option)["names"]))
            multirange = ddl.names.creation_schema(other.schema).id, other.name
        elif word == "subtype_diff":
            ddl.notice("subtype_diff has no effect here: indexes do not need it")
        elif word == "collation" and not subtype.innermost.is_text:
            raise WrongObjectType("range collation specified but subtype does not support collation", position=position)
        elif word in ("canonical", "subtype_opclass", "collation"):
            if word != "collation" or option_text(option) not in _BY_CODE_POINT:
                raise FeatureNotSupported(f"range types with their own {word} are not supported", position=position)
        else:
            raise SyntaxFailure(f'type attribute "{word}" not recognized', position=position)
    if "collation" not in settings or option_text(settings["collation"]) == "default":
        subtype = with_default(subtype, ddl.names.database.collation)
    ddl.add(lambda catalog: create_range(catalog, schema, name.name, subtype, multirange))


def _name_in(option: pg.DefElem) -> pg.TypeName:
    name = option.get("arg", {}).get("TypeName")
    if name is None:
        raise SyntaxFailure(f"argument of {option['defname']} must be a type name", position=option.get("location"))
    return name


def _subtype(ddl: DdlContext, type_name: pg.TypeName) -> Type:
    if domain_of(type_name, ddl.names) is not None:
        raise FeatureNotSupported("ranges of a domain are not supported", position=type_name.get("location"))
    return without_parameters(type_of(type_name, ddl.names))
