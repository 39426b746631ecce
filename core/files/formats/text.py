"""The text format of PostgreSQL's COPY: fields between tabs, \\N for NULL, special characters escaped by backslashes.

A block of text with a backslash in it, or one that pyarrow refuses, is read here, line by line: slower, and with exact
errors.
"""

from __future__ import annotations

import codecs
import re
from collections.abc import Iterator, Sequence
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.core.errors.statements import BadFileFormat, CharacterNotInRepertoire
from phantomdb.core.files.files import (
    BLOCK_BYTES,
    FileFormat,
    Report,
    location_of,
    match_header,
    opened,
    right_width,
)
from phantomdb.core.files.values import Batch

if TYPE_CHECKING:
    import pyarrow as pa

_ESCAPES = {b"b": b"\b", b"f": b"\f", b"n": b"\n", b"r": b"\r", b"t": b"\t", b"v": b"\v"}
_ESCAPE = re.compile(rb"\\(?:x([0-9A-Fa-f]{1,2})|([0-7]{1,3})|(.))", re.DOTALL)


def _unescaped(field: str) -> str:
    """A hexadecimal or octal escape is one byte of UTF-8, not a character. UnicodeDecodeError."""
    return _ESCAPE.sub(_escaped_byte, field.encode()).decode() if "\\" in field else field


def _escaped_byte(match: re.Match[bytes]) -> bytes:
    if match[1]:
        return bytes((int(match[1], 16),))
    if match[2]:
        return bytes((int(match[2], 8) & 255,))
    return _ESCAPES.get(match[3], match[3])


class TextFile:
    def __init__(self, path: str, file_format: FileFormat, names: Sequence[str]) -> None:
        self.path, self.file_format, self.names = path, file_format, names
        self.line = 1  # of the block's first row
        self.is_ended = False  # by a line \.
        # a field ends at the first unescaped delimiter
        self.fields = re.compile(rf"(?:[^\\{re.escape(file_format.delimiter)}]|\\.)*", re.DOTALL)

    def batches(self, report: Report | None) -> Iterator[Batch]:
        with opened(self.path, report=report) as file:
            rest = b""
            while not self.is_ended:
                data = file.read(max(BLOCK_BYTES, len(rest)))  # twice as much each time, for a very long line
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
        if self.file_format.encoding != "utf-8":
            try:
                block = block.decode(self.file_format.encoding).encode()
            except UnicodeDecodeError:
                raise CharacterNotInRepertoire(
                    f"after line {self.line}: the file is not in {self.file_format.encoding}"
                ) from None
        if self.line == 1 and self.file_format.has_header:
            header, _, block = block.partition(b"\n")
            self.line = 2
            if self.file_format.matches_header:
                match_header(self.split(header.rstrip(b"\r").decode(errors="replace"), 1), self.names)
            if not block:
                return
        read = None if b"\\" in block or not self.names else self.by_arrow(block)
        columns, count = self.by_line(block) if read is None else (read, len(read[0]))
        if count:
            yield Batch(self.names, columns, count, partial(location_of, "line", self.line), is_strict=True)
        self.line += count

    def by_arrow(self, block: bytes) -> list[pa.Array] | None:
        """Parses a block with Arrow. Returns None if the block must be read line by line."""
        import pyarrow as pa
        import pyarrow.compute as pc
        from pyarrow import csv as arrow_csv

        if block.count(b"\r") != block.count(b"\r\n") or b"\n\n" in block or b"\n\r" in block:
            return None  # pyarrow takes a lone \r and an empty line for rows
        first = block[: block.find(b"\n")] if b"\n" in block else block
        width = first.count(self.file_format.delimiter.encode()) + 1
        if width - len(self.names) not in (0, 1):
            return None
        names = [str(position) for position in range(width)]
        try:
            table = arrow_csv.read_csv(
                pa.BufferReader(block),
                arrow_csv.ReadOptions(use_threads=False, block_size=len(block) + 1, column_names=names),
                arrow_csv.ParseOptions(
                    delimiter=self.file_format.delimiter,
                    quote_char=False,
                    double_quote=False,
                    escape_char=False,
                    ignore_empty_lines=False,
                ),
                arrow_csv.ConvertOptions(
                    column_types=dict.fromkeys(names, pa.string()),
                    strings_can_be_null=True,
                    null_values=[self.file_format.null],
                ),
            )
        except pa.ArrowInvalid:
            return None
        columns = table.columns
        if width > len(self.names):
            extra = columns.pop()
            if not pc.all(pc.equal(extra.fill_null(""), "")).as_py():
                return None
        return [column.combine_chunks() for column in columns]

    def by_line(self, block: bytes) -> tuple[list[list[str | None]], int]:
        """The columns and the number of rows, which a table without columns has, too."""
        import pyarrow as pa

        rows: list[list[str | None]] = []
        lines = block.split(b"\n")
        if lines[-1] == b"":
            lines.pop()
        for number, data in enumerate(lines, self.line):
            data = data.removesuffix(b"\r")
            if data == b"\\.":
                self.is_ended = True
                break
            if (len(data) - len(data.rstrip(b"\\"))) % 2:
                raise BadFileFormat(f"line {number}: a line break after a backslash; write \\n for one in a field")
            if b"\r" in data:
                raise BadFileFormat(f"line {number}: literal carriage return found in data")
            try:
                fields = self.split(data.decode(), number)
                rows.append([None if field == self.file_format.null else _unescaped(field) for field in fields])
            except UnicodeDecodeError:
                raise CharacterNotInRepertoire(f"line {number}: invalid byte sequence for encoding UTF8") from None
        columns = list(zip(*rows, strict=True)) if rows else [()] * len(self.names)
        return [pa.array(column, pa.string()) for column in columns], len(rows)

    def split(self, line: str, number: int) -> list[str]:
        fields = line.split(self.file_format.delimiter)
        if "\\" in line:
            fields, at = [], 0
            while True:
                match = self.fields.match(line, at)
                assert match is not None
                fields.append(match[0])
                at = match.end() + 1
                if at > len(line):
                    break
        return right_width(fields, self.names, number)


def _at_line_end(data: bytes) -> tuple[bytes, bytes]:
    """(whole lines, what is left)"""
    end = data.rfind(b"\n") + 1
    return data[:end], data[end:]
