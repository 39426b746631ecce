"""Keeps a read by index from missing the documents whose field has another type than the one it is read in.

    WHERE n = '7'        n is read as a number, but the text "7" equals '7', too, and its key is elsewhere

A scan meets such a document and raises FieldMismatch, so that the statement is bound again for values of any type. A
read by index first probes the places where the keys of those documents would be, to the same effect.
"""

from __future__ import annotations

import math
import sys
from collections.abc import Callable, Iterator, Sequence
from datetime import UTC, date, datetime
from functools import partial
from typing import TYPE_CHECKING
from uuid import UUID

from phantomdb.query._ext.rows import INNER, AppendRows, EachValue, FilterRows, LimitRows, NestedLoop, Operator
from phantomdb.query._ext.values import ColumnValue, Constant, FieldMismatch, FunctionValue, RowExpression
from phantomdb.query.indexes.terms import Choice
from phantomdb.query.plans import plan
from phantomdb.query.values import BIGINT, Kind
from phantomdb.query.values.field_values import MAX_FLOAT_INT

if TYPE_CHECKING:
    from phantomdb.query.executors.rows.parts import Assembly
    from phantomdb.query.indexes.access import Access
    from phantomdb.query.indexes.keys import OrderedKeys
    from phantomdb.query.tables.layout import TableLayout

# (position in the key, low bound, high bound, whether they are inclusive) -> the row that is nearest to the bound
Nearest = Callable[[int, RowExpression | None, RowExpression | None, bool], Operator]
_TIMES = {
    Kind.DATE: (date.min, date.max),
    Kind.TIMESTAMP: (datetime.min, datetime.max),
    Kind.TIMESTAMPTZ: (datetime.min.replace(tzinfo=UTC), datetime.max.replace(tzinfo=UTC)),
}
_ENDS: dict[Kind, tuple[object, object]] = {  # between which all keys are of this kind
    **_TIMES,
    **dict.fromkeys((Kind.INT, Kind.FLOAT, Kind.DECIMAL), (-math.inf, math.inf)),
    Kind.TEXT: ("", chr(sys.maxunicode)),
    Kind.UUID: (UUID(int=0), UUID(int=2**128 - 1)),
    Kind.BOOL: (False, True),
}


def probes(
    assembly: Assembly, access: Access, keys: OrderedKeys, document: Nearest, key: Nearest, layout: TableLayout
) -> list[Operator]:
    """The operators that precede the read; they give no rows. `document` decodes the fields of its row, and `key` does
    not. A text that can only be a text has no other readings, so a read by such a shard key still needs one group."""
    is_sharded = bool(layout.table.spread_by)
    bound, found = access.low or access.high, list[Operator]()
    for position, value in enumerate(access.equal if bound is None else [*access.equal, bound.expression]):
        if position >= len(keys.types) or position == access.skipped or keys.types[position].kind is not Kind.ANY:
            continue
        kind, is_equal, own = value.type.kind, position < len(access.equal), list[Operator]()
        if kind in _TIMES:
            own += [
                document(position, Constant(first), Constant(last), True)
                for other, (first, last) in _TIMES.items()
                if other is not kind
            ]
        if texts := list(_quoted(value)):
            slot = assembly.new_slot()
            readings = FunctionValue(partial(_other_readings, kind), assembly.expressions(texts), False)
            low = ColumnValue(slot) if is_equal or access.low else None
            high = ColumnValue(slot) if is_equal or not access.low else None
            own.append(_for_each(EachValue([readings], slot, repr, True), document(position, low, high, True)))
            if kind in _ENDS and not is_sharded:  # to parse a text in all types costs far more than two seeks
                least, greatest = map(Constant, _ENDS[kind])
                others = _all([key(position, None, least, False), key(position, greatest, None, False)])
                own = [_for_each(LimitRows(others, Constant(1), None, lambda count, _: count), _all(own))]
        if kind is Kind.FLOAT:
            high_end = [access.high.expression] if access.low and access.high and not is_equal else []
            if numbers := [number for one in (value, *high_end) for number in _maybe_large(one)]:
                path = tuple(
                    map(str, (access.index.columns if access.index else layout.table.key_parts)[position].path)
                )
                test = FunctionValue(partial(_require_small, path), assembly.expressions(numbers), False)
                own.append(EachValue([test], assembly.new_slot(), repr, True))
        found += own
    return [FilterRows(probe, [Constant(False)]) for probe in found]


def _all(operators: Sequence[Operator]) -> Operator:
    return AppendRows(operators, [()] * len(operators), ())


def _for_each(outer: Operator, inner: Operator) -> Operator:
    return NestedLoop(outer, inner, INNER, (), ())


def _other_readings(kind: Kind, *texts: object) -> list[object]:
    from phantomdb.query.functions.documents.comparisons import other_readings  # a field of one type never needs it

    return other_readings(kind, *texts)


def _maybe_large(value: plan.Expression) -> Iterator[plan.Expression]:
    """The floats, or arrays of them, that may be rounded integers."""
    if isinstance(value, Choice):
        for item in value.items:
            yield from _maybe_large(item)
    elif isinstance(value, plan.Cast):
        # A parameter is an integer while its values are small, and keeps its plan afterwards.
        source = value.argument.type.innermost
        if source == BIGINT or (source.kind is Kind.INT and isinstance(value.argument, plan.Parameter)):
            yield value
    elif isinstance(value, plan.Literal) and _is_large(value.value):
        yield value


def _is_large(value: object) -> bool:
    if isinstance(value, list | tuple):
        return any(map(_is_large, value))
    return isinstance(value, float) and MAX_FLOAT_INT <= abs(value) <= 2**63


def _require_small(path: tuple[str, ...], *numbers: object) -> list[object]:
    """Raises FieldMismatch for a float that stands for several integers, whose keys are not its own."""
    if _is_large(numbers):
        raise FieldMismatch(path)
    return []


def _quoted(value: plan.Expression) -> Iterator[plan.Expression]:
    """The texts, or arrays of them, that the statement may have written without a type."""
    if isinstance(value, Choice):
        for item in () if value.is_document else value.items:
            yield from _quoted(item)
    elif isinstance(value, plan.Cast):
        yield from _quoted(value.argument)
    elif isinstance(value, plan.Literal | plan.Parameter) and value.type.innermost.is_text:
        yield value
