"""Calls in expressions: functions, aggregates, windows, and calls that PostgreSQL's grammar spells with keywords.

extract(year FROM d)    count(DISTINCT a) FILTER (WHERE b)    sum(x) OVER (PARTITION BY y)    current_date
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any, TypeAlias, TypeVar

from msgspec.structs import replace

from phantomdb.frontends.sql.binding import catalog_types
from phantomdb.frontends.sql.binding import clauses as c
from phantomdb.frontends.sql.binding.arguments import in_order
from phantomdb.frontends.sql.binding.binders import BaseExpressionBinder
from phantomdb.frontends.sql.binding.built_ins import require_function, require_type
from phantomdb.frontends.sql.binding.call_options import OF_AGGREGATES, require_plain
from phantomdb.frontends.sql.binding.datatypes import (
    STANDARD_DOMAINS,
    domain_of,
    element_domain_of,
    name_of_type,
    type_named,
)
from phantomdb.frontends.sql.binding.hypothetical import HYPOTHETICAL, bind_hypothetical, over_collected_rows
from phantomdb.frontends.sql.binding.json import calls as json_calls
from phantomdb.frontends.sql.binding.json import record_sets
from phantomdb.frontends.sql.binding.operator_functions import bind_operator_function, operator_functions
from phantomdb.frontends.sql.binding.rows import RowBinder
from phantomdb.frontends.sql.binding.scope import Scope
from phantomdb.frontends.sql.binding.set_returning import bind_set_call
from phantomdb.frontends.sql.binding.subscripts import rectangular
from phantomdb.frontends.sql.binding.windows import bind_over
from phantomdb.frontends.sql.routines.calls import arguments_of, bind_function, function_of, python_function
from phantomdb.frontends.sql.routines.overloads import Invocation
from phantomdb.frontends.sql.syntax.parse import location_of, names_of
from phantomdb.query.catalog.objects import Table
from phantomdb.query.errors import (
    DatatypeMismatch,
    FeatureNotSupported,
    GroupingError,
    InvalidColumnReference,
    UndefinedFunction,
    WindowingError,
    WrongObjectType,
)
from phantomdb.query.functions.registry import FunctionKind
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import is_untyped
from phantomdb.query.plans.facts import VOLATILE, facts
from phantomdb.query.values import INT, OBJECT_NAMES, OID, REGTYPE, TEXT, TIMESTAMPTZ, Kind, array

OfGroups = TypeVar("OfGroups", plan.AggregateCall, plan.Call)  # an aggregate, or grouping()

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg
    from phantomdb.query.python_functions.registered import PythonFunction

_Argument: TypeAlias = "pg.Node | plan.Expression"  # of an aggregate: as it is written, or bound already
# Functions that take a row as well.
_OF_ROWS = {"row_to_json", "to_json", "to_jsonb"}
# The value of these aggregates shows the order of the rows: DISTINCT sorts them.
_IN_ORDER = {"array_agg", "string_agg"}
_OF_AN_ORDER = {"mode", "percentile_cont", "percentile_disc"}
_JSON_LISTS = {"json_agg", "jsonb_agg"}
_JSON_KINDS = {
    "JS_TYPE_ANY": "is json",
    "JS_TYPE_OBJECT": "is json object",
    "JS_TYPE_ARRAY": "is json array",
    "JS_TYPE_SCALAR": "is json scalar",
}


def bind_call(binder: BaseExpressionBinder, body: pg.FuncCall) -> plan.Expression:
    """Binds a call of any kind of function in an expression."""
    path = names_of(body["funcname"])
    name = path[-1]
    arguments = body.get("args", [])
    position = body.get("location")
    if body.get("funcformat") == "COERCE_SQL_SYNTAX":
        return _spelled(binder, name, arguments, position)
    if (python := python_function(binder, body)) is not None:
        return _python(binder, python, body)
    if (invocation := function_of(binder, body)) is not None:
        if invocation.function.aggregate is None:
            return bind_function(binder, invocation, position)
        return _of_user(binder, invocation, body)
    kind, names = binder.builder.kind_of(name, len(arguments)), binder.queries.names
    may_construct = (kind is None or len(path) > 1) and names.has_schema(path)
    if may_construct and (type_ := names.range_type(path, position)) is not None:
        from phantomdb.frontends.sql.binding.ranges import bind_constructor

        require_plain(body)
        binder.queries.note_object(body, type_.user_type)
        return bind_constructor(binder, type_, arguments, position)
    require_function(names, path, position)
    is_known = kind is not None or name in record_sets.POPULATING
    if kind not in (FunctionKind.AGGREGATE, FunctionKind.WINDOW) and not (name in HYPOTHETICAL and "agg_order" in body):
        if not is_known and any(option in body for option in OF_AGGREGATES):
            raise UndefinedFunction(f"function {name} does not exist", position=position)
        require_plain(body)
    if name in _OF_ROWS and len(arguments) == 1:
        row = RowBinder(binder).as_json(arguments[0], name)
        if row is not None:
            return row
    if name in record_sets.POPULATING and len(arguments) == 2:
        return record_sets.populated_value(binder, name, arguments, position)
    if body.get("agg_within_group"):
        if name not in HYPOTHETICAL | _OF_AN_ORDER:
            raise WrongObjectType(f"{name} is not an ordered-set aggregate, so it cannot have WITHIN GROUP")
        if "over" in body:
            raise FeatureNotSupported(f"OVER is not supported for ordered-set aggregate {name}")
        if (subquery := over_collected_rows(binder, body)) is not None:
            return binder.bind(subquery)
        if name in HYPOTHETICAL:
            return bind_hypothetical(binder, name, arguments, body)
    if "over" in body:
        return _over(binder, name, arguments, body)
    if kind is FunctionKind.AGGREGATE:
        if name in _OF_AN_ORDER and not body.get("agg_within_group"):
            raise WrongObjectType(f"WITHIN GROUP is required for ordered-set aggregate {name}", position=position)
        listed = name if name not in _JSON_LISTS or "agg_distinct" not in body else "array_agg"
        value: plan.Expression = _of_its_level(
            binder, _aggregate(binder, listed, arguments, body, c.ARGUMENT), position
        )
        value = rectangular(binder.builder, value) if name == "array_agg" else value
        value = value if listed == name else _distinct_as_json(binder, name, value)
        return catalog_types.of_call(binder.builder, name, [], value)
    if kind is FunctionKind.WINDOW:
        raise WrongObjectType(f"window function {name} requires an OVER clause", position=position)
    if body.get("func_variadic"):
        return _with_variadic(binder, name, arguments, position)
    if kind is FunctionKind.TABLE:
        values = in_order(binder, name, arguments)
        return catalog_types.of_call(binder.builder, name, values, bind_set_call(binder, name, values, position))
    type_ = type_named(name) if len(arguments) == 1 else None
    if type_ is not None and (kind is None or "sval" in arguments[0].get("A_Const", ())):
        require_type(binder.queries.names, path, position)
        return binder.builder.cast(binder.bind(arguments[0]), type_, position=position)  # date(x) is x::date
    if kind is None and len(arguments) == 2 and name in ("timestamp", "timestamptz"):  # of a date and a time
        timestamp = binder.builder.call("+", binder.bind_all(arguments), position)
        if not timestamp.type.is_datetime or timestamp.type.kind is Kind.DATE:
            raise UndefinedFunction(f"function {name} takes a date and a time", position=position)
        return binder.builder.cast(timestamp, type_named(name) or timestamp.type, position=position)
    if kind is None and name in operator_functions():
        return bind_operator_function(binder.builder, name, binder.bind_all(arguments), position)
    if name == "array_fill" and len(arguments) == 2 and len(sizes := _written_items(arguments[1])) > 1:
        return _filled(binder, arguments[0], sizes, position)
    if name == "pg_typeof" and len(arguments) == 1 and "sval" in arguments[0].get("A_Const", ()):
        return plan.Literal(TEXT, "unknown")
    values = in_order(binder, name, arguments)
    if name == "pg_typeof" and len(values) == 1 and (domain := _domain_oid(binder, arguments[0], values[0])):
        return binder.builder.cast(plan.Literal(OID, domain), REGTYPE)
    try:
        call = json_calls.call(binder.builder, name, values, position)
    except UndefinedFunction:
        if type_ is None or not values[0].type.is_text:
            raise
        return binder.builder.cast(values[0], type_, position=position)  # a function has the type's name, too
    if (
        names.rights is not None
        and isinstance(call, plan.Call)
        and (call.overload.names_relation or name.removeprefix("to_") in OBJECT_NAMES)
    ):
        from phantomdb.frontends.sql.access.checked_names import with_checked_name

        call = with_checked_name(names, call)
    if name == "populate_record":
        from phantomdb.query.catalog.types.domain_values import within_domains

        call = within_domains(names.catalog, call)
    return catalog_types.of_call(binder.builder, name, values, call)


def _domain_oid(binder: BaseExpressionBinder, node: pg.Node, value: plan.Expression) -> int | None:
    """Returns the oid of the domain, or of its arrays, that a cast or a stored column has. Plans know only its base."""
    from phantomdb.query.types import user_oids

    names, own, of_elements = binder.queries.names, None, None
    if (cast := node.get("TypeCast")) is not None and name_of_type(cast["typeName"]) not in STANDARD_DOMAINS:
        found = domain_of(cast["typeName"], names), element_domain_of(cast["typeName"], names)
        own, of_elements = [domain.id if domain else None for domain in found]
    elif "ColumnRef" in node and isinstance(value, plan.Column):
        for relation in binder.scope.relations:
            if isinstance(table := names.catalog.get(relation.table or 0), Table) and value.id in relation.sources:
                column = table.column_by_id(relation.sources[value.id])
                own, of_elements = column.domain, column.element_domain
    return (
        user_oids.oid(own, user_oids.TYPE)
        if own
        else user_oids.oid(of_elements, user_oids.ARRAY)
        if of_elements
        else None
    )


def _distinct_as_json(binder: BaseExpressionBinder, name: str, items: plan.Expression) -> plan.Expression:
    """Returns json_agg(DISTINCT x) of array_agg(DISTINCT x), which has sorted the values."""
    return binder.builder.call("json_agg of array" if name == "json_agg" else "to_jsonb", [items])


def _python(binder: BaseExpressionBinder, function: PythonFunction, body: pg.FuncCall) -> plan.Expression:
    """Binds a call of a function that the program has registered."""
    from phantomdb.frontends.sql.routines import python_calls

    declaration, position = function.declaration, body.get("location")
    if declaration.kind is not FunctionKind.AGGREGATE:
        return python_calls.value_of(binder, function, body)
    values = python_calls.arguments_of(
        binder.within(c.WINDOW_ARGUMENT if "over" in body else c.ARGUMENT), function, body
    )
    if "over" in body:
        return _over(binder, declaration.call_name, values, body)
    return _of_its_level(binder, _aggregate(binder, declaration.call_name, values, body, c.ARGUMENT), position)


def _of_user(binder: BaseExpressionBinder, invocation: Invocation, body: pg.FuncCall) -> plan.Expression:
    """Binds a call of an aggregate of CREATE AGGREGATE."""
    values = arguments_of(invocation)
    if "over" in body:
        return _over(binder, "call aggregate", values, body)
    return _of_its_level(binder, _aggregate(binder, "call aggregate", values, body, c.ARGUMENT), body.get("location"))


def _spelled(
    binder: BaseExpressionBinder, name: str, arguments: list[pg.Node], position: int | None
) -> plan.Expression:
    """Binds syntax with keywords, which the parser turns into a call whose arguments may have another order."""
    builder = binder.builder
    if name == "extract":
        field = arguments[0]["A_Const"]["sval"]["sval"]
        return builder.call(name, [plan.Literal(TEXT, field.lower()), binder.bind(arguments[1])], position)
    if name == "timezone" and len(arguments) == 2:
        zone, value = binder.bind_all(arguments)
        if is_untyped(value):  # PostgreSQL prefers this type
            value = builder.cast(value, TIMESTAMPTZ)
        return builder.call("at time zone", [value, zone], position)
    values = binder.bind_all(arguments)
    if name == "position":  # unlike strpos(), it heeds the case of a citext
        name, values = "strpos", [builder.cast(one, TEXT) if one.type.name == "citext" else one for one in values]
    return builder.call(name, values, position)


def _written_items(node: pg.Node) -> list[pg.Node]:
    """Returns the items of ARRAY[a, b] of one dimension; none for any other expression."""
    items = node.get("A_ArrayExpr", {}).get("elements", [])
    return [] if any("A_ArrayExpr" in item for item in items) else items


def _with_variadic(
    binder: BaseExpressionBinder, name: str, arguments: list[pg.Node], position: int | None
) -> plan.Expression:
    """Binds concat_ws(',', VARIADIC tags): the elements of the last argument are arguments."""
    builder = binder.builder
    *first, items = binder.bind_all(arguments)
    items = builder.cast(items, array(TEXT)) if is_untyped(items) else items
    if items.type.element is None:
        raise DatatypeMismatch("VARIADIC argument must be an array", position=location_of(arguments[-1]))
    is_flat = items.type.element.element is None
    written = items.arguments if isinstance(items, plan.Call) and _written_items(arguments[-1]) and is_flat else ()
    stand_in = builder.column(items.type.innermost)
    values = [*first, *(written or [stand_in] * 2)]
    call = json_calls.call(builder, name, values, position)
    if not (isinstance(call, plan.Call) and call.overload.is_variadic):
        raise UndefinedFunction(f"function {name} takes no VARIADIC argument", position=position)
    if not written:  # else the plain call stays, which an index may have
        element = call.arguments[-1].type
        items = items if element == stand_in.type else builder.cast(items, array(element))
        named = plan.Literal(TEXT, call.name), plan.Literal(call.type, None)
        call = builder.call("with spread array", [*named, *call.arguments[: len(first)], items])
    return catalog_types.of_call(builder, name, values, call)


def _filled(binder: BaseExpressionBinder, item: pg.Node, sizes: list[pg.Node], position: int | None) -> plan.Expression:
    """Binds array_fill(0, ARRAY[2, 3]), whose type has as many dimensions as there are sizes."""
    builder = binder.builder
    value = binder.bind(item)
    for size in reversed(binder.bind_all(sizes)):
        value = builder.call("array_fill", [value, builder.array([builder.cast(size, INT)])], position)
    return value


# -------------------------------------------------------------------- aggregates and windows


def _aggregate(
    binder: BaseExpressionBinder, name: str, arguments: Sequence[_Argument], body: pg.FuncCall, clause: c.Clause
) -> plan.AggregateCall:
    """Binds count(*), sum(DISTINCT x), array_agg(x ORDER BY y), percentile_cont(p) WITHIN GROUP (ORDER BY x)."""
    inner = binder.within(clause)
    keys = [inner.sort_key(item) for item in body.get("agg_order", ())]
    if name in _JSON_LISTS and len(arguments) == 1 and isinstance(arguments[0], dict):
        row = RowBinder(inner).as_json(arguments[0], name)
        if row is not None:
            name, arguments = "json_agg of rows" if name == "json_agg" else name, [row]
    values = [
        argument
        if isinstance(argument, plan.Expression)
        else RowBinder(inner).aggregated(name, argument, bool(body.get("agg_distinct")))
        for argument in arguments
    ]
    condition = binder.within(c.ARGUMENT).condition(body["agg_filter"]) if "agg_filter" in body else None
    if condition is not None and not facts(condition).traits & VOLATILE:  # asked twice, it might answer otherwise
        values = [_where(condition, value) for value in values]
        keys = [replace(key, expression=_where(condition, key.expression)) for key in keys]
    if body.get("agg_distinct") and any(key.expression not in values for key in keys):
        raise InvalidColumnReference(
            "in an aggregate with DISTINCT, ORDER BY expressions must appear in argument list",
            position=location_of(body["agg_order"]),
        )
    if body.get("agg_within_group"):  # its sort keys are arguments
        values += [key.expression for key in keys]
    if body.get("agg_distinct") and not keys and name in _IN_ORDER:
        keys = [plan.SortKey(binder.builder.resolve_type(values[0]))]
    return binder.builder.aggregate(
        name,
        values,
        is_distinct=body.get("agg_distinct", False),
        order_by=keys if body.get("agg_distinct") else binder.builder.ordered(keys),
        condition=condition,
        position=body.get("location"),
    )


def _where(condition: plan.Expression, value: plan.Expression) -> plan.Expression:
    """Returns a value that is computed only for the rows of FILTER, since it may raise for others: sum(t::int) FILTER
    (WHERE t ~ '^[0-9]+$')."""
    if isinstance(value, plan.Literal | plan.Column | plan.Parameter | plan.Field) or value.type.kind is Kind.ROW:
        return value
    return plan.Case(value.type, ((condition, value),), plan.Literal(value.type, None))


def _of_its_level(binder: BaseExpressionBinder, call: OfGroups, position: int | None) -> OfGroups:
    """Returns the call, or raises GroupingError if its clause allows no aggregate. An aggregate that uses only columns
    of an outer query belongs to that query, and must be allowed there."""
    scope, clause = binder.scope, binder.clause
    used = facts(call).columns
    if used and scope.outer is not None and not used & scope.numbers():
        outer: Scope | None = scope.outer
        while outer is not None:
            if used & outer.numbers():
                clause = outer.clause or clause
                break
            outer = outer.outer
    if not clause.aggregates:
        raise GroupingError(f"aggregate functions are not allowed in {clause.name}", position=position)
    return call


def _over(
    binder: BaseExpressionBinder, name: str, arguments: Sequence[_Argument], body: pg.FuncCall
) -> plan.Expression:
    position = body.get("location")
    if not binder.clause.windows:
        raise WindowingError(f"window functions are not allowed in {binder.clause.name}", position=position)
    if "agg_filter" in body and binder.builder.kind_of(name, len(arguments)) is FunctionKind.WINDOW:
        raise FeatureNotSupported("FILTER is not implemented for non-aggregate window functions", position=position)
    call = _aggregate(binder, name, arguments, body, c.WINDOW_ARGUMENT)
    value = bind_over(binder, call, body["over"])
    return rectangular(binder.builder, value) if name == "array_agg" else value


# -------------------------------------------------------------------- nodes of their own


def bind_coalesce(binder: BaseExpressionBinder, body: pg.CoalesceExpr) -> plan.Expression:
    return binder.builder.call("coalesce", binder.bind_all(body["args"]), body.get("location"))


def bind_greatest(binder: BaseExpressionBinder, body: pg.MinMaxExpr) -> plan.Expression:
    return binder.builder.call(
        body["op"].removeprefix("IS_").lower(), binder.bind_all(body["args"]), body.get("location")
    )


def bind_value_function(binder: BaseExpressionBinder, body: pg.SQLValueFunction) -> plan.Expression:
    """Binds current_date and the like, which need no parentheses; current_time(3) has seconds with three digits."""
    name = body["op"].removeprefix("SVFOP_").lower()
    arguments = [binder.builder.literal(body.get("typmod", 0))] if name.endswith("_n") else []
    name = name.removesuffix("_n")
    name = {"current_role": "current_user", "user": "current_user"}.get(name, name)
    return binder.builder.call(name, arguments, body.get("location"))


def bind_grouping(binder: BaseExpressionBinder, body: pg.GroupingFunc) -> plan.Expression:
    call = plan.Call(INT, "grouping", tuple(binder.within(c.ARGUMENT).bind_all(body["args"])))
    return _of_its_level(binder, call, body.get("location"))


def bind_is_json(binder: BaseExpressionBinder, body: pg.JsonIsPredicate) -> plan.Expression:
    if body.get("unique_keys"):
        raise FeatureNotSupported("IS JSON WITH UNIQUE KEYS", position=body.get("location"))
    return binder.builder.call(_JSON_KINDS[body["item_type"]], [binder.bind(body["expr"])], body.get("location"))


CALLS: dict[str, Callable[[BaseExpressionBinder, Any], plan.Expression]] = {
    "FuncCall": bind_call,
    "CoalesceExpr": bind_coalesce,
    "MinMaxExpr": bind_greatest,
    "GroupingFunc": bind_grouping,
    "SQLValueFunction": bind_value_function,
    "JsonIsPredicate": bind_is_json,
}
