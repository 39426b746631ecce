"""Derives from conditions the terms that index keys can answer.

    price > 5                    KeyTerm(column price, ">", 5)              index (price)
    lower(name) = ?              KeyTerm(lower(name), "=", ?)               index (lower(name))
    name LIKE 'ab%'              KeyTerm(column name, ">=", 'ab'), KeyTerm(column name, "<", 'ac')
    created < now(), a timestamp KeyTerm(column created, "<=", local time)  index (created)
    doc->>'a' = 'x'              KeyTerm(doc, path a, "=", 'x')             index (doc.a)
    age > 5, a field             KeyTerm(fields, path age, ">", 5)          index (age) of a collection
    ? = ANY (tags)               KeyTerm(elements of tags, "=", ?)          multi-key index (tags), also of a collection

An indexed expression refers to stored columns by id. `stored_expression` writes the table's side of a condition the
same way, so the two can be compared.

A term that is not `exact` finds all rows that meet its condition and perhaps others, so the condition is tested again.
"""

from __future__ import annotations

import json
import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from decimal import Decimal
from typing import Any, NoReturn

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.core._ext.codec import KeyCodec, decode, unchanged
from phantomdb.core.errors import PhantomError
from phantomdb.query._ext.values import Constant, EvaluationContext
from phantomdb.query.catalog.objects import IndexColumn, Table
from phantomdb.query.functions.properties import RANGE_COMPARISONS, Operation
from phantomdb.query.functions.registry import resolve
from phantomdb.query.plans import plan
from phantomdb.query.plans.collations import BY_CODE_POINT, under
from phantomdb.query.plans.conditions import branches, conjunction, conjuncts
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.plans.facts import NULL, SUBQUERY, VOLATILE, facts, is_computed_once
from phantomdb.query.plans.rewrite import substitute
from phantomdb.query.support.pattern import pattern
from phantomdb.query.types import Context
from phantomdb.query.values import (
    ANY,
    BIGINT,
    BYTES,
    DATE,
    DOUBLE,
    INT,
    INTERVAL,
    JSON,
    JSON_NULL,
    TEXT,
    TIME,
    TIMESTAMP,
    TIMESTAMPTZ,
    UUID_TYPE,
    Kind,
    Type,
    Value,
    array,
)

MOST_ELEMENTS = 100  # of a constant array that planning looks at one by one
_OBJECT_ID = pattern(r"[0-9a-f]{24}")
_OF_A_SCALAR = pattern(r"-?\d+([:-]\d\d[:-]| (year|mon|day))|[\da-f]{8}-|\\x|-?[iI]nfinity$|NaN$")
# No alternative may follow the start. A quantifier, also after a comment in parentheses, may drop its last letter.
_ANCHORED = pattern(r"(?![^|]*\|)\^([\w /@:,=-]+)(?![*?{(])")
_LOCAL_TIMES = ((Kind.TIMESTAMP, TIMESTAMPTZ), (Kind.DATE, TIMESTAMPTZ), (Kind.DATE, TIMESTAMP))  # (from, to)
_UNORDERED = (Kind.JSON, Kind.ARRAY, Kind.ANY)
_WITHOUT_PLAIN_TERMS = frozenset({*_UNORDERED, Kind.INTERVAL})
_NULL_NEGATORS = {Operation.IS_NULL: "is not null", Operation.IS_NOT_NULL: "is null"}


class Choice(plan.Expression, frozen=True):
    """One of several values: those of `items`, or with `is_array` the elements of its only item. With `is_document`
    each is a JSON value, which an index may hold in several forms (`document_values`)."""

    items: tuple[plan.Expression, ...]
    is_array: bool = False
    is_document: bool = False


