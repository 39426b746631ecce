"""Reads the bodies of requests, and decodes those of very many values without holding up the other threads.

A decoder in C keeps the GIL until it has finished, so a thread of its own does not help the event loop. For a request
with a budget, a text of very many values goes to json's decoder in Python, which is slower and lets the others run.

Fractions are doubles, but one that a double would change is a Decimal. A scan tells whether a text has any.
"""

from __future__ import annotations

import json
import json.scanner
from typing import Any, TypeVar

import msgspec
from starlette.requests import ClientDisconnect, Request

from phantomdb.query._ext.text import long_fractions
from phantomdb.query.support.budgets import current_budget
from phantomdb.query.values.json import read_fraction

T = TypeVar("T")
MANY_VALUES = 100_000  # a decoder in C takes about 10 ms for so many


async def body_of(request: Request) -> bytearray:
    """Unlike Request.body() it makes no copy, and the request does not keep the result. Raises ClientDisconnect."""
    text = bytearray()
    while (message := await request.receive())["type"] == "http.request":
        text += message.get("body", b"")
        if not message.get("more_body", False):
            return text
    raise ClientDisconnect


class _InPython(json.JSONDecoder):
    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self.scan_once = json.scanner.py_make_scanner(self)  # type: ignore[attr-defined]


def decoder_for(text: bytes | bytearray) -> type[json.JSONDecoder]:
    """The argument `cls` of json.loads()."""
    if current_budget() is None or text.count(b",") + text.count(b"[") <= MANY_VALUES:
        return json.JSONDecoder
    return _InPython


def has_decimals(text: bytes | bytearray) -> bool:
    """Whether a double would change a number of the text. The long numbers that programs write, as in an embedding, are
    the shortest texts of doubles: read and written again, they are the same."""
    if not (numbers := long_fractions(text)):
        return False
    try:
        return long_fractions(msgspec.json.encode(msgspec.json.decode(b"[%b0]" % numbers))) != numbers
    except msgspec.DecodeError:  # out of range
        return True


def decode_typed(decoder: msgspec.json.Decoder[T], text: bytes | bytearray) -> T:
    """decoder.decode(text), with the same errors, and with exact numbers."""
    class_ = decoder_for(text)
    if class_ is json.JSONDecoder and not has_decimals(text):
        return decoder.decode(text)
    msgspec.json.decode(text, type=msgspec.Raw)  # builds nothing, and refuses what only json would take
    try:
        value = json.loads(text, cls=class_, parse_float=read_fraction)
    except ValueError as error:
        raise msgspec.DecodeError(str(error)) from None
    typed: T = msgspec.convert(value, decoder.type)
    return typed
