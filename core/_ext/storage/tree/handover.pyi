"""Handover: after a compaction, the keys that were cached from its input tables are cached from its outputs."""

from phantomdb.core._ext.storage.sstable import TableHandle

def hand_over(replaced: TableHandle, outputs: list[TableHandle]) -> None:
    """Caches those blocks of `outputs` (ascending, disjoint) whose keys are cached from `replaced`, which new readers
    no longer see. Best effort: it stops silently at an unreadable block, whose next reader gets the error."""