class KeyTerm(Struct, frozen=True):
    """A comparison that an index key can answer: `side`, an expression of the table in stored form, compared with
    `value`, which does not depend on the row. `path` leads into `side` if that is a JSON column. `is_element`: the term
    is about any element of the array `side`."""

    condition: plan.Expression
    side: plan.Expression
    operator: str
    value: plan.Expression
    path: tuple[str | int, ...] = ()
    is_element: bool = False
    may_be_array: bool = False  # the value at the path; a multi-key index has its elements
    exact: bool = True

    def is_about(self, part: IndexColumn, is_multi_key: bool, table: Table) -> bool:
        """Whether an index that has this part can answer the term."""
        if part.operator_class and is_for_patterns(part, table) and (text := _by_code_point(self.side)) is not None:
            return replace(self, side=text).is_about(part, is_multi_key, table)
        if part.path:
            return (
                self.path == part.path
                and isinstance(self.side, plan.Column)
                and self.side.id == part.column
                and (not self.may_be_array if is_multi_key else not self.is_element)
            )
        if self.path or self.is_element:
            return (
                self.is_element
                and is_multi_key
                and not self.path
                and part.column is not None
                and (isinstance(self.side, plan.Column) and self.side.id == part.column)
            )
        if part.expression is not None:
            bound = part.expression.bound
            return not is_multi_key and self.side == bound and keeps_order(bound.type, self.side.type)
        if not isinstance(self.side, plan.Column) or self.side.id != part.column:
            return False
        type_ = table.column_by_id(part.column).type
        return not is_multi_key or not (type_.kind in _UNORDERED or type_.is_json)


Sources = Mapping[int, plan.Source]


def terms(conditions: Iterable[plan.Expression], sources: Sources) -> list[KeyTerm]:
    """The terms of all conditions. `sources` tells what each column of the scan reads."""
    collected: list[KeyTerm] = []
    for condition in conditions:
        if isinstance(condition, plan.Call):
            operation, arguments = condition.operation, condition.arguments
            if (test := _meant_test(condition)) is not None:
                collected += [
                    replace(term, condition=condition, exact=False) for term in terms(conjuncts(test), sources)
                ]
            if operation in RANGE_COMPARISONS:
                left, right = arguments
                if is_fixed(right, sources):  # if both are, neither reads the scan
                    collected += _comparison(condition, left, condition.name, right, sources)
                elif is_fixed(left, sources):
                    collected += _comparison(condition, right, condition.overload.commutator, left, sources)
            elif operation in _TERMS:
                collected += _TERMS[operation](condition, *arguments, sources=sources)
        elif isinstance(condition, plan.Column) and condition.type.kind is Kind.BOOL and _is_read(condition, sources):
            collected.append(_column_term(condition, condition, "=", plan.TRUE, sources))
    return collected


def _meant_test(condition: plan.Call) -> plan.Expression | None:
    """The plainer form of a condition that a query builder has wrapped, as `(a = 1) = true` or `NOT (a < 1 OR b)`."""
    test = condition.arguments[0] if condition.arguments else None
    if not isinstance(test, plan.Call) or test.type.kind is not Kind.BOOL:
        return None
    match condition.operation, condition.arguments[1:], test.operation:
        case (Operation.IS_TRUE, _, _) | (Operation.EQUAL, (plan.TRUE,), _):
            return test
        case (Operation.IS_FALSE, _, _) | (Operation.EQUAL, (plan.FALSE,), _):
            return plan.Call(test.type, "not", (test,))
        case Operation.NOT, _, Operation.NOT:
            return test.arguments[0]
        case Operation.NOT, _, Operation.OR:
            return conjunction([plan.Call(test.type, "not", (branch,)) for branch in branches(test)])
    return None


def _negated(condition: plan.Expression, column: plan.Expression, *, sources: Sources) -> Iterator[KeyTerm]:
    if isinstance(column, plan.Column) and _is_read(column, sources):
        yield _column_term(condition, column, "=", plan.FALSE, sources)


def _opposite(condition: plan.Expression, test: plan.Expression, *, sources: Sources) -> Iterator[KeyTerm]:
    """The terms of NOT, as Django's exclude() writes it. The condition stays as it is, for partial indexes."""
    if not isinstance(test, plan.Call):
        yield from _negated(condition, test, sources=sources)
    elif (name := _NULL_NEGATORS.get(test.operation, test.overload.negator)) and all(
        argument.type.is_primitive and argument.type.kind not in _UNORDERED for argument in test.arguments
    ):
        for term in terms([plan.Call(test.type, name, test.arguments)], sources):
            if not term.path:  # an index holds a field's values of all types
                yield replace(term, condition=condition)


def _affirmed(condition: plan.Expression, column: plan.Expression, *, sources: Sources) -> Iterator[KeyTerm]:
    if isinstance(column, plan.Column) and _is_read(column, sources):
        yield _column_term(condition, column, "=", plan.TRUE, sources)


