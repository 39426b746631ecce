"""The text format of PostgreSQL's COPY: fields between tabs, \\N for NULL, backslashes before special characters."""

from __future__ import annotations

import codecs
from collections.abc import Iterator, Sequence
from functools import partial

from phantomdb.files.files import BLOCK_BYTES, Report, location_of, match_header, opened
from phantomdb.query._ext.wire import text_rows
from phantomdb.query.loading.formats import FileFormat
from phantomdb.query.loading.values import Batch
from phantomdb.query.memory_account import Room
from phantomdb.query.wire.fields import column_of


class TextFile:
    def __init__(self, path: str, file_format: FileFormat, names: Sequence[str]) -> None:
        self.path, self.file_format, self.names = path, file_format, names
        self.line = 1  # of the block's first row
        self.is_ended = False  # by a line \.

    def batches(self, report: Report | None) -> Iterator[Batch]:
        with opened(self.path, report=report) as file:
            rest, room = b"", Room("load", BLOCK_BYTES)
            while not self.is_ended:
                data = file.read(max(room.reserve(), len(rest)))  # twice as much each time, for a very long line
                block, rest = _at_line_end(rest + data) if data else (rest, b"")
                if not data and not block:
                    return
                if block:
                    yield from self.block(block)
                if not data:
                    return

    def block(self, block: bytes) -> Iterator[Batch]:
        if self.line == 1:
            block = block.removeprefix(codecs.BOM_UTF8)
        if self.line == 1 and self.file_format.has_header:
            end = block.find(b"\n")
            while _is_escaped(block, end):
                end = block.find(b"\n", end + 1)
            header, block = (block, b"") if end < 0 else (block[:end], block[end + 1 :])
            self.line = 2
            if self.file_format.matches_header:
                self.match(header.rstrip(b"\r").decode(errors="replace").encode())
        buffers, count, self.is_ended = text_rows(block, self.file_format, self.names, self.line)
        if count:
            columns = [column_of(one, count, is_text=True) for one in buffers]
            yield Batch(self.names, columns, count, partial(location_of, "line", self.line), is_strict=True)
        self.line += count

    def match(self, header: bytes) -> None:
        buffers, _, _ = text_rows(header + b"\n", self.file_format, self.names, 1)
        match_header([data.decode() for _, _, data in buffers], self.names)


def _at_line_end(data: bytes) -> tuple[bytes, bytes]:
    """(whole rows, what is left). A line break after a backslash belongs to its field."""
    end = data.rfind(b"\n")
    while _is_escaped(data, end):
        end = data.rfind(b"\n", 0, end)
    return data[: end + 1], data[end + 1 :]


def _is_escaped(data: bytes, at: int) -> bool:
    first = at
    while first > 0 and data[first - 1] == ord("\\"):
        first -= 1
    return (at - first) % 2 == 1
