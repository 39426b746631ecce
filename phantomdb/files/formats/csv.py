"""CSV files as batches of rows.

    file in UTF-8 --> blocks of whole records (csv_records.pyx) --> pyarrow --> columns of text

pyarrow gets one block at a time. If it reads the file itself, it loses a line break inside a cell at its own block
boundaries, takes everything after an unclosed quote for one cell, and rejects cells larger than a block.
"""

from __future__ import annotations

import codecs
import re
from array import array
from collections.abc import Callable, Iterator, Sequence
from functools import partial, reduce
from typing import IO, TYPE_CHECKING, NoReturn

from phantomdb.files._ext import PlainCells, inner_quote, records_end
from phantomdb.files.files import BLOCK_BYTES, Report, count_lines, match_header, opened, right_width
from phantomdb.query.errors import BadFileFormat, CharacterNotInRepertoire
from phantomdb.query.loading.formats import FileFormat
from phantomdb.query.loading.values import Batch
from phantomdb.query.memory_account import Room

if TYPE_CHECKING:
    import pyarrow as pa

RECORD_BYTES_MAX = (1 << 31) - 2  # pyarrow counts in 32 bits


class _Blocks:
    """Whole records of a file, some MiB at a time."""

    def __init__(self, file: IO[bytes], path: str, file_format: FileFormat) -> None:
        self._file, self._path = file, path
        self._delimiter, self._quote = ord(file_format.delimiter), file_format.quote.encode()
        self._plain = (
            PlainCells(
                self._delimiter,
                self._quote[0],
                file_format.has_escapes,
                file_format.is_padded,
                ord(file_format.escape),
                file_format.doubles_quotes,
            )
            if file_format.has_escapes or file_format.is_padded
            else None
        )
        self._doubles_quotes = file_format.doubles_quotes
        self._left = file_format.end  # bytes that may be read; None: all
        self._above = file_format.first_line - 1  # lines still to be skipped
        self._is_at_start = True
        self._next_quote = 0  # a file offset before which a quote is known to come
        self.line = file_format.first_line  # of the first unread record

    def _read(self, size: int) -> bytes:
        """Empty at the end of the file."""
        data = self._next_bytes(size)
        while self._plain is not None and data:
            whole = bytearray(data)
            while not self._doubles_quotes and whole.endswith(self._quote) and (more := self._next_bytes(1)):
                whole += more
            if data := self._plain.read(bytes(whole)):
                break
            data = self._next_bytes(size)
        return data

    def _next_bytes(self, size: int) -> bytes:
        """The next bytes, without those above the first line."""
        while True:
            data = self._file.read(size if self._left is None else min(size, self._left))
            if self._left is not None:
                self._left -= len(data)
            is_end = not data
            if self._is_at_start:
                data, self._is_at_start = data.removeprefix(codecs.BOM_UTF8), False
            while self._above and data:
                _, end, data = data.partition(b"\n" if b"\n" in data or b"\r" not in data else b"\r")
                self._above -= len(end)
            if data or is_end:
                return data

    def __iter__(self) -> Iterator[bytes]:
        return self.read(only_first=False)

    def read(self, *, only_first: bool) -> Iterator[bytes]:
        """Yields blocks of whole records. `only_first`: one record, and no more of the file than it needs. May raise
        BadFileFormat or CharacterNotInRepertoire."""
        data, room = b"", Room("load", BLOCK_BYTES)
        while more := self._read(max(room.reserve(), len(data))):
            data += more
            if not only_first and self._quote not in data and b"\n" in data:
                end, quote, is_open = data.rfind(b"\n") + 1, -1, False
            else:
                end, quote, is_open = records_end(data, self._delimiter, self._quote[0], only_first)
            if quote >= 0 and (is_open or (not end and not self._has_quote_ahead())):
                self._refuse(data, quote)
            if end:
                yield data[:end]
                if only_first:
                    return
                self.line += count_lines(data[:end])
                data = data[end:]
            elif len(data) > RECORD_BYTES_MAX:
                raise BadFileFormat(f"line {self.line}: a row of more than {RECORD_BYTES_MAX:,} bytes")
        if data:
            quote = records_end(data, self._delimiter, self._quote[0])[1]
            if quote >= 0:
                self._refuse(data, quote)
            yield data

    def _has_quote_ahead(self) -> bool:
        """Whether an open quote can be closed at all. It is checked before a very long cell is gathered in memory."""
        offset = self._file.tell()
        if offset >= self._next_quote:
            with opened(self._path) as file:
                file.seek(offset)
                while self._quote not in (data := file.read(BLOCK_BYTES)):
                    if not data:
                        return False
                self._next_quote = file.tell()
        return True

    def _refuse(self, data: bytes, quote: int) -> NoReturn:
        line = self.line + count_lines(data[:quote])
        raise BadFileFormat(
            f"line {line}: a quoted cell begins here, and the quote is never closed. To put a quote "
            "into a cell, double it and quote the cell"
        )