def _other_truth(
    condition: plan.Expression, column: plan.Expression, value: plan.Expression, *, sources: Sources
) -> Iterator[KeyTerm]:
    """Yields the term for `flag <> false`, or `flag <> true`."""
    if column.type.kind is Kind.BOOL and value in (plan.TRUE, plan.FALSE):
        yield from (_negated if value == plan.TRUE else _affirmed)(condition, column, sources=sources)


def _not_null(condition: plan.Expression, column: plan.Expression, *, sources: Sources) -> Iterator[KeyTerm]:
    if isinstance(column, plan.Column) and _is_read(column, sources):
        yield _column_term(condition, column, "not null", plan.TRUE, sources)


def _null(condition: plan.Expression, column: plan.Expression, *, sources: Sources) -> Iterator[KeyTerm]:
    if isinstance(column, plan.Column) and isinstance(sources.get(column.id), int) and _is_read(column, sources):
        yield _column_term(condition, column, "null", plan.TRUE, sources)


def _like(
    condition: plan.Expression,
    side: plan.Expression,
    pattern: plan.Expression,
    *escape: plan.Expression,
    sources: Sources,
) -> Iterator[KeyTerm]:
    """The range of texts that begin like the pattern."""
    escapes = [item.value for item in escape if isinstance(item, plan.Literal) and isinstance(item.value, str)]
    if len(escapes) < len(escape) or any(len(letter) > 1 or letter in ("%", "_") for letter in escapes):
        return
    if side.type.collation is not None and side.type.collation.is_default:
        side = under(column_of(side) or side, BY_CODE_POINT)
    if not is_fixed(pattern, sources) or side.type.has_key or side.type.is_padded:
        return
    for operator, name in ((">=", "like start"), ("<", "like end")):
        bound: plan.Expression = plan.Call(TEXT, name, (pattern, *escape))
        if isinstance(pattern, plan.Literal) and pattern.value is not None:
            if (limit := resolve(name, [TEXT]).overload.python(pattern.value, *escapes)) is ...:
                continue
            bound = plan.Literal(TEXT, limit)
        for term in _comparison(condition, side, operator, bound, sources):
            yield replace(term, exact=False)


def _starts_with(
    condition: plan.Expression, side: plan.Expression, start: plan.Expression, *, sources: Sources
) -> Iterator[KeyTerm]:
    like = plan.Call(TEXT, "like prefix", (start,))
    if isinstance(start, plan.Literal) and start.value is not None:
        return _like(condition, side, plan.Literal(TEXT, like.overload.python(start.value)), sources=sources)
    return _like(condition, side, like, sources=sources)


def _matches(
    condition: plan.Expression, side: plan.Expression, expression: plan.Expression, *, sources: Sources
) -> Iterator[KeyTerm]:
    """The range of texts for a constant regular expression like '^abc'."""
    if isinstance(expression, plan.Literal) and (match := _ANCHORED.match(str(expression.value))):
        yield from _starts_with(condition, side, plan.Literal(TEXT, match[1]), sources=sources)


def _in(
    condition: plan.Expression, side: plan.Expression, *items: plan.Expression, sources: Sources
) -> Iterator[KeyTerm]:
    kind = side.type.kind
    for item in items:
        if item.type.kind is not kind or not is_fixed(item, sources):
            return
    yield from _comparison(condition, side, "=", Choice(side.type, items), sources)


def _is_read(column: plan.Column, sources: Sources) -> bool:
    """Whether the column is a stored column or a field, and not the row key."""
    source = sources.get(column.id, 0)
    return isinstance(source, plan.FieldSource) or source > 0


def _column_term(
    condition: plan.Expression, column: plan.Column, operator: str, value: plan.Expression, sources: Sources
) -> KeyTerm:
    """The term of a column that is compared without conversion. An index holds a field's values of all types, so the
    term of a field is not exact."""
    source = sources[column.id]
    if isinstance(source, plan.FieldSource):
        return KeyTerm(condition, plan.Column(ANY, source.stored), operator, value, source.path, exact=False)
    return KeyTerm(condition, stored_expression(column, sources), operator, value)


