"""The extension hstore: a set of keys, each with a text or NULL.

It is stored as the text that PostgreSQL writes, with the shorter keys first: "a"=>"1", "bc"=>NULL. Python programs get
a dict.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Callable, Iterable, Sequence
from decimal import Decimal
from typing import Any

from phantomdb.query._ext.text import write_record
from phantomdb.query.errors import (
    ArraySubscriptError,
    DatatypeMismatch,
    InvalidParameterValue,
    NullValueNotAllowed,
    SyntaxFailure,
)
from phantomdb.query.functions import registry
from phantomdb.query.functions.registry import FunctionKind, Like, Overload, scalar
from phantomdb.query.library._ext.values import pairs_of, write_pairs
from phantomdb.query.support.encodings import decoded, encoded
from phantomdb.query.types import Cast, Context, DataType, Kind
from phantomdb.query.types.registry import register
from phantomdb.query.values import BOOL, JSON, TEXT, Type, array
from phantomdb.query.values.casts import cast
from phantomdb.query.values.records import read_record

Pairs = dict[str, str | None]
Texts = list[str | None]

_QUOTED = r'"((?:[^"\\]++|\\.)*+)"'
_PAIR = re.compile(
    rf"""\s*+(?:{_QUOTED}|(?!")((?:[^\s=\\]|\\.)++))\s*+=>\s*+
         (?:{_QUOTED}|(?!")((?:[^\s\\]|\\.)(?:[^\s,\\]|\\.)*+))\s*+(?:,\s*+|\Z)""",
    re.DOTALL | re.VERBOSE | re.ASCII,
)
_ESCAPE = re.compile(r"\\(.)", re.DOTALL)
_JSON_NUMBER = re.compile(r"-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][-+]?[0-9]{1,4})?")
_NULL_SIZE = b"\xff\xff\xff\xff"


@register
class Hstore(DataType):
    name, oid, array_oid = "hstore", 14010, 14011
    extension = "hstore"

    def parse(self, text: str) -> str:
        pairs: list[tuple[str, str | None]] = []
        at = 0 if text.strip() else len(text)
        while at < len(text):
            if (match := _PAIR.match(text, at)) is None:
                raise SyntaxFailure(
                    f'syntax error in hstore at position {at}: expected key=>value, not "{text[at:][:40]}"'
                )
            quoted_key, key, quoted_value, value = match.groups("")
            is_null = _unescaped(value).upper() == "NULL"
            pairs.append((_unescaped(quoted_key or key), None if is_null else _unescaped(quoted_value or value)))
            at = match.end()
        return _of_pairs(pairs)

    def send(self, value: str, encoding: str) -> bytes:
        pairs = pairs_of(value)
        parts = [len(pairs).to_bytes(4)]
        for text in _flat(pairs):
            data = encoded(text or "", encoding)
            parts.append(_NULL_SIZE if text is None else len(data).to_bytes(4) + data)
        return b"".join(parts)

    def receive(self, data: bytes, encoding: str) -> str:
        texts: Texts = []
        at = 4
        while at < len(data):
            size, at = int.from_bytes(data[at : at + 4], signed=True), at + 4
            texts.append(None if size < 0 else decoded(data[at : at + size], encoding))
            at += max(size, 0)
        if at != len(data) or len(texts) != 2 * int.from_bytes(data[:4]):
            raise ValueError
        return _of_array(texts)

    def cast_from(self, source: Type) -> Cast | None:
        if source.element is not None and source.innermost.is_text:
            return Cast(Context.EXPLICIT, _of_array)
        return Cast(Context.ASSIGNMENT, _of_object) if source.kind is Kind.JSON else None

    def cast_to(self, target: Type) -> Cast | None:
        return Cast(Context.EXPLICIT, pairs_of) if target.kind is Kind.JSON else None

    def to_python(self, value: str) -> Pairs:
        return pairs_of(value)

    to_json = to_python


HSTORE = Hstore.declare()
_TEXTS = array(TEXT)
_MATRIX = array(_TEXTS)


def _unescaped(text: str) -> str:
    return _ESCAPE.sub(r"\1", text) if "\\" in text else text


def _flat(pairs: Pairs) -> Texts:
    return [text for pair in pairs.items() for text in pair]


# -------------------------------------------------------------------- making an hstore


def _of_pairs(pairs: Iterable[Sequence[str | None]]) -> str:
    """The first value of a key counts. Raises NullValueNotAllowed."""
    first: Pairs = {}
    for key, value in pairs:
        if key is None:
            raise NullValueNotAllowed("null value not allowed for hstore key")
        first.setdefault(key, value)
    return write_pairs(first)


def _of_pair(key: str | None, value: str | None) -> str | None:
    return None if key is None else write_pairs({key: value})


def _of_array(items: list[Any]) -> str:
    """Takes keys and values in turns, or rows of a key and a value."""
    if items and isinstance(items[0], list):
        if any(len(row) != 2 for row in items):
            raise ArraySubscriptError("array must have two columns")
        if isinstance(items[0][0], list):
            raise ArraySubscriptError("wrong number of array subscripts")
        return _of_pairs(items)
    if len(items) % 2:
        raise ArraySubscriptError("array must have even number of elements")
    return _of_pairs(zip(items[::2], items[1::2], strict=True))


def _of_object(document: object) -> str:
    """A dict that a program passes is JSON. Raises InvalidParameterValue if it has other values than texts and None."""
    if not isinstance(document, dict) or not all(
        value is None or isinstance(value, str) for value in document.values()
    ):
        raise InvalidParameterValue("an hstore takes an object whose values are strings or null")
    return write_pairs(document)


def _of_arrays(keys: Texts | None, values: Texts | None) -> str | None:
    if keys is None:
        return None
    if values is not None and len(values) != len(keys):
        raise ArraySubscriptError("arrays must have same bounds")
    return _of_pairs(zip(keys, values or [None] * len(keys), strict=True))


def _of_row(types: Sequence[Type], row: str | None) -> str:
    assert types[0].composite is not None
    names = types[0].composite.names
    return _of_pairs(zip(names, [None] * len(names) if row is None else read_record(row), strict=False))


def _hstore_for_row(types: Sequence[Type]) -> Type | None:
    return None if types[0].composite is None else HSTORE


def _populated(types: Sequence[Type], row: str | None, stored: str | None) -> str | None:
    """The row with those fields replaced that the hstore has as keys."""
    if (composite := types[0].composite) is None:
        raise DatatypeMismatch("first argument must be a rowtype")
    if stored is None:
        return row
    pairs, before = pairs_of(stored), [None] * len(composite.names) if row is None else read_record(row)
    text = write_record([pairs.get(name, field) for name, field in zip(composite.names, before, strict=False)])
    checked: str = cast(text, TEXT, types[0])
    return checked


# -------------------------------------------------------------------- operations


def _value_at(stored: str, key: str) -> str | None:
    return _pairs_for(stored, key).get(key)


def _pairs_for(stored: str, key: str) -> Pairs:
    """Returns the pair with that key, if there is one, and perhaps others."""
    # In a text without escapes, a closing quote is followed by = or a comma, so any other opens a key or a value.
    if "\\" in stored or '"' in key or key[:1] in "=,":
        return pairs_of(stored)
    if (start := stored.find(f'"{key}"=>')) < 0:
        return {}
    start += len(key) + len('""=>')
    return {key: stored[start + 1 : stored.index('"', start + 1)] if stored[start] == '"' else None}


def _values_at(stored: str, keys: Texts) -> Texts:
    pairs = pairs_of(stored)
    return [None if key is None else pairs.get(key) for key in keys]


def _slice(stored: str, keys: Texts) -> str:
    pairs = pairs_of(stored)
    return write_pairs({key: pairs[key] for key in keys if key is not None and key in pairs})


def _without(stored: str, keys: Texts) -> str:
    pairs = pairs_of(stored)
    for key in keys:
        if key is not None:
            pairs.pop(key, None)
    return write_pairs(pairs)


def _without_pairs(stored: str, other: str) -> str:
    return write_pairs(dict(pairs_of(stored).items() - pairs_of(other).items()))


def _with_value(stored: str | None, key: str | None, value: str | None) -> str:
    if key is None:
        raise NullValueNotAllowed("hstore subscript in assignment must not be null")
    return write_pairs({**pairs_of(stored or ""), key: value})


def _contains(stored: str, other: str) -> bool:
    return pairs_of(stored).items() >= pairs_of(other).items()


def _has_any(stored: str, keys: Texts) -> bool:
    return not pairs_of(stored).keys().isdisjoint(keys)


def _has_all(stored: str, keys: Texts) -> bool:
    return {None, *pairs_of(stored)}.issuperset(keys)


def _guessed(text: str | None) -> object:
    """The JSON value that a text looks like."""
    if text in ("t", "f"):
        return text == "t"
    if text is None or (number := _JSON_NUMBER.fullmatch(text)) is None:
        return text
    return Decimal(text) if number[2] or number[3] else int(Decimal(text))


def _loose_json(stored: str) -> dict[str, object]:
    return {key: _guessed(value) for key, value in pairs_of(stored).items()}


def _define(
    names: str,
    arguments: tuple[Type | Like, ...],
    result: Any,
    python: Callable[..., object],
    summary: str,
    **more: Any,
) -> None:
    for name in names.split():
        scalar(name, arguments, result, python, None, summary, extension=Hstore.extension, **more)


_define("hstore tconvert", (TEXT, TEXT), HSTORE, _of_pair, "an hstore of one key", is_strict=False)
_define("hstore", (_TEXTS, _TEXTS), HSTORE, _of_arrays, "an hstore of keys and their values", is_strict=False)
_define("hstore", (_TEXTS,), HSTORE, _of_array, "an hstore of keys and values in turns")
_define("hstore", (_MATRIX,), HSTORE, _of_array, "an hstore of pairs")
_define("hstore", (Like.SINGLE,), _hstore_for_row, _of_row, "an hstore of a row", is_strict=False, takes_types=True)
_define(
    "populate_record #=",
    (Like.SINGLE, HSTORE),
    operator.itemgetter(0),
    _populated,
    "the row with the values of the hstore in its fields",
    is_strict=False,
    takes_types=True,
)
_define("-> fetchval", (HSTORE, TEXT), TEXT, _value_at, "a key's value")
_define("subscript", (HSTORE, TEXT), TEXT, _value_at, "hstore[key]", is_internal=True, shown_as="{0}[{1}]")
_define("-> slice_array", (HSTORE, _TEXTS), _TEXTS, _values_at, "the values of these keys")
_define("slice", (HSTORE, _TEXTS), HSTORE, _slice, "the pairs of these keys")
_define(
    "? exist isexists",
    (HSTORE, TEXT),
    BOOL,
    lambda stored, key: key in _pairs_for(stored, key),
    "whether it has the key",
)
_define("?| exists_any", (HSTORE, _TEXTS), BOOL, _has_any, "whether it has one of the keys")
_define("?& exists_all", (HSTORE, _TEXTS), BOOL, _has_all, "whether it has all of the keys")
_define(
    "defined isdefined",
    (HSTORE, TEXT),
    BOOL,
    lambda stored, key: pairs_of(stored).get(key) is not None,
    "whether the key has a value that is not NULL",
)
_define("- delete", (HSTORE, TEXT), HSTORE, lambda stored, key: _without(stored, [key]), "without the key")
_define("- delete", (HSTORE, _TEXTS), HSTORE, _without, "without the keys")
_define("- delete", (HSTORE, HSTORE), HSTORE, _without_pairs, "without the pairs of the second")
_define(
    "|| hs_concat",
    (HSTORE, HSTORE),
    HSTORE,
    lambda a, b: write_pairs(pairs_of(a) | pairs_of(b)),
    "the pairs of both; the second one's values win",
)
_define("@>", (HSTORE, HSTORE), BOOL, _contains, "whether it has all pairs of the second", commutator="<@")
_define(
    "<@", (HSTORE, HSTORE), BOOL, lambda a, b: _contains(b, a), "whether the second has all its pairs", commutator="@>"
)
_define("akeys", (HSTORE,), _TEXTS, lambda stored: list(pairs_of(stored)), "the keys")
_define("avals", (HSTORE,), _TEXTS, lambda stored: list(pairs_of(stored).values()), "the values")
_define("%% hstore_to_array", (HSTORE,), _TEXTS, lambda stored: _flat(pairs_of(stored)), "keys and values in turns")
_define(
    "%# hstore_to_matrix", (HSTORE,), _MATRIX, lambda stored: list(map(list, pairs_of(stored).items())), "the pairs"
)
_define("hstore_to_json hstore_to_jsonb", (HSTORE,), JSON, pairs_of, "a JSON object whose values are strings")
_define(
    "hstore_to_json_loose hstore_to_jsonb_loose",
    (HSTORE,),
    JSON,
    _loose_json,
    "a JSON object with numbers and booleans where the values look like them",
)
scalar(
    "with element",
    (HSTORE, TEXT, TEXT),
    HSTORE,
    _with_value,
    None,
    "pairs[key] = value",
    is_strict=False,
    is_internal=True,
)

for _name, _rows, _columns, _summary in (
    ("skeys", lambda stored: list(pairs_of(stored)), (), "a row for each key"),
    ("svals", lambda stored: list(pairs_of(stored).values()), (), "a row for each value"),
    ("each", lambda stored: list(pairs_of(stored).items()), (("key", TEXT), ("value", TEXT)), "a row for each pair"),
):
    registry.register(
        Overload(
            _name,
            FunctionKind.TABLE,
            (HSTORE,),
            TEXT,
            _rows,
            summary=_summary,
            columns=_columns,
            extension=Hstore.extension,
        )
    )
