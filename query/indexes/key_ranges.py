"""The range of an ordered key that conditions describe, and the order of its rows.

WHERE a = 1 AND b > ? AND c < 9      index on (a, b)       equal (1), next > ?, rest: c < 9
WHERE b > ?                          index on (a, b)       for each value of a: next > ?      (a skip scan)
"""

from __future__ import annotations

import math
from collections.abc import Sequence

from phantomdb.query.catalog.objects import Index, IndexColumn, Table
from phantomdb.query.indexes.access import SKIP_COST, Access, Bound, KeyOrder, Request
from phantomdb.query.indexes.keys import finds_equal, format_at
from phantomdb.query.indexes.selectivity import FEW_ROWS, fraction_between, fraction_of, fraction_of_rest, is_guessed
from phantomdb.query.indexes.terms import Choice, KeyTerm
from phantomdb.query.plans import plan
from phantomdb.query.values import ANY, BIGINT, Kind, Type
from phantomdb.query.values.keys import key_format


def key_type(part: IndexColumn, table: Table, is_multi_key: bool) -> Type:
    """The type of a part's values in an ordered key."""
    type_ = ANY if part.path else part.type_in(table)
    if is_multi_key and type_.element is not None:
        type_ = type_.element
    return ANY if type_.kind is Kind.JSON or (is_multi_key and part.type_in(table).is_json) else type_


def range_access(
    request: Request,
    index: Index | None,
    parts: Sequence[IndexColumn],
    conditions: Sequence[plan.Expression],
    skipped: int | None = None,
) -> Access:
    """The range that a key with these parts gives: that of an ordered index, or with `index` None the primary key.
    `conditions`: those of the request that the index's predicate does not guarantee."""
    table, key_terms, statistics = request.table, request.terms, request.statistics
    access = Access(index, skipped=skipped)
    is_multi_key = index is not None and index.is_multi_key
    used: list[KeyTerm] = []
    fraction = 1.0
    formats = (index or table).key_formats
    for position, part in enumerate(parts):
        if position == skipped:
            access.equal.append(plan.Literal(part.type_in(table), None))
            continue
        about = [term for term in key_terms if term.is_about(part, is_multi_key, table)]
        if not about:
            break
        about = _answered(about, key_type(part, table, is_multi_key), format_at(formats, position))
        if equal := [term for term in about if term.operator == "="]:
            same = equal[0] if len(equal) == 1 else min(equal, key=_vagueness)
            access.equal.append(same.value)
            used.append(same)
            continue
        for term in about:
            bound = Bound(term.value, len(term.operator) == 2)
            if isinstance(term.value, Choice):
                continue
            if term.operator == "not null":
                access.is_not_null = True
            elif term.operator == "null":
                access.is_null = not is_multi_key and about == [term]
                if not access.is_null:
                    continue
            elif term.operator[0] == ">" and access.low is None:
                access.low = bound
            elif term.operator[0] == "<" and access.high is None:
                access.high = bound
            else:
                continue
            used.append(term)
        if access.is_null:
            fraction *= fraction_of(about[0], statistics.column)
        bounds = [term for term in used if term.operator[0] in "<>"]
        if len(bounds) == 2:
            fraction *= fraction_between(bounds[0], bounds[1], statistics.column)
        elif bounds:
            fraction *= fraction_of(bounds[0], statistics.column)
        break
    access.rest, left = _remaining(conditions, key_terms, used)
    whole = len(access.equal) == len(parts) > 0
    has_unique_keys = not table.has_hidden_key if index is None else index.is_unique and not is_multi_key
    access.is_unique = whole and skipped is None and has_unique_keys
    count = 1.0
    for choice in access.choices:
        count *= len(choice.items)
    access.read_rows = count
    if not access.is_unique:  # a read by key must not wait for a sample of its table
        fraction *= math.prod([fraction_of(term, statistics.column) for term in used if term.operator == "="])
        access.read_rows = max(count if access.equal else 1.0, request.rows_in(index) * fraction)
        access.is_guessed = any(is_guessed(term, statistics.column) for term in used)
    if access.is_guessed and request.is_optimistic:
        access.read_rows = min(access.read_rows, FEW_ROWS * count)
    access.estimated_rows = max(
        min(access.read_rows, 1.0), access.read_rows * fraction_of_rest(left, key_terms, statistics.column)
    )
    if is_multi_key:
        access.is_once = whole and not access.choices
        access.may_have_arrays = not access.equal and len(parts) == 1 and bool(parts[0].path)
    elif access.equal:
        access.fixed = tuple(
            [
                part.column
                for position, (part, value) in enumerate(zip(parts, access.equal, strict=False))
                if part.column and not part.path and not isinstance(value, Choice) and position != skipped
            ]
        )
    access.order = _order(table, index, access)
    return access