def _field(side: plan.Expression, sources: Sources) -> plan.Column | None:
    """The field that `side` is, or converts to another type of number without rounding: an index has all types of
    numbers in one order."""
    inner = side.argument if isinstance(side, plan.Cast) else side
    if not (isinstance(inner, plan.Column) and isinstance(sources.get(inner.id), plan.FieldSource)):
        return None
    own, target = inner.type, side.type
    is_whole = own.kind is Kind.INT and target.is_primitive and target.kind in (Kind.INT, Kind.DECIMAL)
    return inner if is_whole or own == target or (own.is_number and _keeps_values(own, target)) else None


def _rounded_range(
    condition: plan.Expression, field: plan.Expression, operator: str, value: plan.Expression, sources: Sources
) -> Iterator[KeyTerm]:
    """The terms of a field of exact numbers that is compared as a double, as in `count > ?` with a float. The bounds
    are the neighbouring doubles, since all numbers that round to the value lie between those."""
    if not isinstance(field, plan.Column) or not isinstance(sources[field.id], plan.FieldSource):
        return
    for bound_operator, towards in ((">=", -math.inf), ("<=", math.inf)):
        if operator[0] in ("=", bound_operator[0]) and not isinstance(value, Choice):
            bound = plan.Call(DOUBLE, "next double", (value, plan.Literal(DOUBLE, towards)))
            yield _column_term(condition, field, bound_operator, bound, sources)


def _comparison(
    condition: plan.Expression, side: plan.Expression, operator: str, value: plan.Expression, sources: Sources
) -> Iterator[KeyTerm]:
    type_ = side.type
    if isinstance(side, plan.Call) and side.operation is Operation.PROMOTE:
        if operator == "=" and isinstance(value, plan.Call) and value.operation is Operation.PROMOTE:
            readings = plan.Call(array(ANY), "dynamic readings", value.arguments)
            yield from _among_readings(condition, side.arguments[0], readings, sources)
        return
    if value.type is not type_ and value.type.kind is type_.kind and not have_same_keys(type_, value.type):
        return
    source = sources.get(side.id) if side.__class__ is plan.Column else None
    if isinstance(source, int) and source != plan.ROW_KEY and type_.kind not in _WITHOUT_PLAIN_TERMS:
        yield KeyTerm(condition, plan.Column(type_, source), operator, value)
        return
    if sources.keys().isdisjoint(facts(side).columns) or not is_stored(side, sources):
        return
    field = _field(side, sources)
    if field is not None and field.type.kind not in _WITHOUT_PLAIN_TERMS and not field.type.has_key:
        yield _column_term(condition, field, operator, value, sources)
        return
    if side.type.kind is Kind.INTERVAL:
        yield from _span(condition, side, operator, value, sources)
        return
    if isinstance(side, plan.Cast) and (side.argument.type.kind, side.type) in _LOCAL_TIMES:
        yield from _local_range(condition, side.argument, operator, value, sources)
    if isinstance(side, plan.Cast) and side.type == DOUBLE and side.argument.type.kind in (Kind.INT, Kind.DECIMAL):
        yield from _rounded_range(condition, side.argument, operator, value, sources)
    column = column_of(side)
    if column is not None and not have_same_keys(column.type, side.type):  # such as under another collation
        column = None
    if column is not None and field is None and column.type.kind is not Kind.ANY:
        if keeps_order(column.type, side.type):
            yield KeyTerm(condition, stored_expression(column, sources), operator, value)
        return
    if side.type.kind not in _UNORDERED:
        yield KeyTerm(condition, stored_expression(side, sources), operator, value)
    if operator == "=" and (field_path := json_path(side, sources)) is not None:
        document, path = field_path
        items = value.items if isinstance(value, Choice) else (value,)
        if isinstance(value, Choice) and value.is_array:
            return
        values = [_sample_value(item) for item in items]
        if side.type.kind is Kind.TEXT:
            may_be_array = any(not isinstance(item, str) or item.lstrip()[:1] == "[" for item in values)
        elif any(item is None or item is JSON_NULL for item in values):  # an index cannot find null
            return
        else:
            may_be_array = any(isinstance(item, list) for item in values)
        yield KeyTerm(
            condition,
            document,
            "=",
            Choice(side.type, items, is_document=True),
            path,
            may_be_array=may_be_array,
            exact=False,
        )


