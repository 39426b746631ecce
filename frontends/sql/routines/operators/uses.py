"""Binds a user's operator as the call of its function.

The operator is meant if the operands have exactly its types, or else if they fit and no built-in one takes them. The
functions here return None for an expression that means no such operator.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.frontends.sql.binding.binders import BY_BYTES, BaseExpressionBinder
from phantomdb.frontends.sql.binding.names import SYSTEM_SCHEMAS, Names
from phantomdb.frontends.sql.routines.calls import arguments_of, require_execute
from phantomdb.frontends.sql.routines.overloads import Candidate, fitting, with_arguments
from phantomdb.frontends.sql.syntax.parse import names_of
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Function, Operator
from phantomdb.query.errors import (
    AmbiguousFunction,
    DatatypeMismatch,
    FeatureNotSupported,
    QueryError,
    UndefinedFunction,
    WrongObjectType,
)
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import COMPARISONS, Builder, is_untyped
from phantomdb.query.plans.facts import VOLATILE, facts
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.support.long_calls import check_call
from phantomdb.query.values import BIGINT, BOOL, TEXT, array
from phantomdb.query.values.coercion import same_shape

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_MATCHES = {"~~": "like", "!~~": "like", "~~*": "ilike", "!~~*": "ilike"}


class _Choice(NamedTuple):
    operator: Operator
    candidate: Candidate


def operators_named(names: Names, path: Sequence[str]) -> list[Operator]:
    """Returns all operators of that name, in the order of the schemas that are searched."""
    schema = names.schema_in(path)
    schemas = () if schema in SYSTEM_SCHEMAS else dict.fromkeys(names.path(schema))
    operators = [item for number in schemas for item in names.catalog.operators(number, path[-1])]
    return operators if schema else list(filter(names.is_trusted, operators))  # a body means no other role's


def function_behind(catalog: Catalog, operator: Operator) -> Function:
    function = catalog.objects[operator.support.function]
    assert isinstance(function, Function)
    return function


def is_built_in(builder: Builder, name: str, operands: Sequence[plan.Expression]) -> bool:
    """Returns whether a built-in operator takes the operands."""
    if name in COMPARISONS and len(operands) == 2 and all(operand.type.composite for operand in operands):
        return True
    is_sign = name in ("+", "-") and len(operands) == 1
    try:
        builder.call("negate" if is_sign else _MATCHES.get(name) or BY_BYTES.get(name, name), operands)
    except QueryError as error:  # any other is that of a constant which the operator cannot read
        return not isinstance(error, UndefinedFunction | DatatypeMismatch | AmbiguousFunction)
    return True


def _chosen(binder: BaseExpressionBinder, path: Sequence[str], operands: list[plan.Expression]) -> _Choice | None:
    """Chooses by the rules of PostgreSQL's manual, section 10.2. Raises AmbiguousFunction."""
    names, labels = binder.queries.names, [""] * len(operands)
    choices: list[_Choice] = []
    for operator in operators_named(names, path):
        if len((function := function_behind(names.catalog, operator)).parameters) == len(operands):
            choices += [
                _Choice(operator, candidate)
                for candidate in fitting(binder, [function], operands, labels, True)
                if not any(
                    other.candidate.types == candidate.types and other.operator.schema != operator.schema
                    for other in choices
                )
            ]
    assumed = next((operand.type for operand in operands if not is_untyped(operand)), TEXT)
    types = [assumed if is_untyped(operand) else operand.type for operand in operands]
    exact = [choice for choice in choices if all(map(same_shape, types, choice.candidate.types))]
    # Otherwise a role could have the admin's query call, with the admin's rights, a function that it has not named.
    may_hide = bool(exact) and all(operator.owned_by in ("", one.function.owned_by) for operator, one in exact)
    if not choices or (len(path) == 1 and not may_hide and is_built_in(binder.builder, path[0], operands)):
        return None
    best, *others = fitting(binder, [choice.candidate.function for choice in exact or choices], operands, labels, True)
    if others:
        raise AmbiguousFunction(f"operator is not unique: {'.'.join(path)}; convert its operands with CAST")
    return next(choice for choice in choices if choice.candidate.function is best.function)


def _call(
    binder: BaseExpressionBinder, body: pg.A_Expr | pg.SubLink, choice: _Choice, operands: list[plan.Expression]
) -> plan.Expression:
    binder.queries.note_object(body, choice.operator)
    invocation = with_arguments(binder, choice.candidate, operands, body.get("location"))
    require_execute(binder, invocation.function)
    binder.queries.calls_routines = True
    call = plan.Call(invocation.signature.result, "call routine", arguments_of(invocation))
    return plan.Call(call.type, "by operator", (plan.Literal(BIGINT, choice.operator.id), call))


