"""Sorting and grouping of more rows than fit into memory: the excess is spilled to a temporary file.

    sort               rows are sorted and written in runs that fit into memory; at the end all runs are merged
    SpillPartitions    rows are partitioned by a hash, and each part is processed by itself later

    | size u32 | row | size u32 | row | ...           a piece: some rows, written and read in their order

Memory and files count in the account of the process (core/memory/account.py).
"""

from __future__ import annotations

import heapq
import itertools
from collections.abc import Callable, Iterable, Iterator
from operator import itemgetter
from typing import Any, TypeVar

from msgspec import Struct

from phantomdb.core._ext.rows.spilling.holding import SpillFile
from phantomdb.core.memory.account import Claim, Limits, claim_for

T = TypeVar("T")
ROW_BYTES = 300  # overhead of a row in memory (objects, key), beyond twice its bytes
READ_BYTES = 64 << 10
FREE_BYTES = 1 << 20  # that a sort may hold however little the account has left
FEW_ROWS = 10_000  # up to this limit, a sort keeps only the first rows in a heap
PARTS = 16


class Workspace(Struct, frozen=True):
    """The budget of one sort or grouping. `folder` None: the system's folder for temporary files."""

    memory_bytes: int = 128 << 20
    file_bytes: int = 16 << 30
    folder: str | None = None

    def sort(
        self,
        items: Iterable[T],
        key: Callable[[T], Any],
        pack: Callable[[T], bytes],
        unpack: Callable[[bytes], T],
        limit: int = 0,
    ) -> Iterator[T]:
        """A stable sort of the items by `key`; with a `limit`, only the first ones. The results have been packed and
        unpacked, which must not change their keys. Raises OutOfQueryMemory if `file_bytes` is too small."""
        if 0 < limit <= FEW_ROWS:
            return map(unpack, map(pack, heapq.nsmallest(limit, items, key)))
        return itertools.islice(self._sorted(items, key, pack, unpack), limit or None)

    def _sorted(
        self, items: Iterable[T], key: Callable[[T], Any], pack: Callable[[T], bytes], unpack: Callable[[bytes], T]
    ) -> Iterator[T]:
        rows: list[tuple[object, bytes]] = []
        runs: list[Iterator[T]] = []
        file: TemporaryRows | None = None
        size, claim = 0, claim_for("sort")
        for item in items:
            row = pack(item)
            rows.append((key(item), row))
            size += ROW_BYTES + 2 * len(row)
            if size > self.memory_bytes or (size > max(FREE_BYTES, claim.memory_bytes) and size > claim.grow(size)):
                file = file or TemporaryRows(self)
                runs.append(map(unpack, file.read(file.write(_in_order(rows)))))
                size = 0
        last = map(unpack, _in_order(rows))
        yield from heapq.merge(*runs, last, key=key) if runs else last


def _in_order(rows: list[tuple[object, bytes]]) -> Iterator[bytes]:
    """Yields the rows in key order, removing each from the list to free its memory."""
    rows.sort(key=itemgetter(0))
    rows.reverse()
    while rows:
        yield rows.pop()[1]


class TemporaryRows:
    """A file of pieces."""

    def __init__(self, workspace: Workspace) -> None:
        limits = Limits(0, 0, workspace.file_bytes, workspace.folder)
        self._file, self._size = SpillFile(Claim("stored rows", limits)), 0

    def write(self, rows: Iterable[bytes]) -> tuple[int, int]:
        """Appends the rows as one piece, and returns its (start, stop) offsets."""
        start = self._size
        for row in rows:
            self._file.append(len(row).to_bytes(4, "little"))
            self._size = self._file.append(row)
        return start, self._size

    def read(self, piece: tuple[int, int]) -> Iterator[bytes]:
        position, stop = piece
        data, at = b"", 0
        while at < len(data) or position < stop:
            needed = 4 if len(data) - at < 4 else 4 + int.from_bytes(data[at : at + 4], "little")
            if len(data) - at < needed:
                more = self._file.read(position, min(position + max(READ_BYTES, needed), stop))
                position += len(more)
                data, at = data[at:] + more, 0
                continue
            yield data[at + 4 : at + needed]
            at += needed


class SpillPartitions:
    """Rows on disk, partitioned by a hash. Rows with the same hash are in the same part, in their original order."""

    def __init__(self, workspace: Workspace) -> None:
        self._file = TemporaryRows(workspace)
        self._most_bytes = max(READ_BYTES, workspace.memory_bytes // 4) // PARTS
        self._buffers: list[list[bytes]] = [[] for _ in range(PARTS)]
        self._sizes = [0] * PARTS
        self._pieces: list[list[tuple[int, int]]] = [[] for _ in range(PARTS)]

    def add(self, hash_: int, row: bytes) -> None:
        part = hash_ % PARTS
        self._buffers[part].append(row)
        self._sizes[part] += len(row)
        if self._sizes[part] > self._most_bytes:
            self._write(part)

    def _write(self, part: int) -> None:
        if self._buffers[part]:
            self._pieces[part].append(self._file.write(self._buffers[part]))
        self._buffers[part], self._sizes[part] = [], 0

    def parts(self) -> Iterator[Iterator[bytes]]:
        """The rows of each part in turn. No row may be added afterwards."""
        for part in range(PARTS):
            self._write(part)
        for pieces in self._pieces:
            if pieces:
                yield itertools.chain.from_iterable(map(self._file.read, pieces))
