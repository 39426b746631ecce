"""The garbage of a sorted table: the versions that newer ones of the same table have replaced or deleted."""

from collections.abc import Sequence

from .table import TableHandle

def replaced_bytes(table: TableHandle, timestamps: Sequence[int]) -> list[tuple[int, int]]:
    """For each of the ascending timestamps, the bytes of the versions that a commit after it has made obsolete, as
    (in the table before compression, in value files)."""
