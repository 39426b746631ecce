"""Values of composite and range types (schema/records.py): taken apart in a plan, and put together from a request."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any, TypeVar

from graphql import GraphQLError

from phantomdb.plugin import BIGINT, BOOL, JSON_TEXT, TEXT, AbstractRange, Builder, Type, caster, plan, record_of
from phantomdb.plugin import store_in_order as json_of_document

from ..schema.model import Attribute, Entity
from ..schema.records import type_of_record
from ..schema.scalars import input_type
from .compiler import Arguments, Compiler, RowSource
from .conditions import value_of

T = TypeVar("T")
_RANGE_FIELDS = "lower", "upper", "lower_inc", "upper_inc", "isempty"  # SQL's functions for the columns of a range


class FieldsSource(RowSource):
    """The fields of the value `whole`, as a row."""

    def __init__(self, compiler: Compiler, entity: Entity, whole: plan.Expression) -> None:
        super().__init__(compiler, entity)
        self.whole = whole

    def value(self, attribute: Attribute) -> plan.Expression:
        if self.whole.type.composite is None:
            return self.builder.call(_RANGE_FIELDS[attribute.column], [self.whole])
        return self.builder.parts(self.whole).fields[attribute.column]


class ElementsSource(FieldsSource):
    """The elements of an array or a multirange, as rows."""

    def __init__(self, compiler: Compiler, entity: Entity, elements: plan.Expression) -> None:
        element, self._position = compiler.builder.column(type_of_record(entity)), compiler.builder.column(BIGINT)
        super().__init__(compiler, entity, element)
        self._unnest = plan.TableFunction("unnest", (elements,), (element,), self._position)

    def row_key(self) -> list[plan.Expression]:
        return [self._position]

    def node(self) -> plan.Node:
        return self._unnest


def _fields(entity: Entity, given: Arguments, convert: Callable[[Attribute, Any], T]) -> list[T]:
    """A value for each column of a record; one that is not given is NULL."""
    chosen: dict[int, Attribute] = {}
    for name, item in entity.attributes.items():
        if name in given and item.column in chosen and chosen[item.column].name in given:
            raise GraphQLError(f"{chosen[item.column].name} and {name} are both given: leave one of them out")
        if name in given or item.column not in chosen:
            chosen[item.column] = item
    return [convert(item, given.get(item.name)) for item in chosen.values()]


def _bounds_type(entity: Entity) -> Type:
    span = type_of_record(entity).data_type
    assert isinstance(span, AbstractRange)
    return span.bounds_type


def planned_value(builder: Builder, type_: Type, entity: Entity | None, given: Any) -> plan.Expression:
    """The expression for a value of a request, which may contain Slots. `entity`: of its objects, if it has any."""
    if given is None:
        return plan.Literal(type_, None)
    if entity is None:
        return builder.cast(value_of(builder, given, input_type(type_)), type_)
    one = type_of_record(entity)
    if isinstance(given, list):
        items = [planned_value(builder, one, entity, item) for item in given]
        return builder.cast(builder.array(items), type_) if items else plan.Literal(type_, [])
    fields = _fields(entity, given, lambda item, value: planned_value(builder, item.type, item.record, value))
    if one.composite is not None:
        return builder.row(one, fields)

    def choice(flag: plan.Expression, default: bool, true: str, false: plan.Expression) -> plan.Expression:
        return builder.case([(builder.call("coalesce", [flag, plan.Literal(BOOL, default)]), text(true))], false)

    def text(value: str) -> plan.Expression:
        return plan.Literal(TEXT, value)

    bounds = builder.cast(builder.row(_bounds_type(entity), fields[:2]), TEXT)
    inner = builder.call("left", [builder.call("substr", [bounds, builder.literal(2)]), builder.literal(-1)])
    opened = builder.call("||", [choice(fields[2], True, "[", text("(")), inner])
    closed = builder.call("||", [opened, choice(fields[3], False, "]", text(")"))])
    return builder.cast(choice(fields[4], False, "empty", closed), one)


def stored_value(type_: Type, entity: Entity | None, given: Any) -> Any:
    """A value of a request as a column of the type stores it. `entity`: of its objects, if it has any."""
    return None if given is None else storing(type_, entity)(given)


def storing(type_: Type, entity: Entity | None) -> Callable[[object], object]:
    """stored_value() for the values of one type that are not null."""
    if type_ == JSON_TEXT:
        return json_of_document
    return caster(input_type(type_), type_) if entity is None else partial(_stored_object, type_, entity)


def _stored_object(type_: Type, entity: Entity, given: Any) -> object:
    one = type_of_record(entity)
    if isinstance(given, list):
        items = [stored_value(one, entity, item) for item in given]
        if type_.element is not None:
            return items
        return caster(TEXT, type_)(
            "{" + ",".join(one.data_type.format(item) for item in items if item is not None) + "}"
        )
    fields = _fields(entity, given, lambda item, value: stored_value(item.type, item.record, value))
    if one.composite is not None:
        return record_of(fields, one.composite)
    pair, (has_lower, has_upper, is_empty) = _bounds_type(entity).composite, fields[2:]
    assert pair is not None
    written = ("(" if has_lower is False else "[") + record_of(fields[:2], pair)[1:-1] + ("]" if has_upper else ")")
    return caster(TEXT, one)("empty" if is_empty else written)
