"""The values of the type json, which are stored as their text.

A document that a program passes may hold scalars that a text would not give back: floats, dates, bytes, object ids.
Such a scalar is stored with marks around it, which carry its encoding (_ext/codec/document) in base64. A finite float
needs no encoding:

    {"price": 9.99}   is stored as   {"price": <START>9.99<ENCODED><END>}

The marks are control characters, which valid JSON never contains. They travel with the scalar into parts and
aggregates of the value. Python programs get the scalar back; every text form is written without the marks.
"""

from __future__ import annotations

import math
from binascii import a2b_base64, b2a_base64
from decimal import Decimal
from operator import itemgetter
from typing import Any

from phantomdb.core._ext.codec import decode, encode
from phantomdb.query._ext.text import read
from phantomdb.query.errors import StatementTooComplex
from phantomdb.query.support.pattern import pattern
from phantomdb.query.values import JSON_NULL, JsonNull
from phantomdb.query.values.json import DEPTH_MAX, read_int, read_number, scalar_text, written

START, _ENCODED, _END = "\1", "\2", "\3"
_MARKED = pattern(f"{START}([^{START}{_ENCODED}]*){_ENCODED}([^{_END}]*){_END}")


def unmarked(stored: str) -> str:
    """Returns the JSON text of a stored value."""
    return _MARKED.sub(itemgetter(1), stored) if START in stored else stored


def read_stored(stored: str) -> Any:
    """Returns the document that a stored value means; JSON_NULL for null. Of equal keys the last one counts."""
    try:
        document = read(stored, _number, _encoded_scalar)
    except RecursionError:
        raise StatementTooComplex("the JSON document is nested too deeply") from None
    return JSON_NULL if document is None else document


def _number(text: str) -> int | Decimal:
    return read_number(text) if "." in text or "e" in text or "E" in text else read_int(text)


def _encoded_scalar(marked: str) -> object:
    return decode(a2b_base64(marked[marked.index(_ENCODED) + 1 : -1]))


def _marked(scalar: object) -> str:
    if type(scalar) is float and math.isfinite(scalar):
        text = repr(scalar)
        return f"{START}{scalar_text(scalar) if 'e' in text else text}{_ENCODED}{_END}"
    text = scalar_text(scalar)
    if isinstance(scalar, JsonNull | str) or (type(scalar) is Decimal and "." in text):
        return text
    return store_spelled(scalar, text)


def store_spelled(scalar: object, text: str) -> str:
    """Returns the stored value that programs get as the scalar, and that has this text."""
    return f"{START}{text}{_ENCODED}{b2a_base64(encode(scalar), newline=False).decode()}{_END}"


def store_jsonb(document: object) -> str:
    """Returns the stored value whose text is that of the jsonb."""
    return written(document, _marked, sorts_keys=True, depth_max=DEPTH_MAX)


def store_in_order(document: object) -> str:
    """Returns the stored value for a program's document, whose keys keep their order."""
    return written(document, _marked, sorts_keys=False, depth_max=DEPTH_MAX)
