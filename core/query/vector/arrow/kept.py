"""The batches of a complete result. Those that do not fit into memory are in a temporary file."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from typing import TYPE_CHECKING

from phantomdb.core._ext.rows.spilling.holding import SpillFile
from phantomdb.core.query.workspace import Workspace

if TYPE_CHECKING:
    import pyarrow as pa


class KeptBatches:
    """Batches of one schema, which can be read any number of times, also after the database is closed."""

    def __init__(self, schema: pa.Schema, workspace: Workspace) -> None:
        self._schema, self._workspace, self._room = schema, workspace, workspace.memory_bytes
        self._batches: list[pa.RecordBatch] = []
        self._file: SpillFile | None = None
        self._offsets = [0]  # of the batches in the file, and of its end
        self.row_count = 0

    def add(self, batch: pa.RecordBatch) -> None:
        """Raises OutOfQueryMemory if the file would grow too large."""
        self.row_count += batch.num_rows
        self._room -= batch.nbytes
        if self._room >= 0:
            self._batches.append(batch)
            return
        self._file = self._file or SpillFile(self._workspace.claim("stored rows"))
        self._offsets.append(self._file.append(batch.serialize().to_pybytes()))

    def __iter__(self) -> Iterator[pa.RecordBatch]:
        import pyarrow as pa

        yield from self._batches
        for start, stop in pairwise(self._offsets):
            assert self._file is not None
            yield pa.ipc.read_record_batch(pa.py_buffer(self._file.read(start, stop)), self._schema)
