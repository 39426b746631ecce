"""Functions in FROM.

generate_series(1, 3) AS g (n)      unnest(a, b) WITH ORDINALITY      ROWS FROM (unnest(a), generate_series(1, 2))
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.sql.binding import catalog_types
from phantomdb.frontends.sql.binding.arguments import in_order
from phantomdb.frontends.sql.binding.binders import BaseExpressionBinder
from phantomdb.frontends.sql.binding.built_ins import require_function
from phantomdb.frontends.sql.binding.call_options import require_plain
from phantomdb.frontends.sql.binding.datatypes import type_of
from phantomdb.frontends.sql.binding.json import calls as json_calls
from phantomdb.frontends.sql.binding.json import record_sets
from phantomdb.frontends.sql.binding.output_names import output_name
from phantomdb.frontends.sql.binding.scope import NamedColumns, Relation
from phantomdb.frontends.sql.routines.calls import bind_rows, python_function
from phantomdb.frontends.sql.routines.overloads import functions_named
from phantomdb.frontends.sql.syntax.parse import location_of, names_of
from phantomdb.query.catalog.extensions import extensions_with_function
from phantomdb.query.errors import FeatureNotSupported, SyntaxFailure, UndefinedFunction
from phantomdb.query.functions.registry import FunctionKind, resolve
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.values import BIGINT, Kind, Type

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

# Functions whose column has a name of its own.
_WITH_VALUE = {"jsonb_array_elements", "jsonb_array_elements_text", "json_array_elements", "json_array_elements_text"}
_FILE_READERS = ("read_file", "read_csv", "read_json", "read_parquet")  # frames.py
_ONE_ROW = plan.Values((), ((),))
Rows = plan.TableFunction | plan.Project  # a function's rows; columns computed of them, or of a single row


def bind_functions(binder: BaseExpressionBinder, body: pg.RangeFunction) -> tuple[plan.Node, Relation]:
    """Binds a function in FROM, or ROWS FROM, without the aliases of the columns."""
    calls = [function["List"]["items"] for function in body["functions"]]
    alias = body.get("alias", {}).get("aliasname", "") or _name(calls[0][0])
    if len(calls) > 1:
        if "coldeflist" in body:
            raise SyntaxFailure("ROWS FROM() with multiple functions cannot have a column definition list")
        parts = [_rows(binder, call, _definitions(own), _name(call)) for call, own in calls]
        functions = [rows for rows, _, _ in parts if isinstance(rows, plan.TableFunction)]
        if len(functions) < len(parts):
            raise FeatureNotSupported("ROWS FROM with several functions, unless all return sets of a known type")
        tree: plan.Node = plan.ProjectSet(_ONE_ROW, tuple(functions), is_in_from=True)
        columns = [one for _, named, _ in parts for one in named]
        if body.get("ordinality"):
            number = binder.builder.column(BIGINT, "ordinality")
            counting = plan.WindowCall(BIGINT, binder.builder.aggregate("row_number", []))
            tree = plan.Window(tree, (plan.Item(number, counting),))
            columns.append(("ordinality", number))
        return tree, Relation(alias, columns)
    call, own = calls[0]
    if "FuncCall" in call and _reads_file(binder, call["FuncCall"]):
        from phantomdb.frontends.sql.binding.frames import read_file

        if body.get("ordinality") or "coldeflist" in body or own:
            raise FeatureNotSupported(f"{_name(call)}() with ORDINALITY or column definitions")
        require_plain(call["FuncCall"])
        scan, columns = read_file(binder, _name(call), call["FuncCall"].get("args", []), location_of(call))
        return scan, Relation(alias, columns)
    rows, named, is_value = _rows(binder, call, body.get("coldeflist") or _definitions(own), alias)
    if not body.get("ordinality"):
        return rows, Relation(alias, named, is_value=is_value)
    number = binder.builder.column(BIGINT, "ordinality")
    return _numbered(rows, number), Relation(alias, [*named, ("ordinality", number)])


def _reads_file(binder: BaseExpressionBinder, call: pg.FuncCall) -> bool:
    """Returns whether it is read_file() or its like, and no function of a user has that name."""
    path = names_of(call["funcname"])
    is_reader = len(path) == 1 and path[0] in _FILE_READERS
    return is_reader and not functions_named(binder.queries.names, path) and python_function(binder, call) is None


def _name(call: pg.Node) -> str:
    return names_of(call["FuncCall"]["funcname"])[-1] if "FuncCall" in call else output_name(call)


def _definitions(node: pg.Node) -> list[pg.Node]:
    return node["List"]["items"] if node else []


def _columns(binder: BaseExpressionBinder, definitions: list[pg.Node]) -> list[tuple[str, Type]]:
    names, columns = binder.queries.names, [definition["ColumnDef"] for definition in definitions]
    return [(column["colname"], names.collated(type_of(column["typeName"], names), column)) for column in columns]


def _numbered(rows: Rows, number: plan.Column) -> Rows:
    if isinstance(rows, plan.TableFunction):
        return replace(rows, ordinality=number)
    if isinstance(rows.input, plan.TableFunction):
        return plan.Project(replace(rows.input, ordinality=number), (*rows.items, plan.Item(number, number)))
    return plan.Project(rows.input, (*rows.items, plan.Item(number, plan.Literal(BIGINT, 1))))


def _rows(
    binder: BaseExpressionBinder, node: pg.Node, definitions: list[pg.Node], alias: str
) -> tuple[Rows, NamedColumns, bool]:
    """Returns (plan, columns, whether the alias means the one column as well) of one function."""
    builder, name, position = binder.builder, _name(node), location_of(node)
    call = node.get("FuncCall")
    arguments = [] if call is None else call.get("args", [])
    if call is not None:
        is_populating = name in record_sets.POPULATING and len(arguments) == 2
        listed = (
            _columns(binder, definitions) if functions_named(binder.queries.names, names_of(call["funcname"])) else []
        )
        if (
            not is_populating
            and len(listed) == len(definitions)
            and (defined := bind_rows(binder, call, alias, listed)) is not None
        ):
            return *defined, len(defined[1]) == 1 and not listed
        if is_populating:
            require_plain(call)
            return *record_sets.populated(binder, name, arguments, definitions, position), False
    if definitions:
        if call is not None:
            require_plain(call)
        values = binder.bind_all(arguments)
        return *record_sets.bind(builder, binder.queries.names, name, values, definitions, position), False
    if call is not None and (len(path := names_of(call["funcname"])) == 1 or extensions_with_function(name)):
        require_function(binder.queries.names, path, position)
    kind = FunctionKind.SCALAR if call is None else builder.kind_of(name, len(arguments))
    if kind is None:
        raise UndefinedFunction(f"function {name} does not exist", position=position)
    if kind is FunctionKind.SCALAR:
        value = binder.bind_typed(node)
        column = builder.column(value.type, name)
        return plan.Project(_ONE_ROW, (plan.Item(column, value),)), [(alias, column)], False
    if call is None or kind is not FunctionKind.TABLE:
        raise FeatureNotSupported(f"{name} in FROM", position=position)
    require_plain(call)
    function, named = table_function(builder, name, in_order(binder, name, arguments), alias, position)
    first = function.columns[0]
    if name == "generate_subscripts" and catalog_types.counts_from_zero(function.arguments[0].type):
        named = [(alias, catalog_types.of_call(builder, name, [*function.arguments], first))]
    if len(named) == 1 and (composite := first.type.composite) is not None:  # unnest() of rows
        return function, [*zip(composite.names, builder.parts(first).fields, strict=True)], False
    return function, named, len(named) == 1


def table_function(
    builder: Builder, name: str, arguments: list[plan.Expression], alias: str, position: int | None
) -> tuple[plan.TableFunction, NamedColumns]:
    """Binds a built-in function that yields rows."""
    if name == "unnest" and len(arguments) > 1:
        if any(argument.type.kind is not Kind.ARRAY for argument in arguments):
            raise UndefinedFunction("unnest takes arrays", position=position)
        columns = [builder.column(argument.type.innermost, name) for argument in arguments]
    else:
        name = json_calls.meant(builder, name, arguments)
        call = builder.call(name, arguments, position)
        arguments = list(call.arguments)
        fields = resolve(name, [argument.type for argument in arguments]).overload.columns
        single = "value" if name in _WITH_VALUE else alias, call.type
        columns = [builder.column(type_, field) for field, type_ in fields or (single,)]
    return plan.TableFunction(name, tuple(arguments), tuple(columns)), [(column.name, column) for column in columns]
