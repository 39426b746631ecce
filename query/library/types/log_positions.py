"""pg_lsn, a position in the log, and the functions by which monitors measure how fast the log grows."""

from __future__ import annotations

import re
import struct
from decimal import Decimal
from functools import partial

from phantomdb.query import context
from phantomdb.query.errors import FeatureNotSupported, InvalidTextRepresentation
from phantomdb.query.functions.registry import Volatility, scalar
from phantomdb.query.types import DataType
from phantomdb.query.types.registry import register
from phantomdb.query.values import NUMERIC, TIMESTAMPTZ

_BINARY = struct.Struct(">Q")


def _text(position: int) -> str:
    return f"{position >> 32:X}/{position & 0xFFFFFFFF:X}"


def _number(text: str) -> int:
    high, _, low = text.partition("/")
    return int(high, 16) << 32 | int(low, 16)


@register
class LogPosition(DataType):
    name, oid, array_oid = "pg_lsn", 3220, 3221
    size, is_guessed_last = 8, True

    def parse(self, text: str) -> str:
        if not re.fullmatch(r"[0-9A-Fa-f]{1,8}/[0-9A-Fa-f]{1,8}", text):
            raise InvalidTextRepresentation(f'invalid input syntax for type pg_lsn: "{text}"')
        return _text(_number(text))

    def key(self, value: str) -> bytes:
        return _BINARY.pack(_number(value))

    def send(self, value: str, encoding: str) -> bytes:
        return self.key(value)

    def receive(self, data: bytes, encoding: str) -> str:
        return _text(*_BINARY.unpack(data))


PG_LSN = LogPosition.declare()


def _current(statistic: str) -> str:
    if (caller := context.caller()) is None:
        raise FeatureNotSupported("this function needs a session")
    return _text(caller[0].engine.store.stats()[statistic])


for _name in ("-", "pg_wal_lsn_diff"):
    scalar(
        _name, (PG_LSN, PG_LSN), NUMERIC, lambda a, b: Decimal(_number(a) - _number(b)), None, "the bytes between two"
    )
_changing = partial(scalar, volatility=Volatility.VOLATILE, is_harmless=True)
for _name in ("pg_current_wal_lsn", "pg_current_wal_insert_lsn"):
    _changing(_name, (), PG_LSN, partial(_current, "log_end_lsn"), None, "the end of this node's log")
_changing("pg_current_wal_flush_lsn", (), PG_LSN, partial(_current, "log_durable_lsn"), None, "how far it is on disk")
for _name, _type in (
    ("pg_last_wal_receive_lsn", PG_LSN),
    ("pg_last_wal_replay_lsn", PG_LSN),
    ("pg_last_xact_replay_timestamp", TIMESTAMPTZ),
):
    _changing(_name, (), _type, lambda: None, None, "NULL, since there is no recovery")
