"""`where`: conditions on a value, by their names in GraphQL, as expressions of a plan.

    {total: {gte: 10, lt: 20}}      total >= 10 AND total < 20
    {note: {ilike: "%late%"}}       note ILIKE '%late%'
    {note: {eq: null}}              note IS NULL

A value in the text is a literal of the plan; the value of a variable is a Slot, a parameter. So a request with other
values reuses the plan.
"""

from __future__ import annotations

import datetime
import re
from collections.abc import Callable
from functools import cache
from typing import Any, Literal

from graphql import GraphQLError
from msgspec import Struct
from msgspec.structs import replace

from phantomdb.plugin import ANY, BOOL, DOUBLE, JSON, JSON_TEXT, REAL, TEXT, Builder, Kind, Type, array, plan

from ..schema.model import Attribute
from ..schema.scalars import scalar_of

MANY_ITEMS = 50  # from this length on a list is one value of the plan, as a variable's list is

Takes = Literal["value", "list", "one", "boolean", "text", "json", "texts"]
Expression = plan.Expression


class Slot(Struct, frozen=True):
    """Parameter `index` of the plan: the value of a variable, never null."""

    index: int


class Operator(Struct, frozen=True):
    """An operator of a where. `build` makes the condition from the builder, the tested value and the operand."""

    takes: Takes
    description: str
    build: Callable[[Builder, Expression, Expression], Expression]


def value_of(builder: Builder, value: Any, type_: Type) -> Expression:
    """A value from a request, read as a scalar for `type_`."""
    if isinstance(value, Slot):
        return plan.Parameter(type_, value.index, is_untyped=type_.kind is Kind.TEXT)
    if isinstance(value, list) and type_.element is not None:
        items = [value_of(builder, item, type_.element) for item in value]
        return (
            builder.cast(builder.array(items), type_)
            if any(isinstance(item, Slot) for item in value)
            else plan.Literal(type_, value)
        )
    return builder.literal(value) if isinstance(value, str) and type_.kind is Kind.TEXT else plan.Literal(type_, value)


def operand_beside(builder: Builder, value: Expression, operand: Expression) -> Expression:
    """An operand of a comparison with `value`. Beside a field of documents a String is a text: "5" is not 5."""
    return builder.resolve_type(operand) if value.type.kind is Kind.ANY and operand.type.is_text else operand


def _as_stored(builder: Builder, value: Expression, operand: Expression) -> Expression:
    """The operand as the tested column would hold it, so that what was read or written is found again: the real 4.7 is
    not the double 4.7, and the blanks that fill a char(5) do not count."""
    own, is_list = value.type.innermost, operand.type.element is not None
    is_parsed = own.is_padded or (value.type.element is not None and not own.is_primitive)
    if is_parsed and is_list and operand.type.element == TEXT:
        return builder.cast(operand, array(replace(own, length=None)))
    if own != REAL or operand.type.innermost != DOUBLE:
        return operand
    if is_list:
        return builder.cast(operand, array(REAL))
    size = builder.call("abs", [operand])
    fits = [builder.compare(symbol, size, plan.Literal(DOUBLE, end)) for symbol, end in ((">", 1e-44), ("<", 3.4e38))]
    fitting = builder.case([(plan.Call(BOOL, "and", tuple(fits)), operand)], None)  # a cast refuses all others
    return builder.call("coalesce", [builder.cast(builder.cast(fitting, REAL), DOUBLE), operand])


def _compare(symbol: str) -> Callable[[Builder, Expression, Expression], Expression]:
    def build(builder: Builder, value: Expression, other: Expression) -> Expression:
        if symbol in ("=", "<>") and (test := builder.among_readings(value, [other], is_negated=symbol == "<>")):
            return test
        return builder.compare(symbol, value, operand_beside(builder, value, other))

    return build


def has_key(builder: Builder, value: Expression, key: object, type_: Type) -> Expression:
    """Whether `value` equals a key from a request, which is read as a scalar for `type_`."""
    return _compare("=")(builder, value, _as_stored(builder, value, value_of(builder, key, type_)))


def _call(name: str) -> Callable[[Builder, Expression, Expression], Expression]:
    return lambda builder, value, other: builder.call(name, [value, other])


def _in(builder: Builder, value: Expression, items: Expression) -> Expression:
    if isinstance(items, plan.Literal) and isinstance(items.value, list) and len(items.value) < MANY_ITEMS:
        element = items.type.element
        assert element is not None
        listed = [operand_beside(builder, value, value_of(builder, item, element)) for item in items.value]
        if (test := builder.among_readings(value, listed)) is not None:
            return test
        one, *others = builder.unify([value, *listed], "in")
        return plan.Call(BOOL, "in", (one, *others))
    return builder.among_readings(value, [items]) or builder.call("= any", [value, items])


