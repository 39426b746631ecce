"""A result as a notebook shows it: the first rows as a table."""

from __future__ import annotations

from collections.abc import Sequence
from html import escape

from phantomdb.query.values import Kind, Type
from phantomdb.query.values.casts import to_text

SHOWN_ROWS = 20
SHOWN_CHARACTERS = 200  # of a value
_NUMBERS = (Kind.INT, Kind.FLOAT, Kind.DECIMAL)


def table(names: Sequence[str], types: Sequence[Type], rows: Sequence[Sequence[object]], row_count: int) -> str:
    """The HTML table. `rows` are the first SHOWN_ROWS of `row_count`, which is -1 while rows are still computed."""
    heads = "".join(f"<th>{escape(name)}</th>" for name in names)
    lines = "".join(f"<tr>{''.join(map(_cell, row, types))}</tr>" for row in rows)
    more = rest(row_count, len(rows))
    note = f"<p>{more}</p>" if more else ""
    return f"<table><thead><tr>{heads}</tr></thead><tbody>{lines}</tbody></table>{note}"


def rest(row_count: int, shown: int) -> str:
    """The note about the rows that are not shown."""
    more = row_count - shown
    return f"and {more:,} more" if more > 0 else "and more" if more < 0 and shown == SHOWN_ROWS else ""


def is_number(type_: Type) -> bool:
    return type_.kind in _NUMBERS


def _cell(value: object, type_: Type) -> str:
    if value is None:
        return "<td><i>NULL</i></td>"
    text = to_text(value, type_)
    if len(text) > SHOWN_CHARACTERS:
        text = f"{text[:SHOWN_CHARACTERS]}…"
    return f"<td{' align=right' if is_number(type_) else ''}>{escape(text)}</td>"
