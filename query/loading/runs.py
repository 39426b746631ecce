"""An external sort of pairs of bytes by key, with bounded memory.

Pairs stay in memory up to a limit; beyond it, sorted runs go to a temporary file and are merged at the end. Runs that
do not overlap, as from a file that is already sorted, are simply read in turn.
"""

from __future__ import annotations

import contextlib
import errno
import heapq
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, pairwise
from types import TracebackType
from typing import IO

from phantomdb.core.errors import DiskFull, StorageError
from phantomdb.query._ext.rows import PackedPairs, UnpackedPairs

Pair = tuple[bytes, bytes]
CHUNK_BYTES = 256 << 10  # of each run are in memory while they are merged


class SortedRuns:
    """Used in a `with` statement; read once. Pairs come by add(), or are appended to `pairs` before a call of
    spill()."""

    def __init__(self, limit_bytes: int, folder: str | None = None) -> None:
        self._limit_bytes, self._folder = limit_bytes, folder
        self.pairs = PackedPairs()
        self._file: IO[bytes] | None = None
        self._runs: list[list[tuple[int, int]]] = []  # (offset, length) of each run's chunks
        self._edges: list[tuple[bytes, bytes]] = []  # first and last key of each

    def add(self, pairs: Iterable[Pair]) -> None:
        self.pairs.add(pairs)
        self.spill()

    def spill(self) -> None:
        """Writes a run if memory is full. May raise DiskFull or StorageError."""
        if self.pairs.size <= self._limit_bytes:
            return
        try:
            self._write_run()
        except OSError as error:
            kind = DiskFull if error.errno in (errno.ENOSPC, errno.EDQUOT) else StorageError
            raise kind(
                "a load sorts its rows in a temporary file, which could not be written; the option "
                "temporary_folder chooses another folder",
                path=self._folder or tempfile.tempdir,
                errno=error.errno,
            ) from None

    def _write_run(self) -> None:
        if self._file is None:
            self._file = tempfile.TemporaryFile(dir=self._folder, prefix="phantomdb-")  # noqa: SIM115  (close() does)
        self._edges.append(self.pairs.sort())
        chunks = []
        for data in self._in_memory():
            chunks.append((self._file.tell(), len(data)))
            self._file.write(data)
        self._file.flush()
        self._runs.append(chunks)
        self.pairs.clear()

    def __iter__(self) -> Iterator[Pair]:
        """Equal keys come one after the other."""
        runs, edges = [self._read(chunks) for chunks in self._runs], list(self._edges)
        if self.pairs.count:
            edges.append(self.pairs.sort())
            runs.append(self._in_memory())
        if all(before[1] < after[0] for before, after in pairwise(edges)):
            return UnpackedPairs(chain.from_iterable(runs))
        return heapq.merge(*map(UnpackedPairs, runs))

    def _in_memory(self) -> Iterator[bytes]:
        while data := self.pairs.take(CHUNK_BYTES):
            yield data

    def _read(self, chunks: Sequence[tuple[int, int]]) -> Iterator[bytes]:
        assert self._file is not None
        for offset, length in chunks:
            self._file.seek(offset)
            yield self._file.read(length)

    def close(self) -> None:
        self.pairs = PackedPairs()
        if self._file is not None:
            with contextlib.suppress(OSError):  # it repeats a write that has failed
                self._file.close()

    def __enter__(self) -> SortedRuns:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()