def _has_part(before: str, after: str) -> Callable[[Builder, Expression, Expression], Expression]:
    """A test by LIKE, which ordered and trigram indexes serve. Of a citext only `contains` ignores the case."""

    def build(builder: Builder, value: Expression, part: Expression) -> Expression:
        if value.type.is_padded or not (value.type.is_primitive or (before and after)):
            value = builder.cast(value, TEXT)
        if not after and (collation := value.type.collation) is not None and not collation.is_deterministic:
            part = builder.resolve_type(part)  # LIKE refuses such a collation
            return builder.compare("=", builder.call("right", [value, builder.call("length", [part])]), part)
        if isinstance(part, plan.Literal):
            pattern: Expression = builder.literal(before + re.sub(r"[\\%_]", r"\\\g<0>", str(part.value)) + after)
        else:
            pattern = builder.resolve_type(part)
            for mark in "\\%_":
                pattern = builder.call("replace", [pattern, builder.literal(mark), builder.literal("\\" + mark)])
            pattern = builder.call("||", [builder.literal(before), pattern]) if before else pattern
            pattern = builder.call("||", [pattern, builder.literal(after)]) if after else pattern
            pattern = pattern if value.type.is_primitive else builder.cast(pattern, value.type)
        return builder.call("like", [value, pattern])

    return build


def _json_call(name: str) -> Callable[[Builder, Expression, Expression], Expression]:
    return lambda builder, value, other: builder.call(name, [builder.cast(value, JSON), other])


_EQUALITY = {
    "eq": Operator("value", "Equal; null asks for null.", _compare("=")),
    "ne": Operator("value", "Not equal, and not null; null asks for what is not null.", _compare("<>")),
    "isNull": Operator(
        "boolean",
        "Whether there is no value.",
        lambda builder, value, other: builder.call("=", [plan.Call(BOOL, "is null", (value,)), other]),
    ),
}
_LISTS = {
    "in": Operator("list", "Equal to one of these.", _in),
    "notIn": Operator(
        "list",
        "Equal to none of these, and not null.",
        lambda builder, value, items: builder.negate(_in(builder, value, items)),
    ),
}
_ORDER = {
    "lt": Operator("value", "Less.", _compare("<")),
    "lte": Operator("value", "Less or equal.", _compare("<=")),
    "gt": Operator("value", "Greater.", _compare(">")),
    "gte": Operator("value", "Greater or equal.", _compare(">=")),
}
_SYMBOLS = {"lt": "<", "lte": "<=", "gt": ">", "gte": ">="}
_ARRAY = {
    "has": Operator("one", "Contains this element.", lambda builder, value, one: builder.call("= any", [one, value])),
    "hasAll": Operator("value", "Contains all of these elements.", _call("@>")),
    "hasAny": Operator("value", "Contains one of these elements.", _call("&&")),
}
_DOCUMENT_ARRAY = {  # for a field of documents, which may have any type
    "has": replace(
        _ARRAY["has"], build=lambda builder, value, one: builder.call("has all elements", [value, builder.array([one])])
    ),
    "hasAll": replace(_ARRAY["hasAll"], build=_call("has all elements")),
    "hasAny": replace(_ARRAY["hasAny"], build=_call("has any element")),
}
_JSON = {
    "contains": Operator("json", "Contains this value, as jsonb's @>.", _json_call("@>")),
    "containedIn": Operator("json", "Is contained in this value.", _json_call("<@")),
    "hasKey": Operator("text", "An object with this key, or an array with this text.", _json_call("?")),
    "hasAnyKey": Operator("texts", "... with one of these.", _json_call("?|")),
    "hasAllKeys": Operator("texts", "... with all of these.", _json_call("?&")),
}
_TEXT = {
    "like": Operator("text", "As SQL's LIKE: % is any text, _ any letter.", _call("like")),
    "ilike": Operator("text", "As like, without regard to case.", _call("ilike")),
    "regex": Operator("text", "Matches the regular expression somewhere.", _call("~")),
    "iregex": Operator("text", "As regex, without regard to case.", _call("~*")),
    "startsWith": Operator("text", "Begins with the text.", _has_part("", "%")),
    "endsWith": Operator("text", "Ends with the text.", _has_part("%", "")),
    "contains": Operator("text", "Contains the text.", _has_part("%", "%")),
}


def _of_one_type(operator: Operator, symbol: str) -> Operator:
    return replace(operator, build=lambda builder, value, other: builder.compare_json(symbol, value, other))


# For values in documents: one value of the type's class. Only those of the same class can be compared with it.
_CLASSES: dict[Kind, Any] = {
    **dict.fromkeys((Kind.INT, Kind.FLOAT, Kind.DECIMAL), 0),
    Kind.TEXT: "",
    Kind.TIMESTAMPTZ: datetime.datetime(2000, 1, 1, tzinfo=datetime.UTC),
}


def of_class(builder: Builder, value: Expression, type_: Type) -> Expression:
    """A value of a document, cast to the type; NULL where the document has a value of another class."""
    test = plan.Call(BOOL, "is not null", (builder.compare("<", value, plan.Literal(ANY, _CLASSES[type_.kind])),))
    return builder.case([(test, builder.cast(value, type_))], plan.Literal(type_, None))


