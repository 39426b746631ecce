"""The program's Python functions in the form of SQL functions, so that they become fields by the same rules."""

from __future__ import annotations

from collections.abc import Iterator

from phantomdb.frontends.graphql.schema.base import Audience
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import DEFAULT_SCHEMA, Function, FunctionParameter, StoredExpression
from phantomdb.query.functions.registry import FunctionKind
from phantomdb.query.plans.builder import Builder
from phantomdb.query.python_functions.registered import PythonFunction, default_of


def python_functions(catalog: Catalog, audience: Audience) -> Iterator[Function]:
    """Yields the functions that the audience may call, except for aggregates. Their ids are negative, since the catalog
    does not have them, and their `text` is the name by which a plan calls them."""
    database = catalog.database(audience.database)
    schema = None if database is None else catalog.schema(database.id, DEFAULT_SCHEMA)
    if audience.functions is None or schema is None or not audience.exposes(catalog, schema.id):
        return
    for number, function in enumerate(audience.functions, 1):
        declaration = function.declaration
        is_field = function.is_field and declaration.kind is not FunctionKind.AGGREGATE
        if not is_field or not function.allows(audience.role, catalog):
            continue
        has_columns = [name for name, _ in declaration.columns] != [declaration.name]
        parameters = _parameters(function)
        yield Function(
            -number,
            schema.id,
            declaration.name,
            parameters,
            declaration.result,
            declaration.call_name,
            columns=declaration.columns if has_columns else (),
            is_set=declaration.kind is FunctionKind.TABLE,
            volatility=declaration.volatility.value,
            language="python",
            modes="i" * len(parameters) + "t" * len(declaration.columns) * has_columns,
        )


def _parameters(function: PythonFunction) -> tuple[FunctionParameter, ...]:
    """They end before the first one whose default is no value of SQL; Python fills in the rest."""
    parameters: list[FunctionParameter] = []
    for parameter in function.parameters.named:
        default = None
        if not parameter.is_required:
            if (value := default_of(parameter)) is None:
                break
            default = StoredExpression(repr(parameter.default), Builder().cast(value, parameter.hint.type))
        parameters.append(FunctionParameter(parameter.name, parameter.hint.type, default))
    return tuple(parameters)
