"""Rewrites the comparisons of values of the type `any`, so that they convert, and never go by the order of types.

    at >= '2024-01-15'       dynamic >=(at, readings('2024-01-15'))     NULL for a value that no reading fits
    at IN ('2024-01-15')     at = ANY (readings('2024-01-15'))          an index can look up each reading
    a.at = b.at              promoted(a.at) = promoted(b.at)            a join can still hash both sides

The operators themselves have the total order that sorting and keys need. Frontends bind them as for any type, and the
catalog stores them so: the rewrite comes when a plan is optimized or an expression compiled, and so reaches the views
and policies of every release. Its result is not changed by a second one. query/functions/documents/comparisons.py has
the functions.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import TypeVar

from msgspec.structs import replace

from phantomdb.query.errors import FeatureNotSupported, UndefinedFunction
from phantomdb.query.functions.documents.comparisons import has_other_readings_in_utc, is_only_text, may_be_time
from phantomdb.query.functions.properties import Operation
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import SUBQUERY, VOLATILE, facts, is_dynamic_comparison
from phantomdb.query.plans.rewrite import transform, walk
from phantomdb.query.values import ANY, BOOL, DOUBLE, TEXT, Kind, array
from phantomdb.query.values.coercion import compared_type

T = TypeVar("T")
_ORDERS = ("<", "<=", ">", ">=")
_MEMBERSHIPS = {Operation.EQUAL: "= any", Operation.IN: "= any", Operation.NOT_EQUAL: "<> all"}
_EQUALITIES = (*_MEMBERSHIPS, Operation.DISTINCT, Operation.NOT_DISTINCT)
_MAY_BE_DATETIME = (Kind.DATE, Kind.TIMESTAMP, Kind.TIMESTAMPTZ, Kind.ANY)


def rewrite_all(tree: T, *, is_check: bool = False) -> T:
    """The tree with each of its comparisons rewritten. `is_check`: it is a constraint, which NULL would satisfy, so
    values without an order are an error."""
    return transform(tree, partial(_of_part, is_check))


def in_utc(definition: T) -> T:
    """A policy's condition or a view's query, rewritten so that its quoted texts mean the same for every reader, who
    could otherwise move a bound in time by SET TimeZone or DateStyle."""

    def fixed(part: plan.Part) -> plan.Part:
        if not isinstance(part, plan.Call):
            return part
        if part.operation is Operation.READINGS:
            return plan.Call(part.type, "dynamic readings in UTC", part.arguments)
        if part.operation is Operation.QUANTIFIED_READINGS and part.arguments[1].type.element == TEXT:
            return plan.Call(part.type, f"{part.name} in UTC", part.arguments)
        return part

    return transform(rewrite_all(definition), fixed) if _quoted_times(definition) else definition


def require_utc_readings(definition: object) -> None:
    """Refuses a new policy or view with a quoted time that in_utc() reads otherwise than its creator does."""
    for text in filter(has_other_readings_in_utc, _quoted_times(definition)):
        raise FeatureNotSupported(
            f"beside a field of documents, a view or policy would read '{text}' in UTC and the default DateStyle; "
            f"write timestamptz '{text}' to read it as this session does"
        )


def _quoted_times(definition: object) -> list[str]:
    constants = [
        part.value for part in walk(definition) if isinstance(part, plan.Literal) and part.type.innermost == ANY
    ]
    items = [item for value in constants for item in (value if isinstance(value, list) else [value])]
    return sorted({item for item in items if isinstance(item, str) and may_be_time(item)})


def _of_part(is_check: bool, part: plan.Part) -> plan.Part:
    if isinstance(part, plan.Call | plan.Subquery) and is_dynamic_comparison(part):
        return rewrite(part, is_check=is_check)
    return part


def rewrite(comparison: plan.Call | plan.Subquery, *, is_check: bool = False) -> plan.Expression:
    """Rewrites one comparison for which is_dynamic_comparison() holds; returns the same object if it is right as it
    is. Raises UndefinedFunction for the order of a type that documents cannot hold."""
    if isinstance(comparison, plan.Subquery):
        return _of_subquery(comparison)
    name, operands = comparison.name, comparison.arguments
    is_order = (comparison.overload.any_of or comparison.overload.all_of or comparison.operation) in _ORDERS
    if is_order:
        _require_order(name, operands)
    elif comparison.operation in _EQUALITIES and (equality := _of_equality(comparison)) is not None:
        return equality
    elif comparison.operation in (Operation.EQUAL_ANY, Operation.NOT_EQUAL_ALL) and _quoted(operands[0]) is None:
        value, items = operands
        if not _converts(items):
            return comparison
        if not facts(items).columns and not facts(items).traits & SUBQUERY:
            return plan.Call(BOOL, name, (value, _readings([items])))
    mode = "checked" if is_check and is_order else "dynamic"
    if is_order and operands[0].type.element == ANY:
        return plan.Call(BOOL, f"{mode} array {name}", operands)
    return plan.Call(comparison.type, f"{mode} {name}", tuple(map(_operand, operands)))


def _of_equality(call: plan.Call) -> plan.Expression | None:
    """A form that keeps the operator of equality, for indexes and joins; None if there is none."""
    value, *others = call.arguments
    if len(others) == 1 and _is_fixed(value) and _quoted(others[0]) is None:
        value, others = others[0], [value]
    has_quoted = any(_quoted(operand) is not None for operand in call.arguments)
    if not has_quoted and not (_converts(value) and any(map(_converts, others))):
        return call
    if call.operation in _MEMBERSHIPS and _quoted(value) is None and all(map(_is_fixed, others)):
        return plan.Call(BOOL, _MEMBERSHIPS[call.operation], (value, _readings(others)))
    if not has_quoted:
        return plan.Call(BOOL, call.name, tuple(map(_promoted, call.arguments)))
    if call.operation is Operation.IN:
        return plan.Call(BOOL, "or", (plan.FALSE, *[_compare("=", value, other) for other in others]))
    return None


def _of_subquery(subquery: plan.Subquery) -> plan.Expression:
    """ANY or ALL over the rows of a query."""
    pairs, operator = list(zip(subquery.left, subquery.outputs, strict=True)), subquery.operator
    has_quoted = any(_quoted(value) is not None for value in subquery.left)
    if operator in ("=", "<>") and not has_quoted:
        if not any(map(_converts, subquery.left)):
            return subquery
        values = [_promoted(output) if _converts(value) else output for value, output in pairs]
        return _over(subquery, values, operator, tuple(map(_promoted, subquery.left)))
    if len(pairs) > 1 or has_quoted:
        return _over(subquery, [_compare_rows(operator, pairs)], "=", (plan.TRUE,))
    # The greatest or the least value of each category decides.
    ((value, output),) = pairs
    _require_order(operator, [value])
    name = "max" if operator.startswith("<") == (subquery.kind is plan.SubqueryKind.ANY) else "min"
    category = plan.Item(plan.extra_column(DOUBLE), plan.Call(DOUBLE, "dynamic category", (output,)))
    extreme = plan.Item(plan.extra_column(ANY, name), plan.AggregateCall(ANY, name, (_promoted(output),)))
    rows = plan.Aggregate(subquery.plan, (category,), (extreme,))
    extremes = plan.Subquery(array(ANY), plan.SubqueryKind.ARRAY, rows, (extreme.column,))
    return plan.Call(BOOL, f"dynamic {operator} {subquery.kind.value}", (value, extremes))


def _over(
    subquery: plan.Subquery, values: Sequence[plan.Expression], operator: str, left: tuple[plan.Expression, ...]
) -> plan.Subquery:
    """The subquery with another comparison, of `left` with `values` of its rows."""
    items = tuple([plan.Item(plan.extra_column(value.type), value) for value in values])
    outputs = tuple([item.column for item in items])
    return plan.Subquery(BOOL, subquery.kind, plan.Project(subquery.plan, items), outputs, operator, left)


def _compare(operator: str, left: plan.Expression, right: plan.Expression) -> plan.Expression:
    call = plan.Call(BOOL, operator, (left, right))
    return rewrite(call) if is_dynamic_comparison(call) else call


def _compare_rows(operator: str, pairs: Sequence[tuple[plan.Expression, plan.Expression]]) -> plan.Expression:
    result = _compare(operator, *pairs[-1])
    for pair in reversed(pairs[:-1]):
        if operator != "<>":
            result = plan.Call(BOOL, "and", (_compare("=", *pair), result))
        if operator != "=":
            result = plan.Call(BOOL, "or", (_compare(operator.removesuffix("="), *pair), result))
    return result


# -------------------------------------------------------------------- operands


def _own(operand: plan.Expression) -> plan.Expression:
    """The operand before it was converted to `any`."""
    while isinstance(operand, plan.Cast) and operand.type.innermost.kind is Kind.ANY:
        operand = operand.argument
    return operand


def _is_fixed(operand: plan.Expression) -> bool:
    return not facts(operand).columns and not facts(operand).traits & VOLATILE


def _quoted(operand: plan.Expression) -> plan.Expression | None:
    """The text, or array of texts, if the operand was written without a type and may mean something else."""
    own = _own(operand)
    if isinstance(own, plan.Parameter) and own.is_untyped and own.type.innermost.is_text:
        return plan.Parameter(TEXT if own.type.element is None else array(TEXT), own.index)
    if isinstance(own, plan.Literal) and own.type == ANY and isinstance(own.value, str):
        return None if is_only_text(own.value) else plan.Literal(TEXT, own.value)
    if isinstance(own, plan.Literal) and own.type.element == ANY and isinstance(own.value, list):
        return replace(own, type=array(TEXT)) if all(isinstance(item, str | None) for item in own.value) else None
    return None


def _converts(operand: plan.Expression) -> bool:
    """Whether the operand may equal a value that has another sort key."""
    own = _own(operand)
    if _quoted(operand) is not None:
        return True
    if isinstance(own, plan.Call) and own.operation in (Operation.READINGS, Operation.PROMOTE):
        return False
    if isinstance(own, plan.Literal) and isinstance(own.value, str | None):
        return False
    return operand.type.innermost == ANY and own.type.innermost.kind in _MAY_BE_DATETIME


def _readings(operands: Sequence[plan.Expression]) -> plan.Expression:
    parts: list[plan.Expression] = []
    for operand in operands:
        if isinstance(operand, plan.Call) and operand.operation is Operation.ARRAY:
            parts += operand.arguments
        else:
            parts.append(operand)
    return plan.Call(array(ANY), "dynamic readings", tuple([_quoted(part) or part for part in parts]))


def _promoted(operand: plan.Expression) -> plan.Expression:
    return plan.Call(ANY, "dynamic promoted", (operand,)) if _converts(operand) else operand


def _operand(operand: plan.Expression) -> plan.Expression:
    if (quoted := _quoted(operand)) is None:
        return plan.Cast(ANY, operand) if operand.type.kind is Kind.JSON else operand
    return _readings([operand]) if quoted.type == TEXT else quoted


def _require_order(operator: str, operands: Sequence[plan.Expression]) -> None:
    """Refuses the types that a field could only be compared with by their stored form, such as inet."""
    for operand in operands:
        type_ = _own(operand).type.innermost
        if type_.has_key and not type_.is_json and compared_type([TEXT, type_]) is None:
            raise UndefinedFunction(f"operator does not exist: any {operator} {type_}; CAST the field to {type_}")