def _span(
    condition: plan.Expression, side: plan.Expression, operator: str, value: plan.Expression, sources: Sources
) -> Iterator[KeyTerm]:
    """The terms of an interval. Equal intervals, such as 24 hours and 1 day, have different keys side by side, so
    equality needs a range."""
    column = column_of(side)
    if column is None or isinstance(value, Choice) or isinstance(sources[column.id], plan.FieldSource):
        return
    stored, is_exact = stored_expression(column, sources), operator != "="
    for bound, name in (
        ((">=", "interval start"), ("<=", "interval end"))
        if operator == "="
        else ((operator, "interval start" if operator in ("<", ">=") else "interval end"),)
    ):
        yield KeyTerm(condition, stored, bound, plan.Call(INTERVAL, name, (value,)), exact=is_exact)


def _local_range(
    condition: plan.Expression, column: plan.Expression, operator: str, value: plan.Expression, sources: Sources
) -> Iterator[KeyTerm]:
    """The terms of a date or timestamp that is compared as a more exact type, as in `created < now()`. The bounds are
    converted instead of the column, and leave room for changes of the zone's offset."""
    if not isinstance(column, plan.Column) or isinstance(value, Choice) or not isinstance(sources[column.id], int):
        return
    for bound_operator, name in ((">=", "local time start"), ("<=", "local time end")):
        if operator[0] in ("=", bound_operator[0]):
            bound = plan.Call(TIMESTAMP, name, (value,)) if value.type.kind is Kind.TIMESTAMPTZ else value
            if column.type.kind is Kind.DATE:
                bound = plan.Cast(DATE, bound)
            yield KeyTerm(condition, stored_expression(column, sources), bound_operator, bound, exact=False)


def _sample_value(item: plan.Expression) -> object:
    """The value of a literal, or True in place of a parameter that cannot be a document; None: it may be anything."""
    while isinstance(item, plan.Cast) and item.type.kind is Kind.ANY:
        item = item.argument
    if isinstance(item, plan.Literal):
        return item.value
    return None if item.type.kind in _UNORDERED or item.type.kind is Kind.NULL else True


def _among_readings(
    condition: plan.Expression, side: plan.Expression, readings: plan.Call, sources: Sources
) -> Iterator[KeyTerm]:
    """The term of a field that equals one of the values which quoted texts and dates may stand for."""
    if not is_fixed(readings, sources) or (field_path := json_path(side, sources)) is None:
        return
    values = [item.type.element == TEXT or _sample_value(item) for item in readings.arguments]
    if any(item is None or item is JSON_NULL for item in values):  # an index cannot find null
        return
    may_be_array = any(isinstance(item, list) or str(item).lstrip()[:1] == "[" for item in values)
    choice = Choice(ANY, (readings,), is_array=True, is_document=True)
    yield KeyTerm(condition, field_path[0], "=", choice, field_path[1], may_be_array=may_be_array, exact=False)


def _any(
    condition: plan.Expression, side: plan.Expression, items: plan.Expression, *, sources: Sources
) -> Iterator[KeyTerm]:
    """x = ANY (array), where either the array or x is fixed and the other is the table's."""
    if isinstance(items, plan.Call) and items.operation is Operation.READINGS:
        yield from _among_readings(condition, side, items, sources)
    elif is_fixed(items, sources) and items.type.element is not None and items.type.element.kind is side.type.kind:
        yield from _comparison(condition, side, "=", Choice(side.type, (items,), is_array=True), sources)
    elif (
        isinstance(items, plan.Column)
        and is_fixed(side, sources)
        and is_stored(items, sources)
        and (items.type.element is not None and keeps_order(items.type.element, side.type))
    ):
        yield KeyTerm(condition, stored_expression(items, sources), "=", side, is_element=True, exact=False)


