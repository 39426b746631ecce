"""hashtext(), hashint8() and the like, with PostgreSQL's values."""

from __future__ import annotations

import math
import struct
from collections.abc import Callable
from functools import partial
from typing import Any

from mmh3 import hash128

from phantomdb.query.errors import InvalidParameterValue
from phantomdb.query.functions.registry import scalar
from phantomdb.query.library._ext.values import seeded_hash
from phantomdb.query.values import BIGINT, BYTES, DOUBLE, INT, REAL, SMALLINT, TEXT

_MASK = 0xFFFFFFFF


def _of_text(text: str, seed: int) -> int:
    return seeded_hash(text.encode(), seed)


def _of_integer(number: int, seed: int) -> int:
    """Equal integers of any size have the same hash."""
    high = (number if number >= 0 else ~number) >> 32
    return seeded_hash(((number ^ high) & _MASK).to_bytes(4, "little"), seed)


def _of_float(number: float, seed: int) -> int:
    """Both zeros have the same hash, and so have all NaNs."""
    return seeded_hash(struct.pack("<d", math.nan if math.isnan(number) else number), seed) if number else seed


def _signed(of: Callable[[Any, int], int], bits: int, value: object, seed: int = 0) -> int:
    half = 1 << bits - 1
    return (of(value, seed % (1 << 64)) + half) % (2 * half) - half


for _name, _type, _of in (
    ("hashtext", TEXT, _of_text),
    ("hashint2", SMALLINT, _of_integer),
    ("hashint4", INT, _of_integer),
    ("hashint8", BIGINT, _of_integer),
    ("hashfloat4", REAL, _of_float),
    ("hashfloat8", DOUBLE, _of_float),
):
    scalar(
        _name,
        (_type,),
        INT,
        partial(_signed, _of, 32),
        None,
        "a hash of the value, as a number for advisory locks",
        is_linear=True,
    )
    scalar(
        f"{_name}extended",
        (_type, BIGINT),
        BIGINT,
        partial(_signed, _of, 64),
        None,
        "a hash of 64 bits, by a seed",
        is_linear=True,
    )


def _lot(row_key: bytes, seed: float | None) -> float:
    """Stands in for random() in TABLESAMPLE ... REPEATABLE."""
    if seed is None:
        raise InvalidParameterValue("TABLESAMPLE REPEATABLE parameter cannot be null")
    return (hash128(struct.pack("<d", seed + 0.0) + row_key, signed=False) >> 75) / (1 << 53)


scalar(
    "lot of a row",
    (BYTES, DOUBLE),
    DOUBLE,
    _lot,
    None,
    "a number from 0 to 1 that follows from a row's key and a seed",
    is_strict=False,
    is_internal=True,
)
