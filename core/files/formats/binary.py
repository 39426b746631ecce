"""The binary format of PostgreSQL's COPY.

signature, flags, length of an extension    then for each row: number of fields, (length, bytes) of each    then -1
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import IO

from phantomdb.core.catalog.system.binary_values import binary_reader, binary_writer
from phantomdb.core.errors.statements import BadFileFormat, QueryError
from phantomdb.core.files.files import BATCH_ROWS, BLOCK_BYTES, location_of, opened
from phantomdb.core.files.values import Batch
from phantomdb.core.types.containers import NULL_LENGTH
from phantomdb.core.values import Type

SIGNATURE = b"PGCOPY\n\xff\r\n\0"
HEADER, TRAILER = SIGNATURE + bytes(8), b"\xff\xff"
_INT16, _INT32 = struct.Struct(">h"), struct.Struct(">i")


def row_writer(types: Sequence[Type], encoding: str) -> Callable[[Sequence[object]], bytes]:
    writers, count = [binary_writer(type_, encoding) for type_ in types], _INT16.pack(len(types))

    def write(row: Sequence[object]) -> bytes:
        parts = [count]
        for value, writer in zip(row, writers, strict=True):
            if value is None:
                parts.append(NULL_LENGTH)
            else:
                data = writer(value)
                parts += _INT32.pack(len(data)), data
        return b"".join(parts)

    return write


def batches(path: str, names: Sequence[str], types: Sequence[Type], encoding: str) -> Iterator[Batch]:
    """Reads a file in the binary format of COPY. May raise BadFileFormat, and the errors of the types."""
    readers = [binary_reader(type_, encoding) for type_ in types]
    with opened(path) as file:
        _skip_header(file)
        first, is_ended = 1, False
        while not is_ended:
            columns: list[list[object]] = [[] for _ in names]
            count, start = 0, file.tell()
            while count < BATCH_ROWS and file.tell() - start < BLOCK_BYTES:
                try:
                    if is_ended := not _read_row(file, readers, columns):
                        break
                except QueryError as error:
                    error.args = (f"row {first + count}: {error}",)
                    raise
                count += 1
            if count:
                yield Batch(names, columns, count, partial(location_of, "row", first), is_converted=True)
            first += count


def _skip_header(file: IO[bytes]) -> None:
    if file.read(len(SIGNATURE)) != SIGNATURE:
        raise BadFileFormat("COPY file signature not recognized")
    flags, size = struct.unpack(">Ii", _exactly(file, 8))
    if flags >> 16:
        raise BadFileFormat("unrecognized critical flags in COPY file header")
    _exactly(file, size)


def _read_row(file: IO[bytes], readers: Sequence[Callable[[bytes], object]], columns: list[list[object]]) -> bool:
    """Appends a row to the columns. False: the file has ended."""
    head = file.read(2)
    if head in (b"", TRAILER):
        if file.read(1):
            raise BadFileFormat("received copy data after EOF marker")
        return False
    if (count := int.from_bytes(head, "big")) != len(readers):
        raise BadFileFormat(f"row field count is {count}, expected {len(readers)}")
    for read, column in zip(readers, columns, strict=True):
        (size,) = _INT32.unpack(_exactly(file, 4))
        column.append(None if size == -1 else read(_exactly(file, size)))
    return True


def _exactly(file: IO[bytes], size: int) -> bytes:
    """In blocks, since a length that is wrong must not reserve its memory."""
    if size < 0:
        raise BadFileFormat("invalid field size")
    parts = [file.read(min(size, BLOCK_BYTES))]
    while (size := size - len(parts[-1])) and parts[-1]:
        parts.append(file.read(min(size, BLOCK_BYTES)))
    if size:
        raise BadFileFormat("unexpected EOF in COPY data")
    return b"".join(parts)