def _contains(
    condition: plan.Expression, side: plan.Expression, items: plan.Expression, *, sources: Sources
) -> Iterator[KeyTerm]:
    """array @> array, array && array and jsonb @> jsonb: a term for one element, or for any of them."""
    if (
        not isinstance(condition, plan.Call)
        or sources.keys().isdisjoint(facts(side).columns)
        or not (is_fixed(items, sources))
    ):
        return
    if side.type.kind is Kind.JSON:
        if (
            condition.operation is Operation.CONTAINS
            and isinstance(items, plan.Literal)
            and items.value is not None
            and ((field_path := json_path(side, sources, may_be_column=True)) is not None)
        ):
            column, path = field_path
            for more, value, is_element in _members(items.value, path):
                choice = Choice(JSON, (plan.Literal(JSON, value),), is_document=True)
                yield KeyTerm(condition, column, "=", choice, more, is_element, exact=False)
        return
    if (
        not isinstance(side, plan.Column)
        or side.type.element is None
        or items.type.element is None
        or not (keeps_order(side.type.element, items.type.element))
    ):
        return
    stored = stored_expression(side, sources)
    if condition.operation is Operation.OVERLAPS:
        choice = Choice(side.type.element, (items,), is_array=True)
        yield KeyTerm(condition, stored, "=", choice, is_element=True, exact=False)
        return
    if isinstance(items, plan.Call) and items.operation is Operation.ARRAY and items.arguments:
        yield KeyTerm(condition, stored, "=", items.arguments[0], is_element=True, exact=False)
    elif isinstance(items, plan.Literal) and isinstance(items.value, list) and items.value:
        first: Any = items.value[0]
        yield KeyTerm(condition, stored, "=", plan.Literal(side.type.element, first), is_element=True, exact=False)


def _has_elements(
    condition: plan.Expression, side: plan.Expression, items: plan.Expression, *, sources: Sources
) -> Iterator[KeyTerm]:
    """A list in a document: a term for one element, or for any element of a list without null, which an index does not
    hold."""
    if (
        not isinstance(side, plan.Column)
        or not isinstance(source := sources.get(side.id), plan.FieldSource)
        or not (is_fixed(items, sources))
        or items.type.element is None
    ):
        return
    value: plan.Expression
    if isinstance(items, plan.Call) and items.operation is Operation.ARRAY and len(items.arguments) == 1:
        value = items.arguments[0]
    elif isinstance(items, plan.Literal) and isinstance(items.value, list) and items.value and None not in items.value:
        first: Any = items.value[0]
        value = plan.Literal(items.type.element, first)
        if isinstance(condition, plan.Call) and condition.operation is Operation.HAS_ANY_ELEMENT:
            value = Choice(items.type.element, (items,), is_array=True)
    else:
        return
    yield KeyTerm(condition, plan.Column(ANY, source.stored), "=", value, source.path, is_element=True, exact=False)


def _members(value: object, path: tuple[str | int, ...]) -> Iterator[tuple[tuple[str | int, ...], Any, bool]]:
    """(path, value, is it an element of an array there) for scalars that every document containing `value` has."""
    if isinstance(value, dict):
        for name, inner in value.items():
            yield from _members(inner, (*path, name))
    elif path:
        is_element = isinstance(value, list)
        for inner in value[:1] if isinstance(value, list) else [value]:
            if inner is not None and inner is not JSON_NULL and not isinstance(inner, (dict, list)):
                yield path, inner, is_element


_TERMS: dict[Operation, Callable[..., Iterator[KeyTerm]]] = {
    Operation.NOT: _opposite,
    Operation.IS_FALSE: _negated,
    Operation.IS_TRUE: _affirmed,
    Operation.NOT_EQUAL: _other_truth,
    Operation.IS_NOT_NULL: _not_null,
    Operation.IS_NULL: _null,
    Operation.LIKE: _like,
    Operation.STARTS_WITH: _starts_with,
    Operation.MATCH: _matches,
    Operation.IN: _in,
    Operation.EQUAL_ANY: _any,
    Operation.CONTAINS: _contains,
    Operation.OVERLAPS: _contains,
    Operation.HAS_ALL_ELEMENTS: _has_elements,
    Operation.HAS_ANY_ELEMENT: _has_elements,
}


# -------------------------------------------------------------------- parts of conditions


def stored_expression(expression: plan.Expression, sources: Sources) -> plan.Expression:
    """`expression` with the ids of stored columns instead of the scan's column numbers."""
    if isinstance(expression, plan.Column) and isinstance(source := sources.get(expression.id), int):
        return plan.Column(expression.type, source)

    def stored(part: plan.Part, _: bool) -> plan.Expression | None:
        if not isinstance(part, plan.Column) or part.id not in sources:
            return None
        source = sources[part.id]
        if not isinstance(source, plan.FieldSource):
            return plan.Column(part.type, source)
        field = plan.Field(ANY, plan.Column(JSON, source.stored), source.path)
        return field if part.type == ANY else plan.Cast(part.type, field, True)

    return substitute(expression, stored)


