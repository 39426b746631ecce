"""What a statement takes and gives, found without running it.

    SELECT name FROM item WHERE id = $1        takes (integer), gives (name text)

A parameter without a declared type gets the type to which the binder first converts it, or else text. The statement is
then bound with exactly these types, so its plan and its columns do not depend on the values of a run.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from msgspec import Struct

from phantomdb.frontends.sql import _ext as sql_text
from phantomdb.frontends.sql import settings
from phantomdb.frontends.sql._ext import TypedValues
from phantomdb.frontends.sql.binding import clauses
from phantomdb.frontends.sql.binding.expressions import ExpressionBinder
from phantomdb.frontends.sql.binding.scope import Scope
from phantomdb.frontends.sql.parameters import parameter_types, used_values
from phantomdb.frontends.sql.syntax.parse import CHANGES, Statement, change_at_cursor, query_of, with_condition
from phantomdb.frontends.sql.utility import cursors
from phantomdb.query.errors import (
    GroupingError,
    IndeterminateDatatype,
    InvalidColumnReference,
    QueryError,
    StatementTooComplex,
    SyntaxFailure,
)
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import parameter_type
from phantomdb.query.plans.rewrite import parts_among
from phantomdb.query.types.user_oids import oid
from phantomdb.query.values import JSON, NULL, TEXT, Kind, Type
from phantomdb.query.values.numbers import capped_int

if TYPE_CHECKING:
    from phantomdb.frontends.sql.base_session import BaseSqlSession
    from phantomdb.frontends.sql.plan_cache import BoundStatement

Columns = tuple[tuple[str, ...], tuple[Type, ...]]  # names and types


class Description(Struct, frozen=True):
    """`parameters`: the types of $1, $2, ... `columns` None: it gives no rows. `bound`: its plan in that `scope` of
    the session, if it has one. `row`: of an INSERT of many rows, the one of a single row, whose plan it uses."""

    statement: Statement
    parameters: tuple[Type, ...]
    columns: Columns | None
    bound: BoundStatement | None = None
    scope: object = None
    row: Description | None = None


def parameters_of(
    sql: BaseSqlSession, statement: Statement, declared: Sequence[Type | None], *, takes_marks: bool = False
) -> tuple[Type, ...]:
    """Returns the types of $1, $2, ...; `declared` may have gaps, and be too short. Raises IndeterminateDatatype if a
    number is neither declared nor used. Raises SyntaxFailure if the statement has ? or :name, and not `takes_marks`.
    Raises the errors of binding."""
    keys = statement.parameters if statement.kind != "PrepareStmt" else ()
    if keys and not takes_marks:
        data = statement.text.encode()
        numbers = {
            capped_int(data[start + 1 : stop].decode() or "0") - 1
            for kind, start, stop in sql_text.tokens(statement.text)
            if kind == sql_text.PARAMETER
        }
        if numbers != set(keys):
            raise SyntaxFailure("syntax error: parameters are written $1, $2, ... here, not ? or :name")
    count = max([key + 1 for key in keys if isinstance(key, int)], default=0)
    types = [*declared, *[None] * (count - len(declared))]
    if None in types:
        asked = _asked_types(sql, statement, [type_ or NULL for type_ in types[:count]]) if keys else {}
        places = {key: place for place, key in enumerate(keys)}
        for index, type_ in enumerate(types):
            if type_ is None:
                if index not in places:
                    raise IndeterminateDatatype(f"could not determine data type of parameter ${index + 1}")
                types[index] = asked.get(places[index])
    return tuple(map(parameter_type, types))


def _asked_types(sql: BaseSqlSession, statement: Statement, types: Sequence[Type]) -> dict[int, Type]:
    """Returns the types to which the binder converts parameters, by their places in `statement.parameters`."""
    kind, node = statement.kind, statement.node
    if (outer := node.get("ExplainStmt") or node.get("DeclareCursorStmt") or node.get("CreateTableAsStmt")) is not None:
        return _asked_types(sql, statement.inner(outer["query"]), types)
    if kind == "ExecuteStmt":
        return _asked_types(sql, statement.inner(query_of(node["ExecuteStmt"].get("params", []))), types)
    return _inferred(sql, statement, parameter_types(statement.parameters, types, ()))


def _inferred(sql: BaseSqlSession, statement: Statement, types: list[Type]) -> dict[int, Type]:
    """Binds the statement for _asked_types(). `types`: by the places of its parameters."""
    kind, node, queries = statement.kind, statement.node, sql.binder(statement, types)
    queries.builder.are_types_declared = queries.builder.infers_parameters = True
    try:
        with sql.binding(queries.names), sql.limited():
            if kind == "CallStmt":
                from phantomdb.frontends.sql.routines.calls import bind_procedure

                bind_procedure(ExpressionBinder(queries, Scope(), clauses.SELECT), node["CallStmt"]["funccall"])
            elif kind == "SelectStmt" or kind in CHANGES:
                queries.statement(_plain(statement).node)
    except (GroupingError, InvalidColumnReference) as error:
        # Expressions that must be equal, as in GROUP BY, differ where one has given a parameter its type.
        asked = {place: type_ for place, type_ in queries.builder.asked_types.items() if types[place].kind is Kind.NULL}
        if not asked:
            raise statement.placed(error) from None
        known = [parameter_type(asked[place]) if place in asked else type_ for place, type_ in enumerate(types)]
        return _inferred(sql, statement, known) | asked
    except QueryError as error:
        raise statement.placed(error) from None
    except RecursionError:
        raise StatementTooComplex from None
    return queries.builder.asked_types


def _plain(statement: Statement) -> Statement:
    """Returns a query or change without what its plan does not have: INTO, and WHERE CURRENT OF."""
    if statement.is_select_into:
        query = statement.node["SelectStmt"].copy()
        del query["intoClause"]
        return statement.inner({"SelectStmt": query})
    if change_at_cursor(statement.node) is not None:
        return statement.inner(with_condition(statement.node, None))
    return statement


def typed(description: Description, values: Sequence[object]) -> TypedValues:
    """Returns the values of a run as the statement takes them; those that it does not use are left out."""
    return used_values(description.statement.parameters, values, description.parameters)


def describe(sql: BaseSqlSession, statement: Statement, parameters: tuple[Type, ...]) -> Description:
    """Returns the statement as it would run now. Raises the errors of binding."""
    kind = statement.kind
    bare = Description(statement, parameters, None)
    if statement.is_select_into or not (kind == "SelectStmt" or kind in CHANGES):
        return Description(statement, parameters, _columns_of_utility(sql, bare))
    try:
        if _plain(statement) is not statement or statement.as_of:  # each run has a plan of its own
            queries = sql.binder(statement, parameter_types(statement.parameters, typed(bare, ()).types, ()))
            queries.builder.are_types_declared = True
            with sql.binding(queries.names), sql.limited():
                return Description(statement, parameters, _columns(queries.statement(_plain(statement).node)))
        bound = sql.bind(statement, typed(bare, [None] * len(parameters)))
    except QueryError as error:
        raise statement.placed(error) from None
    except RecursionError:
        raise StatementTooComplex from None
    return Description(statement, parameters, _columns(bound.statement), bound, sql.session.scope)


def origins(query: plan.Query) -> list[tuple[int, int]]:
    """Returns, for each column of a query, the oid of its table and its number there; zeros if it is computed."""
    renamed = {
        item.column.id: item.expression.id
        for project in parts_among(query.plan, {plan.Project})
        for item in project.items
        if type(item.expression) is plan.Column
    }
    numbers = [column.id for column in query.columns]
    for _ in renamed:
        if (earlier := list(map(renamed.get, numbers, numbers))) == numbers:
            break
        numbers = earlier
    shown = set(numbers)
    stored = {
        item.column.id: (table, item.source)
        for scan in parts_among(query.plan, {plan.Scan})
        for table in [oid(scan.table)]
        for item in scan.columns
        if item.column.id in shown and isinstance(item.source, int) and item.source > 0
    }
    return [stored.get(number, (0, 0)) for number in numbers]


def _columns(statement: plan.Statement) -> Columns | None:
    if isinstance(statement, plan.Query):
        return statement.names, tuple([column.type for column in statement.columns])
    returning = getattr(statement, "returning", None)
    return None if returning is None else (returning.names, tuple([item.column.type for item in returning.items]))


def _columns_of_utility(sql: BaseSqlSession, description: Description) -> Columns | None:
    statement = description.statement
    kind, node = statement.kind, statement.node
    if kind == "VariableShowStmt":
        result = settings.run_show(sql.session, node["VariableShowStmt"])
        return result.names, result.types
    if kind == "ExplainStmt":
        options = [item["DefElem"] for item in node["ExplainStmt"].get("options", ())]
        written = {option["defname"]: option.get("arg") for option in options}.get("format")
        is_json = written is not None and settings.text_of_constant(written).lower() == "json"
        return ("QUERY PLAN",), (JSON if is_json else TEXT,)
    if kind == "FetchStmt" and "ismove" not in node["FetchStmt"]:
        cursor = sql.session.cursors.get(node["FetchStmt"]["portalname"])
        return cursor.columns if isinstance(cursor, cursors.Cursor) else None
    if kind == "ExecuteStmt" and (prepared := sql.prepared.get(node["ExecuteStmt"]["name"])) is not None:
        return describe(sql, prepared.statement, parameters_of(sql, prepared.statement, prepared.types)).columns
    if kind == "CallStmt":
        from phantomdb.frontends.sql.routines.calls import bind_procedure

        queries = sql.binder(statement, parameter_types(statement.parameters, typed(description, ()).types, ()))
        with sql.binding(queries.names), sql.limited():
            invocation, _ = bind_procedure(
                ExpressionBinder(queries, Scope(), clauses.SELECT), node["CallStmt"]["funccall"]
            )
        row = invocation.signature.result.composite
        return None if row is None else (row.names, row.types)
    return None