def first_record(path: str, file_format: FileFormat) -> list[str]:
    """The cells of the first record; an empty file has none, an empty line one. May raise BadFileFormat or
    CharacterNotInRepertoire."""
    import pyarrow as pa

    with opened(path) as file:
        record = next(_Blocks(file, path, file_format).read(only_first=True), b"")
    if not record.strip(b"\r\n"):
        return [""] if record else []
    try:
        return list(_table(record.decode(errors="replace").encode() + b"\n", file_format, None).column_names)
    except pa.ArrowInvalid as error:
        raise BadFileFormat(f"line {file_format.first_line}: {error}") from None


def _table(block: bytes, file_format: FileFormat, names: Sequence[str] | None) -> pa.Table:
    """If `names` is None, the first record has them. ArrowInvalid."""
    import pyarrow as pa
    from pyarrow import csv

    return csv.read_csv(
        pa.BufferReader(block),
        csv.ReadOptions(use_threads=False, block_size=len(block) + 1, column_names=names),
        csv.ParseOptions(
            delimiter=file_format.delimiter,
            quote_char=file_format.quote,
            double_quote=True,
            newlines_in_values=True,
            ignore_empty_lines=names is None or len(names) > 1,
        ),
        csv.ConvertOptions(
            column_types=dict.fromkeys(names or (), pa.string()),
            strings_can_be_null=True,
            quoted_strings_can_be_null=file_format.quotes_all,
            null_values=[file_format.null, file_format.other_null or file_format.null],
        ),
    )


class _Lines:
    """Which line each row of a block begins on."""

    def __init__(self, block: bytes, first: int, file_format: FileFormat, *, has_empty: bool) -> None:
        """`has_empty`: empty lines are rows."""
        self._block, self._first, self._format, self._has_empty = block, first, file_format, has_empty
        self._lines: array[int] | None = None

    def of(self, row: int) -> int:
        if self._lines is None:
            self._lines = array("q", self._first_lines())
        return self._lines[min(row, len(self._lines) - 1)]

    def _records(self) -> Iterator[bytes]:
        delimiter, quote = ord(self._format.delimiter), ord(self._format.quote)
        rest = memoryview(self._block)
        while rest:
            end = records_end(rest, delimiter, quote, True)[0] or len(rest)
            yield bytes(rest[:end])
            rest = rest[end:]

    def _first_lines(self) -> Iterator[int]:
        line = self._first
        for record in self._records():
            if self._has_empty or record.strip(b"\r\n"):
                yield line
            line += count_lines(record)

    def name(self, row: int) -> str:
        return f"line {self.of(row)}"

    def are_empty(self) -> list[bool]:
        """Returns for each row whether it has nothing but separators."""
        marks = f"{self._format.delimiter}\r\n ".encode()
        return [not record.strip(marks) for record in self._records() if self._has_empty or record.strip(b"\r\n")]

    def evened(self, columns: int, cells: int) -> bytes:
        """The block with `cells` in each row, where only separators at the end of the line are too many, or are missing
        behind all `columns`. Lines of blanks are emptied, so that they are not read as rows of one cell."""
        delimiter, quote = self._format.delimiter.encode(), re.escape(self._format.quote.encode())
        quoted = re.compile(b"(?:^|(?<=%s))%s(?:[^%s]++|%s%s)*+%s" % (re.escape(delimiter), *[quote] * 5))

        def even(record: bytes) -> bytes:
            if not record.strip():
                return record.lstrip(b" \t")
            body = record.rstrip(b"\r\n")
            count = quoted.sub(b"", body).count(delimiter) + 1
            if count > cells and body.endswith(delimiter * (count - cells)):
                return body[: cells - count] + record[len(body) :]
            return body + delimiter * (cells - count) + record[len(body) :] if columns <= count < cells else record

        return b"".join(map(even, self._records()))


