"""CREATE OPERATOR, and the operator that DROP, ALTER and COMMENT name."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from phantomdb.frontends.sql.definitions.nodes import QualifiedName, name_in, only, options
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.definitions.tables import is_in_temporary_schema
from phantomdb.frontends.sql.routines.definitions import declared_type, with_types
from phantomdb.frontends.sql.routines.operators.uses import function_behind, is_built_in, operators_named
from phantomdb.frontends.sql.routines.overloads import functions_named
from phantomdb.frontends.sql.syntax.parse import names_of
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Function, Operator, Support
from phantomdb.query.catalog.signatures import current_type, signature_of
from phantomdb.query.catalog.work import Change
from phantomdb.query.errors import (
    DuplicateFunction,
    FeatureNotSupported,
    InvalidFunctionDefinition,
    UndefinedFunction,
)
from phantomdb.query.plans.builder import COMPARISONS
from phantomdb.query.state.notices import warning
from phantomdb.query.values import Type

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_HINTS = {"commutator", "negator", "restrict", "join", "hashes", "merges"}  # for PostgreSQL's planner


def bind_create_operator(ddl: DdlContext, node: pg.DefineStmt) -> None:
    """Binds CREATE OPERATOR."""
    only(ddl, node, "kind", "defnames", "definition")
    name, chosen = QualifiedName.joined(ddl.names, names_of(node["defnames"])), options(node["definition"])
    if is_in_temporary_schema(ddl, name):
        raise FeatureNotSupported("temporary operators are not supported")
    schema, function = ddl.names.creation_schema(name.schema).id, _function(ddl, chosen)
    types, builder = signature_of(function, ddl.names.catalog).arguments, ddl.queries.builder
    if _among(ddl.names.catalog, ddl.names.catalog.operators(schema, name.name), types) is not None:
        raise DuplicateFunction(f"operator {name.name} already exists")
    # Sorting, grouping and indexes would go on with the built-in comparison, and so disagree with the user's.
    if (
        name.name in COMPARISONS
        if function.is_generic
        else is_built_in(builder, name.name, [*map(builder.column, types)])
    ):
        raise FeatureNotSupported(
            f"CREATE OPERATOR {name.name} for ({', '.join(map(str, types))}) is not supported: a built-in operator "
            "takes these types"
        )
    for option in chosen:
        if option in _HINTS:
            ddl.notice(f"{option.upper()} of an operator has no effect here")
        elif option not in ("function", "procedure", "leftarg", "rightarg"):
            ddl.notice(warning(f'operator attribute "{option}" not recognized'))

    def apply(catalog: Catalog) -> Change:
        operator = Operator(catalog.new_id(), schema, name.name, Support(function.id))
        return Change(catalog.with_object(operator), created=operator.id)

    ddl.add(apply)


def _function(ddl: DdlContext, chosen: dict[str, pg.DefElem]) -> Function:
    """Returns the function that takes exactly the types of the operands."""
    if (named := chosen.get("function") or chosen.get("procedure")) is None:
        raise InvalidFunctionDefinition("operator function must be specified")
    if "rightarg" not in chosen:
        raise InvalidFunctionDefinition("operator right argument type must be specified")
    sides = [chosen[side] for side in ("leftarg", "rightarg") if side in chosen]
    types = _types(ddl, [side.get("arg", {}).get("TypeName") or {"names": name_in(side)} for side in sides])
    path = names_of(name_in(named))
    function = with_types(ddl.names.catalog, functions_named(ddl.names, path), types)
    if function is None or function.is_procedure:
        raise UndefinedFunction(
            f"function {'.'.join(path)}({', '.join(map(str, types))}) does not exist",
            detail="An operator takes a function of CREATE FUNCTION; built-in ones are not supported.",
        )
    if function.is_set or function.aggregate is not None:
        raise FeatureNotSupported("an operator whose function is an aggregate or returns a set is not supported")
    return function


def _types(ddl: DdlContext, written: Sequence[pg.TypeName]) -> list[Type]:
    if any(type_name.get("setof") for type_name in written):
        raise InvalidFunctionDefinition("SETOF type not allowed for operator argument")
    return [current_type(declared_type(ddl.names, type_name)[0], ddl.names.catalog) for type_name in written]


def _among(catalog: Catalog, operators: Sequence[Operator], types: Sequence[Type]) -> Operator | None:
    return next((item for item in operators if with_types(catalog, [function_behind(catalog, item)], types)), None)


def existing_operator(ddl: DdlContext, body: pg.ObjectWithArgs) -> Operator:
    """Returns the operator that an ObjectWithArgs names. Raises UndefinedFunction."""
    path, sides = names_of(body["objname"]), body["objargs"]
    types = _types(ddl, [side["TypeName"] for side in sides if side])  # NONE is empty
    if not sides[-1] or (operator := _among(ddl.names.catalog, operators_named(ddl.names, path), types)) is None:
        raise UndefinedFunction(f"operator {'.'.join(path)}({', '.join(map(str, types))}) does not exist")
    return operator
