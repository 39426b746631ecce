"""The values of the type json, which are stored as their text.

A document that a program passes may hold scalars that a text would not give back: floats, dates, bytes, object ids.
Such a scalar is stored with marks around it, which carry its encoding (_ext/values/document) in base64:

    {"price": 9.99}   is stored as   {"price": <START>9.99<ENCODED>A3sUrkfh+iNA<END>}

The marks are control characters, which valid JSON never contains. They travel with the scalar into parts and
aggregates of the value. Python programs get the scalar back; every text form is written without the marks.
"""

from __future__ import annotations

import json
from binascii import a2b_base64, b2a_base64
from decimal import Decimal
from operator import itemgetter
from typing import Any

import msgspec

from phantomdb.core._ext.values.document import decode, encode
from phantomdb.core.support.pattern import pattern
from phantomdb.core.values import JSON_NULL, JsonNull
from phantomdb.core.values.json import keys_in_order, read_int, read_number, scalar_text, written

START, _ENCODED, _END = "\1", "\2", "\3"
_MARKED = pattern(f"{START}([^{_ENCODED}]*){_ENCODED}([^{_END}]*){_END}")
_DECODER = msgspec.json.Decoder(float_hook=read_number)


def unmarked(stored: str) -> str:
    """Returns the JSON text of a stored value."""
    return _MARKED.sub(itemgetter(1), stored) if START in stored else stored


def read_stored(stored: str) -> Any:
    """Returns the document that a stored value means; JSON_NULL for null. Of equal keys the last one counts."""
    try:
        document = _read_marked(stored) if START in stored else _DECODER.decode(stored)
    except msgspec.DecodeError:  # a whole number of thousands of digits
        document = _read_marked(stored)
    return JSON_NULL if document is None else document


def _read_marked(stored: str) -> Any:
    """Each marked scalar is replaced by NaN, which valid JSON lacks, and for which the decoder asks a function."""
    pieces = _MARKED.split(stored)
    encodings = iter(pieces[2::3])
    return json.loads(
        "NaN".join(pieces[::3]),
        parse_float=read_number,
        parse_int=read_int,
        parse_constant=lambda _: decode(a2b_base64(next(encodings))),
    )


def _marked(scalar: object) -> str:
    text = scalar_text(scalar)
    is_read_back = isinstance(scalar, JsonNull | str) or (type(scalar) is Decimal and "." in text)
    return (
        text if is_read_back else f"{START}{text}{_ENCODED}{b2a_base64(encode(scalar), newline=False).decode()}{_END}"
    )


def store_jsonb(document: object) -> str:
    """Returns the stored value whose text is that of the jsonb."""
    return written(document, keys_in_order, _marked)


def store_in_order(document: object) -> str:
    """Returns the stored value for a program's document, whose keys keep their order."""
    return written(document, iter, _marked)
