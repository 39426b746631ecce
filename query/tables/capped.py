"""The log of a capped collection: the order in which its documents were inserted, and their sizes.

    log id | t                 the totals
    log id | p | position      size and row key of a document; positions count the inserts, from 1
    log id | r | row key       its position

Every insert reads and writes the totals. So two of them never commit side by side: the limits hold at any isolation,
and positions become visible in their order, which lets a reader go on behind the last one that it has seen.

Only the document frontend changes such a collection, since it alone knows the size of a document as BSON. It tells the
log of each change, in the same transaction. All other writers are refused (statement.py).
"""

from __future__ import annotations

import struct
from collections.abc import Iterator
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.core.errors import CorruptionError
from phantomdb.query.catalog.keys import id_prefix, id_range
from phantomdb.query.tables.rows import cover_validated, get_validated
from phantomdb.query.tables.statement import RowStatement

if TYPE_CHECKING:
    from phantomdb.query.catalog.objects import Table
    from phantomdb.query.tables.rows import RowTransaction

_NUMBER = struct.Struct(">Q")
_TOTALS = struct.Struct(">4Q")


class Totals(NamedTuple):
    documents: int = 0
    size: int = 0
    newest: int = 0  # the position of the last insert
    evicted: int = 0  # that of the last document which the limits have removed


class CappedLog:
    """The log in one transaction. It is not subject to rights: whoever may insert also pushes out the oldest."""

    def __init__(self, rows: RowTransaction, table: Table) -> None:
        assert table.cap is not None
        self._rows, self._table, self._cap = rows.unguarded, table, table.cap
        self._space = self._rows.space
        prefix = id_prefix(table.cap.log)
        self._totals_key, self._entries, self._positions = prefix + b"t", prefix + b"p", prefix + b"r"
        self._entries_stop = prefix + b"q"

    # ---- reading

    def totals(self) -> Totals:
        return self._decoded(self._space.get(self._totals_key))

    def row_keys(self, after: int = 0, *, reverse: bool = False) -> Iterator[bytes]:
        """Yields the row keys of the documents behind a position, the oldest first."""
        start = self._entry_key(max(after, self.totals().evicted) + 1)
        return (entry[_NUMBER.size :] for _, entry in self._space.scan(start, self._entries_stop, reverse))

    def position_of(self, row_key: bytes) -> int:
        stored = self._space.get(self._positions + row_key)
        if stored is None or len(stored) != _NUMBER.size:
            raise self._corruption()
        return int.from_bytes(stored)

    def check(self) -> None:
        """Raises CorruptionError if the log does not have each row once, or its totals are wrong."""
        layout, count, size = self._rows.layout(self._table.id), 0, 0
        for key, entry in self._space.scan(self._entries, self._entries_stop):
            row_key = entry[_NUMBER.size :]
            if self._entry_key(self.position_of(row_key)) != key or self._space.get(layout.key_of(row_key)) is None:
                raise self._corruption()
            count, size = count + 1, size + _size_in(entry)
        if self.totals()[:2] != (count, size) or count != sum(1 for _ in self._space.scan(*layout.range())):
            raise self._corruption()

    # ---- writing

    def exclude_writers(self) -> None:
        """Keeps other writers from committing documents that the log does not get, in a collection that has just been
        capped."""
        cover_validated(self._space, *id_range(self._table.id))

    def append(self, row_key: bytes, size: int) -> None:
        """Notes an insert, and removes the oldest documents until the limits hold. The new one stays in any case."""
        totals = self._totals_to_change()
        position = totals.newest + 1
        self._space.put(self._entry_key(position), _NUMBER.pack(size) + row_key)
        self._space.put(self._positions + row_key, _NUMBER.pack(position))
        totals = Totals(totals.documents + 1, totals.size + size, position, totals.evicted)
        self._save(self._evict(totals) if self._is_over(totals) else totals)

    def trim(self) -> None:
        """Removes the oldest documents until the limits hold, which have become smaller."""
        if self._is_over(totals := self._totals_to_change()):
            self._save(self._evict(totals))

    def resize(self, row_key: bytes, size: int) -> None:
        """Notes an update. As in MongoDB, what it adds is made up for by the next insert."""
        key, old_size = self._entry_of(row_key)
        if size != old_size:
            totals = self._totals_to_change()
            self._space.put(key, _NUMBER.pack(size) + row_key)
            self._save(totals._replace(size=totals.size + size - old_size))

    def remove(self, row_key: bytes) -> None:
        """Notes a delete."""
        self._save(self._without(self._totals_to_change(), row_key, *self._entry_of(row_key)))

    def _is_over(self, totals: Totals) -> bool:
        return totals.documents > 1 and (totals.size > self._cap.size or 0 < self._cap.count < totals.documents)

    def _evict(self, totals: Totals) -> Totals:
        statement = RowStatement(self._rows)
        writer = statement.writer(self._table.id, is_maintenance=True)
        for key, entry in self._space.scan(self._entry_key(totals.evicted + 1), self._entries_stop):
            row_key = entry[_NUMBER.size :]
            writer.delete(row_key)
            totals = self._without(totals, row_key, key, _size_in(entry))
            totals = totals._replace(evicted=int.from_bytes(key[len(self._entries) :]))
            if not self._is_over(totals):
                break
        statement.finish()
        return totals

    def _without(self, totals: Totals, row_key: bytes, key: bytes, size: int) -> Totals:
        self._space.delete(key)
        self._space.delete(self._positions + row_key)
        return totals._replace(documents=totals.documents - 1, size=totals.size - size)

    # ---- keys and values

    def _entry_key(self, position: int) -> bytes:
        return self._entries + _NUMBER.pack(position)

    def _entry_of(self, row_key: bytes) -> tuple[bytes, int]:
        """(key, size of the document)"""
        key = self._entry_key(self.position_of(row_key))
        if (entry := self._space.get(key)) is None:
            raise self._corruption()
        return key, _size_in(entry)

    def _totals_to_change(self) -> Totals:
        return self._decoded(get_validated(self._space, self._totals_key))

    def _decoded(self, stored: bytes | None) -> Totals:
        if stored is not None and len(stored) != _TOTALS.size:
            raise self._corruption()
        return Totals() if stored is None else Totals(*_TOTALS.unpack(stored))

    def _save(self, totals: Totals) -> None:
        self._space.put(self._totals_key, _TOTALS.pack(*totals))

    def _corruption(self) -> CorruptionError:
        return CorruptionError(f'the log of the capped collection "{self._table.name}" disagrees with its documents')


def _size_in(entry: bytes) -> int:
    return int.from_bytes(entry[: _NUMBER.size])