def skip_access(
    request: Request, plain: Access, parts: Sequence[IndexColumn], conditions: Sequence[plan.Expression]
) -> Access | None:
    """A skip scan over the part at which the range `plain` ends; None: no condition is about the part after it."""
    table, index, position = request.table, plain.index, len(plain.equal)
    if position + 1 >= len(parts) or table.is_flexible or (index is not None and index.is_multi_key):
        return None
    part, following = parts[position : position + 2]
    if part.column is None or part.path or not any(term.is_about(following, False, table) for term in request.terms):
        return None
    if (statistics := request.statistics.column(part.column)) is None:
        return None
    access = range_access(request, index, parts, conditions, position)
    range_count = math.prod([len(choice.items) for choice in access.choices], start=statistics.distinct_count + 1)
    access.search_cost = SKIP_COST * range_count
    return access


def _vagueness(equality: KeyTerm) -> tuple[bool, bool]:
    """Orders the equalities of one part: a single value comes before a list, and an exact term before another."""
    return isinstance(equality.value, Choice), not equality.exact


def _remaining(
    conditions: Sequence[plan.Expression], terms: Sequence[KeyTerm], used: Sequence[KeyTerm]
) -> tuple[list[plan.Expression], list[plan.Expression]]:
    """Returns the conditions that are still tested in a range of the `used` terms, and those of them that are expected
    to drop rows."""
    if not used:
        return list(conditions), list(conditions)
    exact = [id(term.condition) for term in used if term.exact]
    if not (rest := [condition for condition in conditions if id(condition) not in exact]):
        return [], []
    served = [id(term.condition) for term in used]  # inexact terms are tested again, but mostly hold
    fixed = [(term.side, term.path) for term in used if _is_one_value(term)]  # a second value is mostly the same
    served += [id(term.condition) for term in terms if _is_one_value(term) and (term.side, term.path) in fixed]
    return rest, [condition for condition in rest if id(condition) not in served]


def _is_one_value(term: KeyTerm) -> bool:
    return term.operator == "=" and not (term.is_element or isinstance(term.value, Choice))


def _answered(terms: list[KeyTerm], type_: Type, recorded: str) -> list[KeyTerm]:
    """The terms that a part answers rightly. That is all of them, unless its keys have an outdated format, or go by
    code point for patterns."""
    if recorded == key_format(type_):
        return terms
    if not finds_equal(type_, recorded):
        return []
    return [term for term in terms if term.operator == "=" or (type_.is_text and not term.side.type.has_key)]


def _is_in_order(type_: Type, recorded: str) -> bool:
    """Whether keys of the recorded format have the order of the values. A key orders documents and arrays as MongoDB
    does, unless they have a sort key."""
    return recorded == key_format(type_) and (bool(recorded) or type_.kind not in (Kind.JSON, Kind.ARRAY))


def _order(table: Table, index: Index | None, access: Access) -> tuple[KeyOrder, ...]:
    """The order of the rows in a range: by the key's parts that have no equal value, then by the row key. An index
    with several entries for a row has an order only if each row has one entry in the range."""
    if access.choices or access.is_unique or not (access.is_once or access.may_have_arrays):
        return ()
    order: list[KeyOrder] = []
    parts = () if index is None else index.columns
    for position, part in enumerate(parts):
        if access.has_one_value(position):
            continue
        is_bounded = position == len(access.equal) and bool(access.low or access.high or access.is_not_null)
        if part.column is not None and part.path:
            order.append(((part.column, part.path), part.is_descending, None if is_bounded else part.nulls_first))
            continue
        type_ = part.type_in(table)
        if type_.kind in (Kind.JSON, Kind.ANY, Kind.ARRAY):
            return tuple(order)
        if index is not None and not _is_in_order(type_, format_at(index.key_formats, position)):
            return tuple(order)
        if part.column is not None:
            has_nulls = table.column_by_id(part.column).is_nullable and part.column not in table.primary_key
            order.append((part.column, part.is_descending, part.nulls_first if has_nulls and not is_bounded else None))
        elif part.expression is not None and not table.is_flexible:
            order.append((part.expression.bound, part.is_descending, None if is_bounded else part.nulls_first))
        else:
            return tuple(order)
        if type_.kind is Kind.INTERVAL:  # equal intervals are ordered by their fields
            return tuple(order)
    for position, place in enumerate(table.key_places):
        if access.has_one_value(len(parts) + position):
            continue
        if place.path:
            break
        number = place.column
        type_ = table.column_by_id(number).type if number else BIGINT  # that of a hidden key
        if number and not _is_in_order(type_, format_at(table.key_formats, position)):
            break
        if type_.innermost.kind is Kind.JSON:  # keys have the order of documents
            break
        has_nulls = number not in table.primary_key and table.column_by_id(number).is_nullable  # of a shard prefix
        is_bounded = len(parts) + position == len(access.equal) and bool(
            access.low or access.high or access.is_not_null
        )
        order.append((number or plan.ROW_KEY, False, False if has_nulls and not is_bounded else None))
        if type_.kind is Kind.INTERVAL:
            break
    return tuple(order)
