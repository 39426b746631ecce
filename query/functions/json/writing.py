"""The functions and aggregates that write SQL values as json, in the order of their columns and arguments.

Each function has PostgreSQL's blanks, which differ from one to the next:

    row_to_json          {"a":1,"b":[1,2]}            json_build_object    {"a" : 1, "b" : 2}
    json_agg             [1, 2]                       json_object_agg      { "a" : 1, "b" : 2 }
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import lru_cache, partial
from json.encoder import encode_basestring
from operator import call
from typing import Any

from phantomdb.query._ext.rows import JsonTextAggregate
from phantomdb.query._ext.values import kernels as documents
from phantomdb.query.errors import InvalidParameterValue
from phantomdb.query.functions.aggregates import aggregate
from phantomdb.query.functions.json.conversion import converter, document_of
from phantomdb.query.functions.json.operators import (
    TEXTS,
    pairs_of_rows,
    pairs_of_texts,
    pairs_of_two,
    require_scalar_key,
)
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import Like, Pattern, Volatility, scalar
from phantomdb.query.values import BOOL, JSON, JSON_TEXT, TEXT, Composite, Kind, Type, array
from phantomdb.query.values.casts import fields_reader, writer
from phantomdb.query.values.json_text import store_in_order, store_jsonb, store_spelled, unmarked

Writer = Callable[[Any], str]
_LINE_FEED = ",\n "
_FORMS = {
    Kind.INT: documents.INTEGER,
    Kind.BOOL: documents.BOOLEAN,
    Kind.DECIMAL: documents.NUMERIC,
    **dict.fromkeys(
        (Kind.DATE, Kind.TIME, Kind.TIMESTAMP, Kind.TIMESTAMPTZ, Kind.INTERVAL, Kind.UUID), documents.QUOTED
    ),
}


def _writer(type_: Type) -> Writer:
    """Returns the function from a value of the type, or NULL, to its json."""
    return _named_writer(type_, type_.full_name)


@lru_cache(maxsize=1024)
def _named_writer(type_: Type, _full_name: str) -> Writer:
    return documents.ValueWriter(_form(type_), _writer_of_values(type_))


def _form(type_: Type) -> int:
    if type_ == JSON_TEXT:
        return documents.JSON
    if type_.is_text or type_.enumeration is not None:
        return documents.TEXT
    return _FORMS.get(type_.kind, documents.OTHER) if type_.is_primitive and type_.name != "oid" else documents.OTHER


def _writer_of_values(type_: Type) -> Writer:
    """Returns the function for the values that ValueWriter does not know."""
    if type_.element is not None:
        return partial(_array, _writer(type_.element), ",")
    if type_.composite is not None:
        return _row_writer(type_.composite, ",")
    if _form(type_) == documents.NUMERIC:
        return writer(type_)
    if type_.is_primitive and type_.kind is Kind.FLOAT:
        return partial(_number, writer(type_), type_)
    convert = converter(type_)
    return convert if _form(type_) == documents.QUOTED else lambda value: store_jsonb(convert(value))


def _number(write: Writer, type_: Type, value: float) -> str:
    text = write(value)
    if not text[-1].isdigit():  # NaN, Infinity
        return f'"{text}"'
    return store_spelled(document_of(value, type_), text) if "e+" in text else text  # an int for programs, as in jsonb


def _array(write: Writer, separator: str, items: Iterable[object]) -> str:
    return f"[{separator.join(map(write, items))}]"


def _row_writer(row: Composite, separator: str) -> Writer:
    keys, writers = [f"{encode_basestring(name)}:" for name in row.names], list(map(_writer, row.types))
    read = fields_reader(row)
    return lambda text: f"{{{separator.join(map(str.__add__, keys, map(call, writers, read(text))))}}}"


def _key_writer(type_: Type) -> Writer:
    write = _writer(type_)

    def write_key(value: object) -> str:
        require_scalar_key(type_)
        text = unmarked(write(value))
        return text if text[0] == '"' else encode_basestring(text)

    return encode_basestring if type_.is_text else write_key


# ---- functions; each is made for the types of its arguments


def _to_json(types: Sequence[Type]) -> Callable[..., str]:
    """Makes to_json(), and also array_to_json() and row_to_json(), whose second argument asks for line feeds between
    the outer items."""
    write, type_ = _writer(types[0]), types[0]
    if len(types) == 1:
        return write
    in_lines = write
    if type_.element is not None:
        in_lines = partial(_array, _writer(type_.element), _LINE_FEED)
    elif type_.composite is not None:
        in_lines = _row_writer(type_.composite, _LINE_FEED)
    return lambda value, has_line_feeds: in_lines(value) if has_line_feeds else write(value)


def _of_fields(types: Sequence[Type]) -> Callable[..., str]:
    return partial(documents.write_fields, tuple(map(_writer, types[1:])))


def _build_array(types: Sequence[Type]) -> Callable[..., str]:
    return partial(documents.write_array, tuple(map(_writer, types)))


def _build_object(types: Sequence[Type]) -> Callable[..., str]:
    writers = [(_writer if index % 2 else _key_writer)(type_) for index, type_ in enumerate(types)]
    template = "{" + ", ".join(["%s : %s"] * (len(types) // 2)) + "}"
    return partial(documents.write_object, tuple(writers), template)


def _object(pairs_of: Callable[..., Iterable[tuple[str, str | None]]], *arrays: Sequence[object]) -> str:
    write = _writer(TEXT)
    return "{" + ", ".join([f"{write(key)} : {write(value)}" for key, value in pairs_of(*arrays)]) + "}"


def _row_to_json(types: Sequence[Type]) -> Type | None:
    return None if types[0].composite is None else JSON_TEXT


def _define(
    name: str,
    arguments: tuple[Pattern, ...],
    made: Callable[[Sequence[Type]], Callable[..., object]],
    summary: str,
    **properties: Any,
) -> None:
    """The functions are not immutable, since the text of a timestamp depends on the session's zone."""
    scalar(
        name,
        arguments,
        properties.pop("result", JSON_TEXT),
        made,
        None,
        summary,
        is_made_for_types=True,
        operation=Operation.WRITE_JSON,
        volatility=Volatility.STABLE,
        is_stable_in_postgresql=True,
        **properties,
    )


