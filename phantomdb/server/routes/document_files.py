"""Writes documents as files: one document per line, or a table with a column for each field.

The columns of a table are only known after the last document, so the documents are spooled to a temporary file.
"""

from __future__ import annotations

import datetime
import struct
import tempfile
from collections.abc import Callable, Iterator
from decimal import Decimal
from typing import IO, TYPE_CHECKING, Any, cast

from phantomdb.core._ext import codec as document
from phantomdb.files.export import write
from phantomdb.query.result import RowStream
from phantomdb.query.values import ANY, TEXT
from phantomdb.server.routes.streams import CSV, EXCEL, FILE_FORMATS, FOR_PEOPLE, LINES

if TYPE_CHECKING:
    from phantomdb.server.routes.streams import Pieces

MEDIA_TYPES = (LINES, FOR_PEOPLE, CSV, EXCEL)
BATCH_ROWS = 16  # documents in memory at a time; they may be large
SIGN_BATCHES = 3000  # batches between two keep-alives while spooling
_SIZE = struct.Struct("<I")
Document = dict[str, Any]
Fetch = Callable[[int], list[Any]]  # returns that many documents; fewer at the end


def write_documents(
    fetch: Fetch, file: Pieces, media_type: str, encode: Callable[[object], bytes], folder: str | None
) -> None:
    """`encode` writes JSON, also for nested values in a table. `folder` is for the temporary file."""
    if media_type == LINES:
        while batch := fetch(BATCH_ROWS):
            file.write(b"".join([encode(one) + b"\n" for one in batch]))
        return
    file_format = FILE_FORMATS[media_type]
    assert file_format is not None
    with tempfile.TemporaryFile(dir=folder) as waiting:
        names: dict[str, None] = {}
        count = 0
        while batch := fetch(BATCH_ROWS):
            for one in batch:
                names |= dict.fromkeys(one)
                text = document.encode(one)
                waiting.write(_SIZE.pack(len(text)) + text)
            count += 1
            if count % SIGN_BATCHES == 0:
                file.keep_waiting()
        waiting.seek(0)
        table = _Table(tuple(names), waiting, encode, has_numbers=media_type == EXCEL)
        write(cast("RowStream", table), cast("IO[bytes]", file), file_format)


class _Table:
    """Documents as rows of text; with `has_numbers`, numbers and booleans keep their types."""

    def __init__(
        self, names: tuple[str, ...], file: IO[bytes], encode: Callable[[object], bytes], *, has_numbers: bool
    ) -> None:
        self.names, self.types = names, (ANY if has_numbers else TEXT,) * len(names)
        self._documents, self._encode = _documents(file), encode
        self._unconverted = (str, bool, int, float, Decimal) if has_numbers else (str,)

    def fetchmany(self, size: int = 1) -> list[tuple[Any, ...]]:
        return [
            tuple([self._cell(fields.get(name)) for name in self.names])
            for _, fields in zip(range(size), self._documents, strict=False)
        ]

    def _cell(self, value: object) -> object:
        if value is None or isinstance(value, self._unconverted):
            return value
        if isinstance(value, datetime.datetime):  # datetimes in documents are UTC
            return value.isoformat() + ("Z" if value.tzinfo is None else "")
        return self._encode(value).decode() if isinstance(value, dict | list | bool | float) else str(value)


def _documents(file: IO[bytes]) -> Iterator[Document]:
    while size := file.read(_SIZE.size):
        yield cast("dict[str, Any]", document.decode(file.read(_SIZE.unpack(size)[0])))