def applied(binder: BaseExpressionBinder, body: pg.A_Expr, operands: list[plan.Expression]) -> plan.Expression | None:
    """Binds an operator with its one or two operands."""
    choice = _chosen(binder, names_of(body["name"]), operands)
    return None if choice is None else _call(binder, body, choice, operands)


def implied(binder: BaseExpressionBinder, body: pg.A_Expr) -> plan.Expression | None:
    """Binds LIKE, ILIKE, IN with a list, and ANY or ALL with an array."""
    if not operators_named(binder.queries.names, names_of(body["name"])):
        return None
    check_call()  # operands are bound again if the operator is a built-in one, which doubles with each nesting
    match body["kind"]:
        case "AEXPR_LIKE" | "AEXPR_ILIKE":
            is_escaped = names_of(body["rexpr"].get("FuncCall", {}).get("funcname", []))[-1:] == ["like_escape"]
            return None if is_escaped else applied(binder, body, binder.bind_all([body["lexpr"], body["rexpr"]]))
        case "AEXPR_OP_ANY" | "AEXPR_OP_ALL":
            value, items = binder.bind_all([body["lexpr"], body["rexpr"]])
            return _over_array(binder, body, value, items, is_any=body["kind"] == "AEXPR_OP_ANY")
        case "AEXPR_IN":
            return _over_list(binder, body)
    return None


def _over_list(binder: BaseExpressionBinder, body: pg.A_Expr) -> plan.Expression | None:
    builder, name = binder.builder, names_of(body["name"])[-1]
    value, *items = binder.bind_all([body["lexpr"], *body["rexpr"]["List"]["items"]])
    own = [applied(binder, body, [value, item]) for item in items]
    if not any(own):
        return None
    tests = [
        builder.condition(test or builder.compare(name, value, item), "IN", body.get("location"))
        for test, item in zip(own, items, strict=True)
    ]
    return tests[0] if len(tests) == 1 else plan.Call(BOOL, "or" if name == "=" else "and", tuple(tests))


def _over_array(
    binder: BaseExpressionBinder, body: pg.A_Expr, value: plan.Expression, items: plan.Expression, *, is_any: bool
) -> plan.Expression | None:
    builder = binder.builder
    is_free = is_untyped(items) or (
        isinstance(items, plan.Parameter) and items.type.element == TEXT and binder.queries.variables is None
    )
    if not is_free and items.type.element is None:
        return None
    stand_in = builder.literal(None) if is_free else builder.column(items.type.innermost)
    if (choice := _chosen(binder, names_of(body["name"]), [value, stand_in])) is None:
        return None
    if is_free:
        wanted = with_arguments(binder, choice.candidate, [value, stand_in], None).signature.arguments[1]
        items = builder.cast(items, array(wanted))
    if not binder.clause.subqueries:
        raise FeatureNotSupported(f"ANY and ALL with a user's operator are not supported in {binder.clause.name}")
    _require_repeatable(items)
    item = builder.column(items.type.innermost)
    test = _over_rows(binder, body, choice, [value, item], plan.TableFunction("unnest", (items,), (item,)), is_any)
    return plan.Case(BOOL, ((plan.Call(BOOL, "is not null", (items,)), test),), plan.Literal(BOOL, None))


def over_subquery(binder: BaseExpressionBinder, body: pg.SubLink) -> plan.Expression | None:
    """Binds IN, ANY and ALL with a subquery."""
    path = names_of(body.get("operName", [])) or ["="]
    if not operators_named(binder.queries.names, path):
        return None
    query = binder.queries.resolve_types(binder.queries.subquery(body["subselect"], binder))
    operands = [binder.bind(body["testexpr"]), *query.columns]
    if len(operands) != 2 or (choice := _chosen(binder, path, operands)) is None:
        return None
    return _over_rows(binder, body, choice, operands, query.plan, body["subLinkType"] == "ANY_SUBLINK")


def _over_rows(
    binder: BaseExpressionBinder,
    body: pg.A_Expr | pg.SubLink,
    choice: _Choice,
    operands: list[plan.Expression],
    rows: plan.Node,
    is_any: bool,
) -> plan.Expression:
    """Returns true = ANY (SELECT left operator right FROM rows), or the same with ALL."""
    _require_repeatable(operands[0])
    test, output = _call(binder, body, choice, operands), binder.builder.column(BOOL)
    if test.type != BOOL:
        raise WrongObjectType("op ANY/ALL requires operator to yield boolean")
    kind = plan.SubqueryKind.ANY if is_any else plan.SubqueryKind.ALL
    return plan.Subquery(BOOL, kind, plan.Project(rows, (plan.Item(output, test),)), (output,), "=", (plan.TRUE,))


def _require_repeatable(operand: plan.Expression) -> None:
    """An operand moves into the subquery, and is computed for each of its rows."""
    if facts(operand).traits & VOLATILE or any(isinstance(part, plan.WindowCall) for part in walk(operand)):
        raise FeatureNotSupported("ANY and ALL with a user's operator take no volatile or window function")