def is_fixed(expression: plan.Expression, sources: Sources) -> bool:
    """Whether the expression has the same value for all rows of the scan."""
    if expression.__class__ is plan.Literal:
        return True
    expression_facts = facts(expression)
    if expression_facts.traits & VOLATILE:
        if isinstance(expression, plan.Cast):
            return is_fixed(expression.argument, sources)
        return is_computed_once(expression) and not expression.left
    return sources.keys().isdisjoint(expression_facts.columns)


def is_stored(side: plan.Expression, sources: Sources) -> bool:
    """Whether the expression reads stored columns only, and contains no subquery."""
    side_facts = facts(side)
    return not side_facts.traits & (SUBQUERY | VOLATILE) and all(
        sources.get(number) not in (None, plan.ROW_KEY) for number in side_facts.columns
    )


def elements_of(array: plan.Expression) -> Sequence[plan.Expression]:
    """The elements of an array of one dimension, if the plan tells them and they are not many; else none."""
    element = array.type.element
    if element is None or element.element is not None:
        return ()
    if isinstance(array, plan.Call) and array.operation is Operation.ARRAY:
        return array.arguments
    if facts(array).columns or facts(array).traits & ~NULL:
        return ()
    compiled = compile_expression(array, {}, EvaluationContext())
    if not (isinstance(compiled, Constant) and isinstance(values := compiled.constant, list)):
        return ()
    return [plan.Literal(element, value) for value in values] if len(values) <= MOST_ELEMENTS else ()


def is_for_patterns(part: IndexColumn, table: Table) -> bool:
    """Whether text_pattern_ops puts a part's keys in the order of code points, in place of the database's locale."""
    if part.operator_class not in ("text_pattern_ops", "varchar_pattern_ops"):
        return False
    type_ = part.type_in(table)
    return type_.collation is not None and type_.collation.is_default and type_.is_canonical


def _by_code_point(side: plan.Expression) -> plan.Expression | None:
    """The text that `side` puts under COLLATE "C", without another change."""
    if isinstance(side, plan.Cast) and side.type.collation == BY_CODE_POINT:
        inner = side.argument
        return inner if inner.type.is_text and _has_room(side.type, inner.type) else None
    return None


def column_of(side: plan.Expression) -> plan.Column | None:
    """The column that `side` is, or converts to a wider type of the same kind."""
    inner = side.argument if isinstance(side, plan.Cast) else side
    if isinstance(inner, plan.Column) and (inner is side or _keeps_values(inner.type, side.type)):
        return inner
    return None


def _keeps_values(source: Type, target: Type) -> bool:
    """Whether a cast leaves every value what it is. That the types are stored alike does not tell: a cast from inet to
    cidr drops the host, and one from text to macaddr changes the spelling."""
    if source == target:
        return True
    if source.kind is not target.kind or source.is_padded != target.is_padded:
        return False
    if source.element is not None and target.element is not None:
        return _keeps_values(source.element, target.element)
    if source.is_primitive and target.is_primitive:
        return not target.has_modifiers if target.kind is Kind.INTERVAL else _has_room(target, source)
    if target.has_modifiers or (cast := target.data_type.find_cast(source)) is None:
        return False
    is_subtype = cast.context is Context.IMPLICIT and source.has_key and have_same_keys(source, target)  # cidr, inet
    return is_subtype or (cast.explicitly or cast.convert) is unchanged


_WIDE = {TEXT: ("text",), INT: ("int2", "int4"), BIGINT: ("int2", "int4", "int8")}  # and the families within each


def widened(side: plan.Expression) -> plan.Expression:
    """What `side` converts to a wider type that has the same values, such as varchar(9)[] to text[]; else `side`."""
    if not isinstance(side, plan.Cast):
        return side
    wide, narrow = side.type, side.argument.type
    if wide.element is not None and narrow.element is not None:
        wide, narrow = wide.element, narrow.element
    is_plain = wide in _WIDE and narrow.family in _WIDE[wide] and narrow.collation is None
    return side.argument if is_plain and _has_room(wide, narrow) else side


