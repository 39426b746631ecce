"""A blind batch that exceeds the memtables. It runs as a transaction, which can spill to files."""

from collections.abc import Iterable

from typing_extensions import Buffer

from phantomdb.core._ext.storage.engine import Engine

def write_all(engine: Engine, prefix: int, operations: bytes, pairs: Iterable[tuple[Buffer, Buffer | None]]) -> None:
    """Commits encoded operations, then the pairs, as one batch too large for the memtables. It never conflicts."""
