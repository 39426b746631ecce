"""The binary format of PostgreSQL's COPY.

signature, flags, length of an extension    then for each row: number of fields, (length, bytes) of each    then -1
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import IO

from phantomdb.files.files import BATCH_ROWS, BLOCK_BYTES, location_of, opened
from phantomdb.query._ext.wire import FieldReader, binary_rows
from phantomdb.query.errors import BadFileFormat, DatatypeMismatch
from phantomdb.query.loading.values import Batch
from phantomdb.query.memory_account import Room
from phantomdb.query.values import Type
from phantomdb.query.wire.fields import column_of, reader_of, type_for

SIGNATURE = b"PGCOPY\n\xff\r\n\0"
HEADER, TRAILER = SIGNATURE + bytes(8), b"\xff\xff"


def batches(path: str, names: Sequence[str], types: Sequence[Type], encoding: str) -> Iterator[Batch]:
    """Reads a file in the binary format of COPY. May raise BadFileFormat, and the errors of the types."""
    readers = [_reader(type_, encoding) for type_ in types]
    with opened(path) as file:
        _skip_header(file)
        room = Room("load", BLOCK_BYTES)
        first, block = 1, file.read(block_bytes := room.reserve())
        while block and not block.startswith(TRAILER):
            buffers, count, size = binary_rows(block, readers, first, BATCH_ROWS)
            if count:
                columns = [column_of(one, count) for one in buffers]
                yield Batch(names, columns, count, partial(location_of, "row", first), is_stored=True)
                first, block = first + count, block[size:]
            # Twice as much each time for a very long row. A length that is wrong must not reserve its memory.
            more = file.read(max(0, block_bytes - len(block)) if count else max(block_bytes, len(block)))
            if not (count or more):
                raise BadFileFormat(f"row {first}: unexpected EOF in COPY data")
            block += more
        if block[len(TRAILER) :] or file.read(1):
            raise BadFileFormat(f"row {first}: received copy data after EOF marker")


def _reader(type_: Type, encoding: str) -> FieldReader:
    def with_dimensions(read: Callable[[bytes], object], data: bytes) -> object:
        if (own := type_for(value := read(data), type_)) != type_:
            raise DatatypeMismatch(f"a column is of type {type_} but the data is of type {own}")
        return value

    reader = reader_of(type_, True, encoding)
    return reader if type_.element is None else reader.with_function(lambda read: partial(with_dimensions, read))


def _skip_header(file: IO[bytes]) -> None:
    if file.read(len(SIGNATURE)) != SIGNATURE:
        raise BadFileFormat("COPY file signature not recognized")
    flags, size = struct.unpack(">Ii", _exactly(file, 8))
    if flags >> 16:
        raise BadFileFormat("unrecognized critical flags in COPY file header")
    _exactly(file, size)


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