def _has_room(wide: Type, narrow: Type) -> bool:
    """Whether every value of `narrow` stays the same as a `wide`, a type of the same kind."""
    if wide.length is not None and (narrow.length is None or narrow.length > wide.length):
        return False
    if wide.precision is not None:
        if narrow.precision is None:
            return False
        scale, narrow_scale = wide.scale or 0, narrow.scale or 0
        return scale >= narrow_scale and wide.precision - scale >= narrow.precision - narrow_scale
    return wide.bits >= narrow.bits


def keeps_order(column: Type, compared: Type) -> bool:
    """Whether the column's keys have the order of the type in which it is compared. Integers of all widths have the
    same keys. Equal intervals have several keys, see _span()."""
    if column.kind is Kind.INTERVAL or column.kind is not compared.kind or column.is_padded != compared.is_padded:
        return False
    return column.kind not in _UNORDERED and (column is compared or have_same_keys(column, compared))


def have_same_keys(one: Type, other: Type) -> bool:
    """Whether two types of one kind have the same sort keys, or both have none."""
    if not (one.has_key and other.has_key):
        return one.has_key == other.has_key
    has_same_function = type(one.data_type).key is type(other.data_type).key  # such as inet and cidr
    return has_same_function and all(
        getattr(one, name) == getattr(other, name) for name in ("enumeration", "composite", "collation", "element")
    )


# -------------------------------------------------------------------- documents


def json_path(
    side: plan.Expression, sources: Sources, *, may_be_column: bool = False
) -> tuple[plan.Column, tuple[str | int, ...]] | None:
    """(stored column, path) of column -> 'a' -> 'b', whose last step may be ->>."""
    path: list[str | int] = []
    is_last, is_text = True, side.type == TEXT
    while isinstance(side, plan.Call) and (
        side.operation is Operation.FIELD or (side.operation is Operation.FIELD_AS_TEXT and is_last)
    ):
        side, step = side.arguments
        if not isinstance(step, plan.Literal) or not isinstance(step.value, str):
            return None
        path.insert(0, step.value)
        is_last = False
    if not isinstance(side, plan.Column) or side.id not in sources:
        return None
    source = sources[side.id]
    if isinstance(source, plan.FieldSource):
        return plan.Column(ANY, source.stored), (*source.path, *path)
    is_document = side.type.kind is Kind.JSON and (path or may_be_column)
    if side.type.kind is Kind.ANY or is_document or (side.type.is_json and is_text):
        return plan.Column(side.type, source), tuple(path)
    return None


def document_values(value: Any, is_text: bool) -> list[Any]:
    """The values under which an index over a path finds `value`; with `is_text`, those for which ->> gives it."""
    values = [value, *value[:1]] if isinstance(value, list) else [value]  # a multi-key index has only the elements
    if is_text:
        try:
            values.append(json.loads(value, parse_float=Decimal, parse_constant=_refused))
        except (ValueError, RecursionError):
            pass
        values += [scalar for item in values if isinstance(item, str) for scalar in _scalars_written_as(item)]
    return [item for item in values if item is not None and item is not JSON_NULL and _has_key(item)]


def _scalars_written_as(text: str) -> Iterator[object]:
    """The values of a program's document that JSON lacks, and may write as this string."""
    if _OBJECT_ID.fullmatch(text):
        with suppress(TypeError):  # without PyMongo no document has an object id
            yield decode(bytes((Kind.OBJECT_ID,)) + bytes.fromhex(text))
    if not _OF_A_SCALAR.match(text):
        return
    from phantomdb.query.values.casts import caster

    for type_ in (DATE, TIMESTAMP, TIMESTAMPTZ, TIME, INTERVAL, UUID_TYPE, BYTES, DOUBLE):
        with suppress(PhantomError):
            yield caster(TEXT, type_)(text)


def _refused(name: str) -> NoReturn:
    raise ValueError(name)


_DOCUMENT_KEYS = KeyCodec([(int(Kind.ANY), False, False)])


def _has_key(value: Value) -> bool:
    """Whether an index can hold the value."""
    try:
        _DOCUMENT_KEYS.encode((value,))
    except (PhantomError, ValueError, OverflowError, TypeError):
        return False
    return True