def batches(
    path: str,
    file_format: FileFormat,
    names: Sequence[str],
    report: Report | None = None,
    dropped: Callable[[int], None] | None = None,
    *,
    is_strict: bool = False,
) -> Iterator[Batch]:
    """Reads a CSV file in batches. `dropped` is called with the number of empty rows skipped. `is_strict`: a cell
    that PostgreSQL reads otherwise is refused. May raise BadFileFormat or CharacterNotInRepertoire."""
    first = first_record(path, file_format)
    if not first or not names:
        return
    is_ignored = file_format.has_header and not (file_format.matches_header or file_format.drops_empty)
    if is_ignored and first[len(names) :] != [""]:  # any line will do, as for PostgreSQL's COPY
        first = list(names)
    elif len(names) != len(first) + 1 or not file_format.drops_empty:  # R has no heading for its row names
        right_width(first, names, file_format.first_line)
    if file_format.has_header and file_format.matches_header:
        match_header(first[: len(names)], names)
    cells = [str(position) for position in range(max(len(first), len(names)))]
    with opened(path, report=report) as file:
        blocks = _Blocks(file, path, file_format)
        is_header_pending = file_format.has_header
        for block in blocks:
            line = blocks.line
            if is_header_pending:
                end = records_end(block, ord(file_format.delimiter), ord(file_format.quote), True)[0] or len(block)
                line += count_lines(block[:end])
                block, is_header_pending = block[end:], False
            if is_strict and (at := inner_quote(block, ord(file_format.delimiter), ord(file_format.quote))) >= 0:
                raise BadFileFormat(
                    f"line {line + count_lines(block[:at])}: a quote stands inside a cell: quote the whole cell, with "
                    "no blank before it, or use FORMAT auto, which stores such a quote"
                )
            if block and (len(cells) == 1 or block.strip(b"\r\n")):
                yield from _batch(block, line, file_format, names, cells, dropped)


def _batch(
    block: bytes,
    line: int,
    file_format: FileFormat,
    names: Sequence[str],
    cells: Sequence[str],
    dropped: Callable[[int], None] | None,
) -> Iterator[Batch]:
    """Parses one block of records. `cells`: a name for each cell of a row; there may be one more than `names`."""
    import pyarrow as pa
    import pyarrow.compute as pc

    lines = _Lines(block, line, file_format, has_empty=len(cells) == 1)
    try:
        table = _table(block, file_format, cells)
    except pa.ArrowInvalid as error:
        repaired = lines.evened(len(names), len(cells)) if file_format.drops_empty else block
        if repaired == block:
            raise _explained(str(error), lines, names) from None
        yield from _batch(repaired, line, file_format, names, cells, dropped)
        return
    columns = [column.combine_chunks() for column in table.columns]
    if len(columns) > len(names):
        has_extra = pc.not_equal(columns.pop().fill_null(""), "")
        if (row := pc.index(has_extra, True).as_py()) >= 0:
            raise BadFileFormat(f"{lines.name(row)}: extra data after last expected column")
    if file_format.force_null or file_format.force_not_null:
        columns = [_forced(column, name, file_format) for column, name in zip(columns, names, strict=True)]
    locate, count = lines.name, table.num_rows
    if file_format.drops_empty and all(column.null_count for column in columns):
        is_empty = reduce(pc.and_, [column.is_null() for column in columns])
        if b"\\N" in block or file_format.quotes_all:  # a row of explicit NULLs is not empty
            is_empty = pa.array(lines.are_empty())
        if len(rows := pc.indices_nonzero(pc.invert(is_empty))) < count:
            if dropped is not None:
                dropped(count - len(rows))
            columns, count = [column.take(rows) for column in columns], len(rows)
            locate = partial(_locate_among, lines, rows)
    if count:
        yield Batch(names, columns, count, locate, is_strict=True)


def _forced(column: pa.Array, name: str, file_format: FileFormat) -> pa.Array:
    """FORCE_NULL: the word for NULL means it in quotes, too. FORCE_NOT_NULL: without quotes it is a text."""
    import pyarrow.compute as pc

    is_quoted = pc.equal(column, file_format.null).fill_null(False)
    if {name, "*"}.intersection(file_format.force_not_null):
        column = column.fill_null(file_format.null)
    return pc.if_else(is_quoted, None, column) if {name, "*"}.intersection(file_format.force_null) else column


def _locate_among(lines: _Lines, rows: pa.Array, row: int) -> str:
    return lines.name(rows[row].as_py())


def _explained(text: str, lines: _Lines, names: Sequence[str]) -> BadFileFormat | CharacterNotInRepertoire:
    """Our error for the message of a pyarrow error."""
    row = re.search(r"Row #(\d+)", text)
    location = lines.name(int(row[1]) - 1 if row else 0)
    if "utf8" in text.lower() or "utf-8" in text.lower():
        return CharacterNotInRepertoire(f"{location}: invalid byte sequence for encoding UTF8")
    if width := re.search(r"Expected (\d+) columns, got (\d+)", text):
        expected, count = map(int, width.groups())
        what = (
            f'missing data for column "{names[count]}"'
            if count < len(names)
            else ("extra data after last expected column")
        )
        return BadFileFormat(f"{location}: {what} ({count} cells, and {expected} in the first line)")
    return BadFileFormat(f"{location}: {text.splitlines()[0]}")
