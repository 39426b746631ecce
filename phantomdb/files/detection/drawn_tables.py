"""Tables as shells print them and as Markdown writes them: with borders, or with dashes under the header.

     id | name        | id | name |      +----+------+      ┌────┬──────┐      id  name
    ----+------       |----|:-----|      | id | name |      │ id │ name │      --  ----
      1 | Ann         | 1  | Ann  |      +----+------+      ├────┼──────┤       1  Ann
    (1 row)

They are converted to CSV with | as the delimiter.
"""

from __future__ import annotations

import csv
import html
import io
import re
from collections.abc import Callable, Sequence

HEAD_LINES = 10  # the header must be within these
_RULE = re.compile(r"(?=.*?[=\-\u2500-\u257f]{2})[ |+:=\-\u2500-\u257f]*| *\|( *:?-+:? *\|)+ *")
_BESIDE = re.compile(r"[|+\u2502-\u257f]")  # what a rule has between columns
_DASHES = re.compile(r"-+")
_ESCAPED = re.compile(r"\\([!-/:-@\[-`{-~])")


def as_cells(text: str) -> str | None:
    """The table in a text, as CSV; None if it has no drawn table."""
    lines = text.splitlines()
    top = next(
        (
            index
            for index, line in enumerate(lines[:HEAD_LINES])
            if index and _RULE.fullmatch(line) and not _RULE.fullmatch(lines[index - 1]) and lines[index - 1].strip()
        ),
        None,
    )
    if top is None:
        return None
    cut = _cut_by_marks(lines, top) if _BESIDE.search(lines[top]) else _cut_by_offsets(lines[top])
    names = None if cut is None else cut(lines[top - 1])
    if cut is None or names is None or len(names) < 2:
        return None
    rows = [names]
    for line in lines[top + 1 :]:
        if _RULE.fullmatch(line):
            continue
        cells = cut(line)
        if cells is None:  # the footer with the row count
            break
        rows.append(cells)
    target = io.StringIO()
    csv.writer(target, delimiter="|", lineterminator="\n").writerows(rows)
    return target.getvalue()


Cut = Callable[[str], "list[str] | None"]


def _cut_by_marks(lines: Sequence[str], top: int) -> Cut | None:
    mark = next((mark for mark in "|\u2502\u2503" if mark in lines[top - 1]), None)
    if mark is None:
        return None
    has_edges = lines[top - 1].strip().startswith(mark) and lines[top - 1].strip().endswith(mark)
    is_markdown = has_edges and lines[top].strip().startswith("|")

    def cut(line: str) -> list[str] | None:
        if mark not in line:
            return None
        cells = re.split(r"(?<!\\)\|", line.strip()) if is_markdown else line.split(mark)
        cells = [cell.strip() for cell in (cells[1:-1] if has_edges else cells)]
        return [html.unescape(_ESCAPED.sub(r"\1", cell)) for cell in cells] if is_markdown else cells

    return cut


def _cut_by_offsets(rule: str) -> Cut:
    starts = [dashes.start() for dashes in _DASHES.finditer(rule)]

    def cut(line: str) -> list[str] | None:
        if not line.strip():
            return None
        return [line[start:end].strip() for start, end in zip(starts, [*starts[1:], None], strict=True)]

    return cut
