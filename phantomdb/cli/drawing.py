"""Results as text: tables with frames or without, one column below the other, Markdown, CSV, JSON lines.

A value is written as a client of PostgreSQL sees it. Characters that would move the cursor of a terminal are escaped.
"""

from __future__ import annotations

import io
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from phantomdb.query.values import Kind, Type
from phantomdb.query.values.casts import output_text

FORMATS = ("table", "csv", "jsonl", "markdown")
NULL = "NULL"
DIMENSIONS_MAX, DIMENSIONS_SHOWN = 8, 3  # of a vector that a terminal shows whole; of a longer one
_NUMBERS = {Kind.INT, Kind.FLOAT, Kind.DECIMAL}
_MARKUP = re.compile(r"[\\`*_{}\[\]<>&|~]")  # Markdown's special characters, escaped with a backslash
_CONTROL = re.compile(r"[\x00-\x09\x0b-\x1f\x7f-\x9f]")


@dataclass(frozen=True, slots=True)
class Rows:
    """A fully fetched result."""

    names: Sequence[str]
    types: Sequence[Type]
    rows: Sequence[Sequence[Any]]

    def texts(self, null: str = NULL, *, has_short_vectors: bool = False) -> list[list[str]]:
        """Each row as texts."""
        writers = [
            partial(_short_vector if has_short_vectors and type_.list_type else output_text, type_=type_)
            for type_ in self.types
        ]
        return [
            [null if value is None else shown(write(value)) for value, write in zip(row, writers, strict=True)]
            for row in self.rows
        ]

    @property
    def rights(self) -> list[bool]:
        """For each column, whether it is right-aligned."""
        return [type_.kind in _NUMBERS for type_ in self.types]


@dataclass(frozen=True, slots=True)
class Frame:
    """The characters that a table's rules and rows are drawn with."""

    top: str  # four characters each; "" leaves the line out
    middle: str
    bottom: str
    row: str  # left, between, right


PLAIN = Frame("", " -+ ", "", " | ")
BOXED = Frame("┌─┬┐", "├─┼┤", "└─┴┘", "│││")


def _short_vector(value: object, type_: Type) -> str:
    text = output_text(value, type_)
    if len(elements := text.split(",")) <= DIMENSIONS_MAX:
        return text
    return f"{','.join(elements[:DIMENSIONS_SHOWN])},… {len(elements) - DIMENSIONS_SHOWN} more]"


def shown(text: str) -> str:
    """The text with control characters escaped, except line breaks."""
    return _CONTROL.sub(lambda match: f"\\x{ord(match[0]):02x}" if match[0] != "\t" else "    ", text)


def width_of(text: str) -> int:
    """The width in terminal columns."""
    if text.isascii():
        return len(text)
    from rich.cells import cell_len

    return cell_len(text)


def padded(text: str, columns: int, is_right: bool) -> str:
    blanks = " " * (columns - width_of(text))
    return blanks + text if is_right else text + blanks


def table(result: Rows, frame: Frame = PLAIN, *, is_counted: bool = True) -> str:
    """The rows as a table, followed by their count. BOXED is for a terminal, where long vectors are cut short."""
    cells = result.texts(has_short_vectors=frame is BOXED)
    heads = [shown(name) for name in result.names]
    widths = [
        max(width_of(head), *(width_of(line) for row in cells for line in row[column].split("\n")), 0)
        for column, head in enumerate(heads)
    ]
    lines = [_rule(frame.top, widths), *_row(frame, heads, widths, [False] * len(heads)), _rule(frame.middle, widths)]
    rights = result.rights
    for row in cells:
        lines += _row(frame, row, widths, rights)
    lines += [_rule(frame.bottom, widths), counted(len(cells)) if is_counted else ""]
    return "\n".join(line for line in lines if line)


def _rule(parts: str, widths: Sequence[int]) -> str:
    if not parts:
        return ""
    left, line, between, right = tuple(parts)
    return (left + between.join(line * (width + 2) for width in widths) + right).strip()


def _row(frame: Frame, cells: Sequence[str], widths: Sequence[int], rights: Sequence[bool]) -> list[str]:
    """The lines of a row: as many as its tallest cell has."""
    left, between, right = tuple(frame.row)
    parts = [cell.split("\n") for cell in cells]
    lines = []
    for number in range(max(map(len, parts), default=0)):
        texts = [
            padded(part[number] if number < len(part) else "", width, is_right)
            for part, width, is_right in zip(parts, widths, rights, strict=True)
        ]
        line = left + between.join(f" {text} " for text in texts) + right
        lines.append(line[1:].rstrip() if left == " " else line)
    return lines


def counted(count: int) -> str:
    return f"({count:,} row{'s' * (count != 1)})"


def expanded(result: Rows) -> str:
    """Each row as a list of names and values."""
    width = max(map(width_of, result.names), default=0)
    lines = []
    for number, row in enumerate(result.texts(), 1):
        lines.append(f"-[ row {number} ]".ljust(max(width + 3, 20), "-"))
        for name, text in zip(result.names, row, strict=True):
            first, *others = text.split("\n")
            lines.append(f"{padded(shown(name), width, False)} | {first}")
            lines += [f"{' ' * width} | {other}" for other in others]
    return "\n".join([*lines, counted(len(result.rows))])


def markdown(result: Rows) -> str:
    def line(cells: Sequence[str]) -> str:
        return "| " + " | ".join(_MARKUP.sub(r"\\\g<0>", cell).replace("\n", "<br>") for cell in cells) + " |"

    rules = ["---:" if is_right else "---" for is_right in result.rights]
    return "\n".join(
        [line([shown(name) for name in result.names]), "|" + "|".join(rules) + "|", *map(line, result.texts())]
    )


def _file(kind: str, result: Rows) -> str:
    from phantomdb.files.export import write
    from phantomdb.query.loading.formats import FileFormat
    from phantomdb.query.result import result_of

    file = io.BytesIO()
    write(
        result_of(result.names, result.types, list(map(tuple, result.rows))),
        file,
        FileFormat(kind, ",", "", has_header=True),
    )
    return file.getvalue().decode().removesuffix("\n")


def drawer(name: str, *, is_boxed: bool = False, is_expanded: bool = False) -> Callable[[Rows], str]:
    """What turns a result into text, for one of FORMATS."""
    if name == "table":
        return expanded if is_expanded else partial(table, frame=BOXED if is_boxed else PLAIN)
    return markdown if name == "markdown" else partial(_file, name)
