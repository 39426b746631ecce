"""Ranks of rows and arrays: bytes that compare as the values do.

Labels of enumerations, addresses, times with a zone and rows are texts whose order is not that of the values, and
(1.0) equals (1.00). The plan builder compares such rows, and arrays of such values, by their ranks.

    row, array     for each field or element 01 and its rank, or 02 for NULL; then 00
    others         as in keys (core/_ext/values/key_tuple.pyx), so that no rank is a prefix of another
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from decimal import Decimal
from functools import lru_cache
from itertools import repeat
from typing import Any

from phantomdb.core._ext.values.key_tuple import KeyCodec
from phantomdb.core.values import TIMETZ, Kind, Type
from phantomdb.core.values.addresses import address_key
from phantomdb.core.values.casts import fields_of
from phantomdb.core.values.forms import clock_key
from phantomdb.core.values.order_bytes import order_bytes
from phantomdb.core.values.ordering import interval_key

Rank = Callable[[Any], bytes]


@lru_cache(maxsize=256)
def rank_of(type_: Type) -> Rank:
    """The function from a value that is not NULL to its rank."""
    if (composite := type_.composite) is not None:
        of_fields = list(map(rank_of, composite.types))
        return lambda text: _joined(fields_of(text, composite), of_fields)
    if type_.element is not None:
        of_element = rank_of(type_.element)
        return lambda items: _joined(items, repeat(of_element))
    kind, key = _as_key(type_)
    encode = KeyCodec([(int(kind), False, False)]).encode
    return lambda value: encode((key(value),))


def _joined(values: Iterable[Any], ranks: Iterable[Rank]) -> bytes:
    return (
        b"".join([b"\2" if value is None else b"\1" + rank(value) for value, rank in zip(values, ranks, strict=False)])
        + b"\0"
    )


def _as_key(type_: Type) -> tuple[Kind, Callable[[Any], Any]]:
    """A kind that keys can hold, and a conversion to it that keeps order and equality."""
    if type_.enumeration is not None:
        return Kind.INT, type_.enumeration.labels.index
    if type_.form == TIMETZ.form:
        return Kind.INT, clock_key
    if type_.form in ("inet", "cidr"):
        return Kind.TEXT, address_key
    if type_.is_padded:
        return Kind.TEXT, lambda text: text.rstrip(" ")
    if type_.kind is Kind.INTERVAL:
        return Kind.DECIMAL, lambda value: Decimal(interval_key(value))
    if (of_document := order_bytes(type_)) is not None:
        return Kind.BYTES, of_document
    return Kind.TEXT if type_.kind is Kind.NULL else type_.kind, lambda value: value
