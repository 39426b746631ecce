"""Recognizes the parts of fast reads: one range of one table, and values that are parameters or constants."""

from __future__ import annotations

import datetime
import re
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from msgspec import Struct

from phantomdb.core._ext.rows.row_expressions import ColumnValue, Constant, RowExpression, RowFunction
from phantomdb.core._ext.values.giving_up import GiveUp
from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.functions.properties import RANGE_COMPARISONS
from phantomdb.core.indexes.access import Access
from phantomdb.core.indexes.keys import picker
from phantomdb.core.plans import plan
from phantomdb.core.plans.builder import type_of_value
from phantomdb.core.plans.conditions import conjuncts
from phantomdb.core.plans.facts import is_immutable_cast
from phantomdb.core.query.planning.access import choose
from phantomdb.core.tables.layout import TableLayout
from phantomdb.core.values import BIGINT, Kind, Type, class_of
from phantomdb.core.values.casts import Caster, caster

if TYPE_CHECKING:
    from phantomdb.core.query.engine import QueryEngine


class NotFast(Exception):
    """The plan needs an executor."""


class Operand(Struct, frozen=True):
    """A value of a statement: parameter `index`, or the constant `value`, converted by `convert` if there is one."""

    index: int | None
    value: Any = None
    convert: Callable[[Any], Any] | None = None

    def of(self, parameters: Sequence[object]) -> object:
        value = self.value if self.index is None else parameters[self.index]
        return value if self.convert is None else self.convert(value)


def expressions_of(operands: Iterable[Operand]) -> list[RowExpression]:
    """The operands as expressions over the parameters."""
    return [
        RowFunction(operand.of)
        if operand.convert is not None
        else Constant(operand.value)
        if operand.index is None
        else ColumnValue(operand.index)
        for operand in operands
    ]


def are_exact(operands: Iterable[Operand]) -> bool:
    return all(operand.convert is None for operand in operands)


def values_of(operands: Sequence[Operand]) -> Callable[[Sequence[object]], tuple[object, ...]]:
    """A function from parameters to the values of all operands."""
    indexes = [operand.index for operand in operands if operand.index is not None and operand.convert is None]
    if len(indexes) == len(operands):
        return picker(indexes)
    return lambda parameters: tuple([operand.of(parameters) for operand in operands])


class SimpleScan(Struct):
    """A scan with conditions, an order and a limit. `sources` maps its columns to stored columns."""

    scan: plan.Scan
    conditions: list[plan.Expression]
    sources: dict[int, int]
    order: list[tuple[int, bool]] | None = None
    limit: Operand | None = None


class Preparer:
    """Prepares one statement."""

    def __init__(self, engine: QueryEngine, catalog: Catalog) -> None:
        self.tables, self.catalog = engine.tables, catalog
        self.engine = engine.store.engine

    def layout(self, table: int) -> TableLayout:
        layout = self.tables.layouts.of(self.catalog.table(table))
        if layout.expiry is not None:
            raise NotFast
        return layout

    def access(self, scan: plan.Scan, conditions: Sequence[plan.Expression]) -> Access:
        """Returns the range that the conditions describe completely. Raises NotFast if there is none."""
        for condition in conditions:
            if (
                isinstance(condition, plan.Call)
                and condition.operation not in RANGE_COMPARISONS
                and condition.name != "not"
            ):
                raise NotFast
        access = choose(self.catalog.table(scan.table), scan, conditions)
        index = access.index
        is_one_range = not (access.is_everything or access.choices or access.is_null or access.is_not_null)
        is_plain_index = index is None or (
            not index.is_multi_key
            and index.predicate is None
            and all(part.column is not None and not part.path for part in index.columns)
        )
        if access.rest or not (is_one_range and is_plain_index):
            raise NotFast
        return access

    def key(self, scan: plan.Scan, conditions: Sequence[plan.Expression]) -> list[plan.Expression]:
        """The values that the conditions give the whole primary key."""
        access = self.access(scan, conditions)
        if not access.is_unique or access.index is not None or not self.layout(scan.table).keys.is_plain:
            raise NotFast
        return access.equal

    def key_operands(self, simple: SimpleScan) -> list[Operand]:
        return [operand_of(expression) for expression in self.key(simple.scan, simple.conditions)]


