"""The batches of a complete result. Those that do not fit into memory are in a temporary file."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from typing import TYPE_CHECKING

from phantomdb.query._ext.rows.spilling import SpillFile
from phantomdb.query.memory.workspace import Workspace
from phantomdb.query.memory_account import FREE_BYTES, Claim

if TYPE_CHECKING:
    import pyarrow as pa


class KeptBatches:
    """Batches of one schema, which can be read any number of times, also after the database is closed."""

    def __init__(self, schema: pa.Schema, workspace: Workspace) -> None:
        self._schema, self._workspace, self._size_bytes = schema, workspace, 0
        self._claim: Claim | None = None  # of the batches in memory, once they are more than a few
        self._batches: list[pa.RecordBatch] = []
        self._file: SpillFile | None = None
        self._offsets = [0]  # of the batches in the file, and of its end
        self.row_count = 0

    def add(self, batch: pa.RecordBatch) -> None:
        """Raises OutOfQueryMemory if the file would grow too large."""
        self.row_count += batch.num_rows
        if self._file is None and self._has_room(self._size_bytes + batch.nbytes):
            self._size_bytes += batch.nbytes
            self._batches.append(batch)
            return
        self._file = self._file or SpillFile(self._workspace.claim("stored rows"))
        self._offsets.append(self._file.append(batch.serialize().to_pybytes()))

    def _has_room(self, size: int) -> bool:
        if size > self._workspace.memory_bytes or size <= FREE_BYTES:
            return size <= self._workspace.memory_bytes
        self._claim = self._claim or self._workspace.claim("result")
        return self._claim.has_room(size)

    def __iter__(self) -> Iterator[pa.RecordBatch]:
        import pyarrow as pa

        yield from self._batches
        for start, stop in pairwise(self._offsets):
            assert self._file is not None
            yield pa.ipc.read_record_batch(pa.py_buffer(self._file.read(start, stop)), self._schema)
