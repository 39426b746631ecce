"""The values that sequences give to the rows of one statement, where a cluster makes them cost more.

taken ahead   A follower asks the leader for the values of many rows at once. The writer then knows their keys too,
              and asks the groups for all of them in one trip (query/_ext/rows/writing/keys_ahead.pyx).
placed        The entry of a primary key lies by the hash of its value, and the row by its tenant. A sequence with a
              cache may skip values, so it gives a row the next one whose entry lies with that row.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from typing import TYPE_CHECKING

from phantomdb.query.catalog.keys import ROWS_PREFIX

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.query.catalog.objects import Sequence as SequenceObject
    from phantomdb.query.catalog.sequences import SequenceStore, Skipping
    from phantomdb.query.tables.layout import TableLayout
    from phantomdb.query.values import Value

PLACED_VALUES_MIN = 1 << 56  # of a sequence that can spare all but one in HASH_SLOT_COUNT
_ROWS = bytes([ROWS_PREFIX])


class SerialsAhead:
    """Stands for the database's sequences in one writer, and gives out the values that it has taken ahead first."""

    def __init__(self, sequences: SequenceStore) -> None:
        self.sequences, self.note, self.next_row_ids = sequences, sequences.note, sequences.next_row_ids
        self.is_remote = sequences.is_remote
        self._ahead: dict[int, tuple[SequenceObject, deque[int]]] = {}

    def add(self, sequence: SequenceObject, values: list[int]) -> None:
        self._ahead.setdefault(sequence.id, (sequence, deque()))[1].extend(values)

    def next(self, sequence: SequenceObject, skipping: Skipping | None = None) -> int:
        _, values = self._ahead.get(sequence.id, (sequence, None))
        return values.popleft() if values else self.sequences.next(sequence, skipping)

    def return_unused(self) -> None:
        """After an error, gives the sequences what no row has got."""
        ahead, self._ahead = self._ahead, {}
        self.sequences.take_back([(sequence, value) for sequence, values in ahead.values() for value in values])


def placed_position(layout: TableLayout, sequences: Sequence[SequenceObject | None]) -> int:
    """The position of the column whose values are placed; -1 if there is none. `sequences`: of each column."""
    if layout.primary_index is None or len(layout.key_positions) > 1:
        return -1
    sequence = sequences[position := layout.key_positions[0]]
    if sequence is None or sequence.cache == 1 or sequence.is_cyclic:
        return -1
    return position if (sequence.maximum - sequence.minimum) // abs(sequence.increment) >= PLACED_VALUES_MIN else -1


def placing(core: TransactionCore, layout: TableLayout, row: Sequence[Value]) -> Skipping | None:
    """Which values would place the entry of a new row with the row; None while the table lies in the root."""
    index, routing = layout.primary_index, core.engine.routing
    if index is None or routing is None or not core.engine.has_rules:
        return None
    of_rows, of_entries = (
        routing.rules.of(item, core.snapshot_timestamp) for item in (layout.table.id, index.index.id)
    )
    if of_rows is None or of_entries is None:
        return None
    from phantomdb.core.storage.sharding.router import HASH_SLOT_COUNT

    numbered = list(row)
    numbered[layout.key_positions[0]] = 0
    hash_slot = of_rows.hash_slot_of(_ROWS + layout.key_of(layout.row_key(numbered)))
    start, encode, hash_slot_of = _ROWS + index.keys.prefix, index.keys.encode, of_entries.hash_slot_of
    return HASH_SLOT_COUNT, lambda value: hash_slot_of(start + encode((value,))) == hash_slot
