"""A result as print() and a prompt show it: the first rows as a table."""

from __future__ import annotations

import re
from collections.abc import Sequence

from phantomdb.query.result.html import is_number, rest
from phantomdb.query.values import Type
from phantomdb.query.values.casts import to_text

SHOWN_CHARACTERS = 60  # of a value
_CONTROL = re.compile(r"[\x00-\x1f\x7f-\x9f]")  # a terminal would interpret these


def table(names: Sequence[str], types: Sequence[Type], rows: Sequence[Sequence[object]], row_count: int) -> str:
    """Returns the table as text. The arguments are those of html.table()."""
    lines = [
        [_printable(name) for name in names],
        *([_cell(value, type_) for value, type_ in zip(row, types, strict=True)] for row in rows),
    ]
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    are_right = [is_number(type_) for type_ in types]
    drawn = [
        " | ".join(
            cell.rjust(width) if is_right else cell.ljust(width)
            for cell, width, is_right in zip(line, widths, are_right, strict=True)
        ).rstrip()
        for line in lines
    ]
    more = rest(row_count, len(rows))
    line = "-+-".join("-" * width for width in widths)
    return "\n".join([drawn[0], line, *drawn[1:], *([f"({more})"] if more else [])])


def _cell(value: object, type_: Type) -> str:
    return "NULL" if value is None else _printable(to_text(value, type_))


def _printable(text: str) -> str:
    text = _CONTROL.sub(
        lambda match: "\\n" if match[0] == "\n" else f"\\x{ord(match[0]):02x}", text[: SHOWN_CHARACTERS + 1]
    )
    return text if len(text) <= SHOWN_CHARACTERS else f"{text[: SHOWN_CHARACTERS - 1]}…"