_OF_ANY_NUMBER = {"is_variadic": True, "is_strict": False}
_define("to_json", (Like.ANY,), _to_json, "any value as json")
_define("array_to_json", (Like.ARRAY, BOOL), _to_json, "an array as json; true: with line feeds", optional=1)
_define(
    "row_to_json", (Like.ANY, BOOL), _to_json, "a row as json; true: with line feeds", optional=1, result=_row_to_json
)
_define("json_build_array", (Like.ANY,), _build_array, "the arguments as a json array", **_OF_ANY_NUMBER)
_define("json_build_object", (Like.ANY,), _build_object, "an object of alternating keys and values", **_OF_ANY_NUMBER)
_define(
    "json of fields",
    (TEXT, Like.ANY),
    _of_fields,
    "row_to_json() of a row that need not be made: a text with %s for each field, and the fields",
    is_internal=True,
    shown_as="row_to_json(ROW({rest}))",
    **_OF_ANY_NUMBER,
)
scalar(
    "json of parameter",
    (JSON,),
    JSON_TEXT,
    store_in_order,
    None,
    "a program's document as json",
    is_internal=True,
    shown_as="{0}::json",
)
for _arguments, _pairs, _summary in (
    ((TEXTS,), pairs_of_texts, "an object of alternating keys and values"),
    ((array(TEXTS),), pairs_of_rows, "an object of pairs of key and value"),
    ((TEXTS, TEXTS), pairs_of_two, "an object of an array of keys and an array of values"),
):
    scalar("json_object", _arguments, JSON_TEXT, partial(_object, _pairs), None, _summary)


# ---- aggregates


def _array_state(types: Sequence[Type], are_rows: bool = False) -> JsonTextAggregate:
    """The state of json_agg(). `are_rows`: the values are rows that have been written as json already."""
    has_line_feeds = are_rows or types[0].element is not None or types[0].composite is not None
    return JsonTextAggregate(_writer(types[0]), ", \n " if has_line_feeds else ", ")


class _Object:
    def __init__(self, types: Sequence[Type]) -> None:
        self.write_key, self.write = _key_writer(types[0]), _writer(types[1])
        self.fields: list[str] = []

    def add(self, key: object, value: object) -> None:
        if key is None:
            raise InvalidParameterValue("field name must not be null")
        self.fields.append(f"{self.write_key(key)} : {self.write(value)}")

    def result(self) -> str | None:
        return f"{{ {', '.join(self.fields)} }}" if self.fields else None


def _aggregated(types: Sequence[Type]) -> Callable[[list[object]], str | None]:
    assert types[0].element is not None
    element = types[0].element

    def of_array(items: list[object]) -> str | None:
        state = _array_state([element])
        for item in items:
            state.add(item)
        return state.result()

    return of_array


_define(
    "json_agg of array",
    (Like.ARRAY,),
    _aggregated,
    "json_agg() of the elements",
    is_internal=True,
    shown_as="to_json({0})",
)
_COLLECTING = {"takes_types": True, "keeps_nulls": True, "operation": Operation.WRITE_JSON}
aggregate(
    "json_agg", (Like.ANY,), JSON_TEXT, _array_state, None, "the values as a json array, NULLs included", **_COLLECTING
)
aggregate(
    "json_agg of rows",
    (JSON_TEXT,),
    JSON_TEXT,
    partial(_array_state, are_rows=True),
    None,
    "json_agg() of the results of row_to_json()",
    is_internal=True,
    shown_as="json_agg({0})",
    **_COLLECTING,
)
aggregate("json_object_agg", (Like.ANY, Like.ANY), JSON_TEXT, _Object, None, "keys and values as json", **_COLLECTING)