def has_class(type_: Type) -> bool:
    return type_.kind in _CLASSES


AT = "at"  # for a JSON value: conditions on the value at a path in it
PATH_OPERATORS = {
    **_EQUALITY,
    **_LISTS,
    **{name: _of_one_type(operator, _SYMBOLS[name]) for name, operator in _ORDER.items()},
    **{name: operator for name, operator in _TEXT.items() if name != "contains"},
}


@cache
def operators_of(type_: Type, is_array: bool = False) -> dict[str, Operator]:
    """The operators for a value of the type, by name."""
    if is_array:
        return {**_EQUALITY, **_ARRAY}
    if type_.kind is Kind.JSON:
        return {**_EQUALITY, **_JSON}
    if type_.kind in (Kind.BOOL, Kind.ARRAY):  # an array that is one value is a vector
        return _EQUALITY
    return {**_EQUALITY, **_LISTS, **_ORDER, **(_TEXT if type_.kind is Kind.TEXT else {})}


def condition(builder: Builder, value: Expression, attribute: Attribute, tests: dict[str, Any]) -> Expression | None:
    """All `tests` (operator -> operand) of an attribute's value."""
    scalar = scalar_of(attribute.type)
    if value.type.element == JSON_TEXT:
        value = builder.as_documents(value)
    operators = operators_of(scalar.type, attribute.type.kind is Kind.ARRAY)
    if value.type.kind is Kind.ANY and attribute.type.kind is Kind.ARRAY:
        operators = {**operators, **_DOCUMENT_ARRAY}
    return builder.both(
        *(
            _test(builder, value, name, operators[name], operand, attribute)
            for name, operand in tests.items()
            if name != AT
        ),
        *(_at_path(builder, value, item) for item in tests.get(AT) or ()),
    )


def combine_conditions(
    builder: Builder, name: str, operand: Any, test: Callable[[Any], Expression | None]
) -> Expression | None:
    """The conditions of `and`, `or` or `not` as one; `test` compiles each. A part that names something without testing
    it, as when a variable has no value, is left out; {} is true. None: all are left out."""
    parts = [operand] if name == "not" else operand
    terms = [term for item in parts if (term := test(item) if item else plan.TRUE) is not None]
    if parts and not terms:
        return None
    if name == "not":
        return builder.negate(terms[0])
    if name == "and":
        return builder.both(*terms) or plan.TRUE
    return builder.either(*terms)


def at_path(builder: Builder, value: Expression, path: Any) -> Expression:
    """The value at a path in a JSON value."""
    if isinstance(path, Slot) or any(isinstance(step, Slot) for step in path):
        return builder.call("#>", [builder.cast(value, JSON), value_of(builder, path, array(TEXT))])
    if isinstance(value, plan.Field):
        return plan.Field(JSON, value.document, (*value.path, *path))
    return plan.Field(JSON, builder.cast(value, JSON) if value.type == JSON_TEXT else value, tuple(path))


def _at_path(builder: Builder, value: Expression, tests: dict[str, object]) -> Expression | None:
    """All tests of the value at a path."""
    inner = at_path(builder, value, tests["path"])
    return builder.both(
        *(
            _test(builder, inner, name, PATH_OPERATORS[name], operand, _ANYTHING)
            for name, operand in tests.items()
            if name != "path"
        )
    )


_ANYTHING = Attribute("", JSON, True, 0)


def _test(
    builder: Builder, value: Expression, name: str, operator: Operator, operand: object, attribute: Attribute
) -> Expression:
    if operand is None:
        if name in ("eq", "ne"):
            return plan.Call(BOOL, "is null" if name == "eq" else "is not null", (value,))
        raise GraphQLError(f"{name} takes no null; eq and ne do")
    scalar = scalar_of(attribute.type).type
    if operator.takes == "value" and attribute.type.kind is Kind.ARRAY:
        scalar = array(scalar)
    type_ = {
        "value": scalar,
        "one": scalar_of(attribute.type).type,
        "list": array(scalar),
        "boolean": BOOL,
        "text": TEXT,
        "json": JSON,
        "texts": array(TEXT),
    }[operator.takes]
    if operator.takes == "text" and (value.type.kind is Kind.ANY or attribute is _ANYTHING):
        value = builder.cast(builder.cast(value, ANY), TEXT)  # whatever type the document has there
    given = value_of(builder, operand, type_)
    if operator.takes == "text" and not value.type.is_primitive:
        if (symbol := dict(value.type.data_type.graphql_operators).get(name)) is not None:
            return builder.call(symbol, [value, builder.cast(given, value.type)])
        if value.type.data_type.category != "S":  # it is a String only in GraphQL
            value = builder.cast(value, TEXT)
    return operator.build(builder, value, _as_stored(builder, value, given))