def simple_scan_of(node: plan.Node) -> SimpleScan:
    """The node as a SimpleScan. Raises NotFast if the node is more than a scan."""
    match node:
        case plan.Scan():
            if node.as_of is not None or any(isinstance(item.source, plan.FieldSource) for item in node.columns):
                raise NotFast
            return SimpleScan(node, [], {item.column.id: item.stored for item in node.columns})
        case plan.Filter(input=plan.Scan()):
            simple = simple_scan_of(node.input)
            simple.conditions = conjuncts(node.condition)
            return simple
        case plan.Project():
            simple = simple_scan_of(node.input)
            simple.sources = {item.column.id: simple.sources[column_of(item.expression).id] for item in node.items}
            return simple
        case plan.Sort():
            simple = simple_scan_of(node.input)
            if simple.order is not None or simple.limit is not None:
                raise NotFast
            simple.order = [(simple.sources[column_of(key.expression).id], key.is_descending) for key in node.keys]
            return simple
        case plan.Limit(is_barrier=True):
            return simple_scan_of(node.input)
        case plan.Limit(offset=None, with_ties=False):
            simple = simple_scan_of(node.input)
            if simple.limit is not None:
                raise NotFast
            simple.limit = None if node.count is None else operand_of(node.count)
            return simple
    raise NotFast


def column_of(expression: plan.Expression) -> plan.Column:
    if not isinstance(expression, plan.Column):
        raise NotFast
    return expression


# -------------------------------------------------------------------- values


def operand_of(expression: plan.Expression) -> Operand:
    match expression:
        case plan.Literal():
            return Operand(None, expression.value)
        case plan.Parameter():
            return Operand(expression.index)
        case plan.Cast(argument=plan.Parameter(type=Type(kind=Kind.TEXT)) as inner) if (
            expression.type.kind in ISO_PARSERS
        ):
            return Operand(inner.index, None, iso_parser(expression.type))
        case plan.Cast(argument=plan.Literal() | plan.Parameter() as inner):
            # one plan serves all integers up to 64 bits, whatever the size of the first one
            source = BIGINT if inner.type.kind is Kind.INT else inner.type
            # the class of a timestamp does not tell whether it has a time zone
            if not is_immutable_cast(source, expression.type) or (
                isinstance(inner, plan.Parameter) and source.kind in (Kind.TIMESTAMP, Kind.TIMESTAMPTZ)
            ):
                raise NotFast
            convert: Caster | None = caster(source, expression.type, expression.is_explicit)
            if convert is _SAME:
                convert = None
            if isinstance(inner, plan.Parameter):
                if convert is not None and source.kind is Kind.DECIMAL:
                    convert = partial(_of_checked, convert)
                if convert is not None:
                    convert = partial(_of_class, class_of(source.kind), convert)
                elif source.kind is Kind.NULL and (expression.type.has_modifiers or not expression.type.is_primitive):
                    raise NotFast  # a later value would need a conversion
                return Operand(inner.index, None, convert)
            return Operand(None, inner.value if convert is None else convert(inner.value))
    raise NotFast


_SAME = caster(BIGINT, BIGINT)


def _of_class(class_: type | None, convert: Caster, value: object) -> object:
    """Converts a value of the class that the plan was made for. Raises GiveUp for another."""
    if value is not None and class_ is not None and value.__class__ is not class_:
        raise GiveUp
    return convert(value)


def _of_checked(convert: Caster, number: object) -> object:
    """Converts a Decimal after checking that it is a valid numeric, which not every Decimal is."""
    type_of_value(number)
    return convert(number)


def iso_parser(type_: Type) -> Caster:
    """The function that reads a value of the type in ISO format, and rounds it to the type's precision."""
    if not type_.is_primitive:
        raise NotFast
    parse, fit = ISO_PARSERS[type_.kind], caster(Type(type_.kind), type_)
    return parse if fit is _SAME else lambda text: fit(parse(text))


def _iso_date(text: str | None) -> datetime.date | None:
    """Parses a date in ISO format. Raises GiveUp for any other text, which may be "today" or depend on a setting."""
    if text is None:
        return None
    if not _DATE.fullmatch(text):
        raise GiveUp
    try:
        return datetime.date.fromisoformat(text)
    except ValueError:  # there is no such day
        raise GiveUp from None


def _iso_timestamp(text: str | None, *, has_zone: bool) -> datetime.datetime | None:
    """Parses a timestamp in ISO format, with or without an offset. Raises GiveUp as _iso_date() does."""
    if text is None:
        return None
    match = _TIMESTAMP.fullmatch(text)
    if match is None or (match[1] is not None) is not has_zone:
        raise GiveUp
    try:
        timestamp = datetime.datetime.fromisoformat(text)
        return timestamp.astimezone(datetime.UTC) if has_zone else timestamp
    except (ValueError, OverflowError):
        raise GiveUp from None


_DATE = re.compile(r"\d{4}-\d\d-\d\d", re.ASCII)
_TIMESTAMP = re.compile(
    _DATE.pattern + r"[ T]\d\d:\d\d(?::\d\d(?:\.\d{1,6})?)?(Z|[+-](?:0\d|1[0-5])(?::[0-5]\d)?)?", re.ASCII
)
ISO_PARSERS: dict[Kind, Caster] = {
    Kind.DATE: _iso_date,
    Kind.TIMESTAMP: partial(_iso_timestamp, has_zone=False),
    Kind.TIMESTAMPTZ: partial(_iso_timestamp, has_zone=True),
}
