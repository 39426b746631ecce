"""The operators and functions of jsonb, on Python values.

    '{"a": [1, {"b": null}]}' #> '{a,1,b}'   ->   JSON null, which is JSON_NULL; a missing value is NULL, which is None

A whole value that is JSON null is JSON_NULL; inside a value it is None. `outer` and `inner` convert between the two.
DuckDB reads numbers with a fraction as floats, so its SQL calls the definition where the result has such a number.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from collections.abc import Set as AbstractSet
from decimal import Decimal
from functools import partial
from typing import Any

from phantomdb.core._ext.codec import unchanged
from phantomdb.query._ext.text import keys_in_order
from phantomdb.query._ext.values import kernels
from phantomdb.query._ext.values.kernels import outer, text_of
from phantomdb.query.errors import (
    ArraySubscriptError,
    InvalidParameterValue,
    NullValueNotAllowed,
    QueryError,
)
from phantomdb.query.functions.json import documents
from phantomdb.query.functions.json.conversion import converter, document_of
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import (
    DuckDBSql,
    FunctionKind,
    Like,
    Overload,
    Pattern,
    Volatility,
    register,
    scalar,
)
from phantomdb.query.values import BOOL, INT, JSON, TEXT, JsonNull, Kind, Type, array
from phantomdb.query.values.json import read_json

TEXTS = array(TEXT)


def _register(
    names: str | tuple[str, ...],
    arguments: tuple[Pattern, ...],
    result: Type,
    python: Callable[..., object],
    duckdb: DuckDBSql | None = None,
    summary: str = "",
    **options: Any,
) -> None:
    for name in (names,) if isinstance(names, str) else names:
        scalar(name, arguments, result, python, duckdb, summary, **options)


# ---- SQL values made JSON


def _to_json(types: Sequence[Type]) -> Callable[[object], object]:
    return partial(kernels.to_jsonb, converter(types[0]))


def _build_array(types: Sequence[Type]) -> Callable[..., list[object]]:
    return partial(kernels.build_array, tuple(map(converter, types)))


def require_scalar_key(type_: Type) -> None:
    if type_.kind is Kind.ARRAY or type_.is_json or type_.composite is not None:
        raise InvalidParameterValue("key value must be scalar, not array, composite, or json")


def _key(value: object, type_: Type) -> str:
    require_scalar_key(type_)
    return text_of(document_of(value, type_)) or ""


def _build_object(types: Sequence[Type]) -> Callable[..., dict[object, object]]:
    converters = [
        converter(type_) if at % 2 else unchanged if type_.is_text else partial(_key, type_=type_)
        for at, type_ in enumerate(types)
    ]
    return partial(kernels.build_object, tuple(converters))


def _with_keys(pairs: Iterable[Sequence[str | None]]) -> Iterator[tuple[str, str | None]]:
    for key, value in pairs:
        if key is None:
            raise NullValueNotAllowed("null value not allowed for object key")
        yield key, value


def pairs_of_texts(items: list[str | None]) -> Iterator[tuple[str, str | None]]:
    if len(items) % 2:
        raise ArraySubscriptError("array must have even number of elements")
    return _with_keys(zip(items[::2], items[1::2], strict=True))


def pairs_of_rows(rows: list[list[str | None]]) -> Iterator[tuple[str, str | None]]:
    if any(len(row) != 2 for row in rows):
        raise ArraySubscriptError("array must have two columns")
    return _with_keys(rows)


def pairs_of_two(keys: list[str | None], values: list[str | None]) -> Iterator[tuple[str, str | None]]:
    if len(keys) != len(values):
        raise ArraySubscriptError("mismatched array dimensions")
    return _with_keys(zip(keys, values, strict=True))


def _object(
    pairs_of: Callable[..., Iterable[tuple[str, str | None]]], *arrays: Sequence[object]
) -> dict[str, str | None]:
    return dict(pairs_of(*arrays))


# the text of a timestamp depends on the session's zone
_register(
    "to_jsonb",
    (Like.ANY,),
    JSON,
    _to_json,
    None,
    "any value as JSON",
    is_made_for_types=True,
    volatility=Volatility.STABLE,
    is_stable_in_postgresql=True,
    is_linear=True,
)
_register(
    "jsonb_build_array",
    (Like.ANY,),
    JSON,
    _build_array,
    None,
    "the arguments as a JSON array",
    is_variadic=True,
    is_strict=False,
    is_made_for_types=True,
    volatility=Volatility.STABLE,
    is_stable_in_postgresql=True,
    is_linear=True,
)
_register(
    "jsonb_build_object",
    (Like.ANY,),
    JSON,
    _build_object,
    None,
    "an object of alternating keys and values",
    is_variadic=True,
    is_strict=False,
    is_made_for_types=True,
    volatility=Volatility.STABLE,
    is_stable_in_postgresql=True,
    is_linear=True,
)
for _arguments, _pairs_of, _summary in (
    ((TEXTS,), pairs_of_texts, "an object of alternating keys and values"),
    ((array(TEXTS),), pairs_of_rows, "an object of pairs of key and value"),
    ((TEXTS, TEXTS), pairs_of_two, "an object of an array of keys and an array of values"),
):
    _register("jsonb_object", _arguments, JSON, partial(_object, _pairs_of), None, _summary)


# ---- a part of a document


def _at_steps(document: object, *path: str) -> object:
    return kernels.at_path(document, path)


def _first_step(*path: object) -> Iterable[str] | None:
    """The members of an object that a path of names and indexes leads through."""
    return [step for step in path[:1] if isinstance(step, str)] if path else None


for _second, _python in ((TEXT, kernels.field), (INT, kernels.element)):
    _register_step = partial(_register, is_not_longer=True, members=_first_step)
    _summary = "a field of an object, or an element of an array"
    _register_step("->", (JSON, _second), JSON, _python, None, _summary, operation=Operation.FIELD)
    _register_step(
        "->>",
        (JSON, _second),
        TEXT,
        partial(kernels.as_text, _python),
        None,
        "... as text",
        operation=Operation.FIELD_AS_TEXT,
    )
_register_path = partial(
    _register, operation=Operation.PATH, is_not_longer=True, members=lambda path: _first_step(*path)
)
_register_path("#>", (JSON, TEXTS), JSON, kernels.at_path, None, "the value at a path")
_register_path("#>>", (JSON, TEXTS), TEXT, partial(kernels.as_text, kernels.at_path), None, "... as text")
_register_steps = partial(_register, operation=Operation.PATH, is_variadic=True, members=_first_step)
_register_steps("jsonb_extract_path", (JSON, TEXT), JSON, _at_steps, None, "the value at a path")
_register_steps("jsonb_extract_path_text", (JSON, TEXT), TEXT, partial(kernels.as_text, _at_steps), None, "... as text")
scalar(
    "with quotes",
    (Like.ANY,),
    lambda types: types[0],
    lambda value: value,
    None,
    "the value, computed with the ->> of 0.3.0",
    operation=Operation.WITH_QUOTES,
    is_internal=True,
    shown_as="{0}",
)


# ---- tests


def _has_any(document: object, keys: list[str | None]) -> bool:
    return not _own_keys(document).isdisjoint(keys)


def _has_all(document: object, keys: list[str | None]) -> bool:
    return _own_keys(document) >= {*keys} - {None}


def _own_keys(document: object) -> AbstractSet[object]:
    """Those of an object, the texts of an array, or a text itself."""
    if isinstance(document, dict):
        return document.keys()
    return set(_names(document if isinstance(document, list) else [document]))


def _names(keys: Iterable[object]) -> list[str]:
    return [key for key in keys if isinstance(key, str)]


def _keys_of(part: object) -> list[str]:
    return _names(part) if isinstance(part, dict) else []


_containment = partial(_register, arguments=(JSON, JSON), result=BOOL, limits_itself=True)
_contains = partial(_containment, python=kernels.contains, members=_keys_of)
_is_contained = partial(_containment, python=lambda a, b: kernels.contains(b, a))
_contains("@>", summary="whether the first document contains the second", operation=Operation.CONTAINS, commutator="<@")
_is_contained(
    "<@", summary="whether the second document contains the first", operation=Operation.CONTAINED, commutator="@>"
)
_contains("jsonb_contains", summary="the operator @>")
_is_contained("jsonb_contained", summary="the operator <@")
for _name in ("?", "jsonb_exists"):
    _register(
        _name,
        (JSON, TEXT),
        BOOL,
        kernels.has_key,
        None,
        "whether the document has the key, or the text as an element",
        operation=Operation.HAS_KEY,
        members=_first_step,
    )
for _name in ("?|", "jsonb_exists_any"):
    _register(
        _name,
        (JSON, TEXTS),
        BOOL,
        _has_any,
        None,
        "whether the document has any of the keys",
        any_of="?",
        members=_names,
        is_linear=True,
    )
for _name in ("?&", "jsonb_exists_all"):
    _register(
        _name,
        (JSON, TEXTS),
        BOOL,
        _has_all,
        None,
        "whether the document has all of the keys",
        all_of="?",
        members=_names,
        is_linear=True,
    )


def _is_json(kinds: tuple[type, ...]) -> Callable[[str], bool]:
    def test(text: str) -> bool:
        try:
            return isinstance(read_json(text), kinds)
        except QueryError:
            return False

    return test


for _name, _kinds in (
    ("is json", (object,)),
    ("is json value", (object,)),
    ("is json object", (dict,)),
    ("is json array", (list,)),
    ("is json scalar", (str, int, Decimal, bool, JsonNull)),
):
    _register(_name, (TEXT,), BOOL, _is_json(_kinds), None, "whether the text is valid JSON of the kind")
    _register(
        _name,
        (JSON,),
        BOOL,
        lambda value, kinds=_kinds: isinstance(value, kinds),
        None,
        "whether the document is of the kind",
    )

_register(
    "jsonb_typeof",
    (JSON,),
    TEXT,
    kernels.kind_of,
    None,
    "object, array, string, number, boolean or null",
    operation=Operation.KIND_OF,
    members=tuple,
    is_linear=True,
)


def _array_length(document: object) -> int:
    if not isinstance(document, list):
        what = "non-array" if isinstance(document, dict) else "scalar"
        raise InvalidParameterValue(f"cannot get array length of a {what}")
    return len(document)


_register(
    "jsonb_array_length",
    (JSON,),
    INT,
    _array_length,
    None,
    "the number of elements",
    operation=Operation.ELEMENT_COUNT,
    is_linear=True,
)


# ---- changed documents

_register(
    ("||", "jsonb_concat"),
    (JSON, JSON),
    JSON,
    kernels.concatenate_documents,
    None,
    "two objects merged, two arrays joined",
    is_linear=True,
)
_register(
    ("-", "jsonb_delete"),
    (JSON, TEXT),
    JSON,
    kernels.without_key,
    None,
    "the document without a key, or without elements equal to the text",
    is_linear=True,
)
_register("-", (JSON, TEXTS), JSON, kernels.without_keys, None, "the document without the keys", is_linear=True)
_register(
    ("-", "jsonb_delete"),
    (JSON, INT),
    JSON,
    documents.without_element,
    None,
    "the array without one element",
    is_linear=True,
)
_register(
    ("#-", "jsonb_delete_path"),
    (JSON, TEXTS),
    JSON,
    kernels.without_path,
    None,
    "the document without the value at a path",
    is_linear=True,
)


def _set(document: object, path: list[str | None], value: object, creates: bool = True) -> object:
    return kernels.with_path(document, path, value, "set" if creates else "replace")


def _insert(document: object, path: list[str | None], value: object, is_after: bool = False) -> object:
    return kernels.with_path(document, path, value, "after" if is_after else "before")


def _set_lax(
    document: object,
    path: list[str | None] | None,
    value: object,
    creates: bool | None = True,
    null_treatment: str | None = "use_json_null",
) -> object:
    if document is None or path is None or creates is None:
        return None
    if null_treatment is None:
        raise InvalidParameterValue(_NULL_TREATMENTS)
    if value is not None:
        return _set(document, path, value, creates)
    match null_treatment:
        case "use_json_null":
            return _set(document, path, outer(None), creates)
        case "delete_key":
            return kernels.without_path(document, path)
        case "return_target":
            return document
        case "raise_exception":
            raise NullValueNotAllowed("JSON value must not be null")
    raise InvalidParameterValue(_NULL_TREATMENTS)


_NULL_TREATMENTS = 'null_value_treatment must be "delete_key", "return_target", "use_json_null", or "raise_exception"'
_register(
    "jsonb_set",
    (JSON, TEXTS, JSON, BOOL),
    JSON,
    _set,
    None,
    "the document with a new value at a path",
    optional=1,
    is_linear=True,
)
_register(
    "jsonb_set_lax",
    (JSON, TEXTS, JSON, BOOL, TEXT),
    JSON,
    _set_lax,
    None,
    "jsonb_set() that also takes NULL",
    optional=2,
    is_strict=False,
)
_register(
    "jsonb_insert",
    (JSON, TEXTS, JSON, BOOL),
    JSON,
    _insert,
    None,
    "the document with a value inserted at a path",
    optional=1,
    is_linear=True,
)
_register(
    "jsonb_strip_nulls",
    (JSON,),
    JSON,
    kernels.without_nulls,
    None,
    "the document without fields that are null",
    is_linear=True,
)
_register("jsonb_pretty", (JSON,), TEXT, documents.pretty, None, "the document as indented text")


# ---- documents as rows


def _pairs(name: str, convert: Callable[[object], object]) -> Callable[[object], list[tuple[str, object]]]:
    def python(document: object) -> list[tuple[str, object]]:
        if not isinstance(document, dict):
            raise InvalidParameterValue(f"cannot call {name} on a non-object")
        return [(key, convert(document[key])) for key in keys_in_order(document)]

    return python


def _keys(document: object) -> list[str]:
    if not isinstance(document, dict):
        what = "an array" if isinstance(document, list) else "a scalar"
        raise InvalidParameterValue(f"cannot call jsonb_object_keys on {what}")
    return keys_in_order(document)


def _table(
    name: str,
    python: Callable[..., object],
    result: Type,
    summary: str,
    operation: Operation,
    columns: tuple[tuple[str, Type], ...] = (),
) -> None:
    register(
        Overload(
            name,
            FunctionKind.TABLE,
            (JSON,),
            result,
            python,
            summary=summary,
            columns=columns,
            operation=operation,
            is_linear=True,
        )
    )


_table("jsonb_array_elements", kernels.elements, JSON, "a row for each element", Operation.EACH_ELEMENT)
_table(
    "jsonb_array_elements_text",
    kernels.element_texts,
    TEXT,
    "... as text",
    Operation.EACH_ELEMENT,
)
_table("jsonb_object_keys", _keys, TEXT, "a row for each key", Operation.EACH_KEY)
for _name, _convert, _value_type, _summary in (
    ("jsonb_each", outer, JSON, "a row for each field"),
    ("jsonb_each_text", text_of, TEXT, "... as text"),
):
    _table(
        _name,
        _pairs(_name, _convert),
        _value_type,
        _summary,
        Operation.EACH_FIELD,
        (("key", TEXT), ("value", _value_type)),
    )
