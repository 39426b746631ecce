"""The table reader: the one place in Python where stored bytes become rows, and where rows are hidden.

    key, record  ->  large values put in  ->  values in the order of the columns  ->  left out if expired

A caller chooses by the class. A RowTransaction (rows.py) gives the rows that are alive at its time. StoredRows gives
the expired ones as well, for work that must agree with the store: feeds, index entries, locks and sizes.

Plans read through the compiled RowReader instead (TableLayout.reader()), with `expiry_sources` for their life test.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, ClassVar, Final

from msgspec import Struct

from phantomdb.query._ext.rows import LargeValues, tag_count
from phantomdb.query.indexes.keys import ID_BYTES, Row

if TYPE_CHECKING:
    import datetime

    from phantomdb.core._ext.storage.engine import Reader
    from phantomdb.core._ext.storage.transactions import TransactionKeySpace
    from phantomdb.query._ext.rows import LargeValueSource
    from phantomdb.query.tables.layout import TableLayout

FETCHED_ROWS = 256  # by one request to the store
is_partial: Final = tag_count  # whether a record has parts under other keys, and so needs the snapshot that gave it


class TableReader:
    """Reads the rows of any table in `space`. Rows that have expired at `now` are missing; None: no row is."""

    __slots__ = ()

    if TYPE_CHECKING:

        @property
        def space(self) -> TransactionKeySpace | Reader: ...
        @property
        def now(self) -> datetime.datetime | None: ...

    def get(self, layout: TableLayout, row_key: bytes) -> Row | None:
        """The row, or None if it is missing."""
        if (record := self.space.get(key := layout.keys.prefix + row_key)) is None:
            return None
        row = self.decode(layout, key, record)
        return row if layout.expiry is None or (now := self.now) is None or layout.expiry.is_alive(row, now) else None

    def scan(
        self, layout: TableLayout, start: bytes | None = None, stop: bytes | None = None, *, reverse: bool = False
    ) -> Iterator[tuple[bytes, Row]]:
        """(row key, row) between two whole keys."""
        is_alive = self.life_test(layout)
        scan = self.space.scan(start or layout.keys.start, stop or layout.keys.stop, reverse)
        for key, record in scan:
            row = self.decode(layout, key, record, scan)
            if is_alive is None or is_alive(row):
                yield key[ID_BYTES:], row

    def life_test(self, layout: TableLayout) -> Callable[[Row], bool] | None:
        """A function that tells whether a row is still alive; None if all are."""
        if (expiry := layout.expiry) is None or (now := self.now) is None:
            return None
        return lambda row: expiry.is_alive(row, now)

    def expired_keys(self, layout: TableLayout, among: Sequence[bytes] | None = None) -> list[bytes]:
        """The row keys of the expired rows that are still stored: all, or those `among` some. The indexes only propose
        rows, and the rows themselves decide."""
        if (expiry := layout.expiry) is None or (now := self.now) is None:
            return []
        if among is None:
            entries = ((index, entry) for index, keys in expiry.expired(now) for entry in self.space.scan(*keys))
            among = list(dict.fromkeys([index.row_key(*entry) for index, entry in entries]))
        return [key for key, row in StoredRows(self.space).fetch(layout, among) if not expiry.is_alive(row, now)]

    def decode(self, layout: TableLayout, key: bytes, record: bytes, scan: LargeValueSource | None = None) -> Row:
        """The row with a whole key and a record that `space`, or this `scan` of it, has given. Columns that were added
        after the row was written have their `missing` value."""
        if tag_count(record):
            record = LargeValues(scan or self.space).record(key, record, layout.fields_of(layout.positions))
        if layout.dropped_fields:
            return layout.in_column_order(layout.keys.decode(key) + layout.kept_fields(record))
        return layout.in_column_order(layout.keys.decode(key) + layout.record_codec.decode(record, layout.missing))


class StoredRows(Struct, TableReader, frozen=True):
    """All rows of a snapshot or transaction, also those that have expired and wait for the sweeper."""

    space: TransactionKeySpace | Reader
    now: ClassVar[None] = None

    def decoded(self, layout: TableLayout, pairs: Iterable[tuple[bytes, bytes]]) -> list[tuple[bytes, Row]]:
        """(row key, row) for whole keys and records that `space` has given."""
        return [(key[ID_BYTES:], self.decode(layout, key, record)) for key, record in pairs]

    def fetch(self, layout: TableLayout, row_keys: Sequence[bytes]) -> Iterator[tuple[bytes, Row]]:
        """(row key, row) for those of the row keys that have a row, in their order."""
        for first in range(0, len(row_keys), FETCHED_ROWS):
            keys = [layout.keys.prefix + row_key for row_key in row_keys[first : first + FETCHED_ROWS]]
            for key, record in zip(keys, self.space.multi_get(keys), strict=True):
                if record is not None:
                    yield key[ID_BYTES:], self.decode(layout, key, record)

    def records(self, layout: TableLayout, keys: Sequence[bytes], columns: Container[int]) -> list[bytes | None]:
        """The records at these whole keys, without tags. A large value is NULL unless its id is among `columns`."""
        values, fields = LargeValues(self.space), layout.fields_of(columns)
        return [
            values.record(key, record, fields) if record and tag_count(record) else record
            for key, record in zip(keys, self.space.multi_get(keys), strict=True)
        ]
