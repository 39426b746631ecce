"""The rows of the root that say which tables are on their way into the groups (copier.py).

    m | "move" | table id      a token of 8 bytes, then the ids of which the groups may have copies; empty: it is over

A copy is a key in a group whose id has no rule. Nothing may read it.
"""

from __future__ import annotations

import os
from collections.abc import Iterable
from typing import TYPE_CHECKING, Final

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core._ext.storage.transactions import TransactionKeySpace
from phantomdb.core.storage.sharding.rules import ID_BYTES

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.engine import Engine
    from phantomdb.core._ext.storage.transactions import TransactionCore

PREFIX: Final = 0x6D  # b"m"
TOKEN_BYTES: Final = 8
_START, _STOP = b"move", b"movf"


def key_of(table: int) -> bytes:
    return _START + table.to_bytes(ID_BYTES)


def ids_in(row: bytes) -> set[int]:
    return {int.from_bytes(row[at : at + ID_BYTES]) for at in range(TOKEN_BYTES, len(row), ID_BYTES)}


def pending(engine: Engine, snapshot: int = 0) -> dict[int, bytes]:
    """Returns the rows of the moves that are not over, by table."""
    with KeySpace(engine, PREFIX).snapshot_at(snapshot) as rows:
        return {int.from_bytes(key[len(_START) :]): row for key, row in rows.scan(_START, _STOP) if row}


def row_of(core: TransactionCore, table: int) -> bytes:
    return TransactionKeySpace(core, PREFIX).get(key_of(table)) or b""


def begin(core: TransactionCore, table: int, ids: Iterable[int] = ()) -> bytes:
    """Begins a move anew, and returns its row. The new token stops whoever has worked on the move so far."""
    numbers = sorted(ids_in(row_of(core, table)).union(ids))
    row = os.urandom(TOKEN_BYTES) + b"".join([number.to_bytes(ID_BYTES) for number in numbers])
    TransactionKeySpace(core, PREFIX).put(key_of(table), row)
    return row


def end(core: TransactionCore, table: int) -> None:
    """Ends a move whose copies are gone, or get their rules in this transaction."""
    TransactionKeySpace(core, PREFIX).put(key_of(table), b"")


def is_begun_by(core: TransactionCore, table: int) -> bool:
    return any(row for _, row in TransactionKeySpace(core, PREFIX).own_writes(key_of(table), key_of(table) + b"\0"))


def is_one_ended_by(core: TransactionCore) -> bool:
    return any(not row for _, row in TransactionKeySpace(core, PREFIX).own_writes(_START, _STOP))
