"""Where in a file the table is, and how its cells are written.

    sep=;                        tells Excel the separator
    Members 2024                 a title, lines with #, empty ones: skipped
    id; name; score              the header; without one, names are generated
    1; "Ada"; 5
                                 a footer, after an empty line
    Source: office 7

DuckDB detects the separator and the quote in a sample of the file. The rest is decided from the rows, in the same way
for workbooks and CSV files.
"""

from __future__ import annotations

import csv
import io
import re
import sys
import threading
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from itertools import islice
from typing import NamedTuple

from phantomdb.core.support import system
from phantomdb.files.detection.spellings import day_first, month_first, with_comma, with_point

SAMPLE_BYTES = 1 << 18
SAMPLE_ROWS = 200
FOOTER_LINES = 10
TITLE_LINES = 3  # where nothing else tells a title from rows
SEPARATORS = ",;\t|^~"
NO_SEPARATOR = "\x1f"  # for a file with one column: ASCII's unit separator, which text does not contain
_YEAR = re.compile(r"(1[89]|20|21)\d\d", re.ASCII)
_DATUM = re.compile(r"0\d+|\d{1,2}:\d\d(:\d\d)?|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.ASCII)
_ADDRESS = re.compile(r"\w@\w+\.|://")
_FENCE = re.compile(r"\s*```\w*\s*")
_TOTAL = re.compile(r"(grand |sub)?(total|sum|summe|gesamt|somme|totaal|totale|suma)\b", re.IGNORECASE)
_limit_mutex = threading.Lock()


class Marks(NamedTuple):
    """The characters between and around cells. `is_padded`: blanks around cells are padding."""

    delimiter: str
    quote: str
    is_padded: bool


# Left to itself, DuckDB downloads and loads an extension whenever a statement may need one.
_SNIFFING: dict[str, str | bool | int | float | list[str]] = {
    "threads": 1,
    "autoinstall_known_extensions": False,
    "autoload_known_extensions": False,
    "allow_community_extensions": False,
    "python_enable_replacements": False,
}


def find_marks(text: str, delimiter: str | None, quote: str | None, folder: str | None = None) -> Marks:
    """Detects the delimiter and the quote of a CSV file, unless they are given. `text`: whole lines from the beginning
    of a file, without the lines above the table. `folder`: for a temporary file."""
    if delimiter is None or quote is None:
        sniffed_delimiter, sniffed_quote = _sniffed(text, delimiter, quote, folder)
        delimiter, quote = delimiter or sniffed_delimiter, quote or sniffed_quote
    return Marks(delimiter, quote, _is_padded(text, delimiter))


def _sniffed(text: str, delimiter: str | None, quote: str | None, folder: str | None) -> tuple[str, str]:
    import duckdb

    with system.temporary_file(folder) as file, duckdb.connect(config=_SNIFFING) as connection:
        file.write(text.encode())
        file.flush()
        explicit = {"delim": delimiter, "quote": quote}
        options = "".join(f", {name}=?" for name, value in explicit.items() if value)
        try:
            row = connection.execute(
                f"SELECT Delimiter, Quote, len(Columns) FROM sniff_csv(?, ignore_errors=true{options})",
                [system.path_of(file), *filter(None, explicit.values())],
            ).fetchone()
        except duckdb.Error:
            row = None
    mark, around, width = row or (",", "", 1)
    if width == 1 and delimiter is None:  # a title or uneven rows may have misled DuckDB
        mark = _most_regular(text)
    return mark, around if len(around) == 1 else '"'


def _most_regular(text: str) -> str:
    """The separator that splits most lines into the same number of cells, more than one. Half of the lines suffice (a
    small table with a title and notes), unless the separator is followed by a blank, as commas are in prose."""
    best, best_ratio = NO_SEPARATOR, 0.5
    for mark in SEPARATORS:
        widths = Counter(len(row.cells) for row in sample_rows(text, Marks(mark, '"', False), False) if any(row.cells))
        width = max(widths, key=lambda width: (widths[width], width), default=1)
        ratio = widths[width] / max(1, widths.total())
        if width > 1 and (
            ratio > best_ratio or (ratio == best_ratio == 0.5 and best == NO_SEPARATOR and mark + " " not in text)
        ):
            best, best_ratio = mark, ratio
    return best


def _is_padded(text: str, delimiter: str) -> bool:
    """Whether nearly all separators are followed by a blank."""
    if delimiter == "\t":
        return False
    lines = [line for line in text.splitlines()[:SAMPLE_ROWS] if delimiter in line]
    padded = sum(line.count(delimiter + " ") for line in lines)
    return (
        bool(lines)
        and lines[0].count(delimiter) == lines[0].count(delimiter + " ")
        and (padded >= 0.8 * sum(line.count(delimiter) for line in lines))
    )


def lines_of(text: str) -> list[str]:
    """The lines as the csv module counts them: a form feed does not end one."""
    return list(io.StringIO(text, newline=""))


class Row(NamedTuple):
    """A record of a CSV file. `line`: where it begins, from 1; `end`: where the next one does."""

    cells: list[str]
    line: int
    end: int


def sample_rows(text: str, marks: Marks, has_escapes: bool) -> list[Row]:
    """The first rows. An unclosed quote takes the rest; reading the whole file will report it."""
    rows: list[Row] = []
    reader = csv.reader(
        io.StringIO(text, newline=""),
        delimiter=marks.delimiter,
        quotechar=marks.quote,
        escapechar="\\" if has_escapes else None,
        skipinitialspace=marks.is_padded,
    )
    before = 0
    with suppress(csv.Error), long_cells():
        for cells in islice(reader, SAMPLE_ROWS):
            rows.append(Row([cell.strip() for cell in cells], before + 1, reader.line_num + 1))
            before = reader.line_num
    return rows


@contextmanager
def long_cells() -> Iterator[None]:
    """Lifts the limit of the csv module, which has one for the whole process."""
    with _limit_mutex:
        limit = csv.field_size_limit(sys.maxsize)
        try:
            yield
        finally:
            csv.field_size_limit(limit)


def is_copy_text(text: str, marks: Marks) -> bool:
    """Whether the text is in the default format of COPY and MySQL: \\N is NULL, and a tab in a text is \\t."""
    return (
        marks.delimiter == "\t"
        and '\t"' not in text
        and re.search(r"(?:^|\t)\\N(?=\t|\r?$)", text, re.MULTILINE) is not None
    )


def quotes_all(text: str, marks: Marks) -> bool:
    """Whether every cell is quoted, so that "" means NULL rather than an empty text."""
    reader = csv.reader(
        io.StringIO(text, newline=""),
        delimiter=marks.delimiter,
        quotechar=marks.quote,
        quoting=csv.QUOTE_NONNUMERIC,
        skipinitialspace=marks.is_padded,
    )
    try:
        with long_cells():
            rows = list(islice(filter(None, reader), SAMPLE_ROWS))
    except (ValueError, csv.Error):  # a word without quotes
        return False
    return len(rows) > 1 and all(cell.__class__ is str for cells in rows for cell in cells)


def filled(cells: Sequence[str]) -> int:
    """The number of cells up to the last non-empty one."""
    return max((index for index, cell in enumerate(cells, 1) if cell), default=0)


def is_value(text: str) -> bool:
    """Whether the text is a number or a date, and thus not a column name. A year may be a name."""
    return (
        len(text) < 100
        and not _YEAR.fullmatch(text)
        and any(read(text) is not None for read in (with_point, with_comma, day_first, month_first))
    )


class Heading(NamedTuple):
    """Where the table in a file begins, and whether it has column names. `top`: the first row of the table. `width`:
    how many columns most rows have."""

    top: int
    has_names: bool
    width: int


def find_heading(rows: Sequence[Sequence[str]], delimiter: str = ",") -> Heading:
    counts = [0 if _is_comment(cells, delimiter) else filled(cells) for cells in rows]
    widths = Counter(count for count in counts if count)
    usual = max(widths, key=lambda count: (widths[count], count), default=0)
    top = next(
        (
            index
            for index, (cells, count) in enumerate(zip(rows, counts, strict=True))
            if count >= usual or (1 < count == usual - 1 and len(cells) >= usual)
        ),
        0,
    )
    if counts and counts[top] < usual:  # it may be a title of several cells
        for index in range(top + 1, min(top + 3, len(rows) - 1)):
            if all(rows[index][:usual]) and not any(map(is_value, rows[index])) and any(map(is_value, rows[index + 1])):
                top = index
                break
    before = next((index for index in range(top - 1, -1, -1) if any(rows[index])), None)
    if (
        before is not None
        and counts[before] == len(rows[before]) == usual - 1 > 1
        and not any(map(is_value, rows[before]))
        and any(map(is_value, rows[top]))
    ):
        top = before  # R gives the column of row names no name
    top = _first_of_table(rows, counts, top, usual)
    return Heading(top, bool(rows) and _has_names(rows[top], rows[top + 1 :]), usual)


def _first_of_table(rows: Sequence[Sequence[str]], counts: Sequence[int], top: int, width: int) -> int:
    """Returns the first row of the table. That is `top` if what stands above it is a title. But the first rows of a
    table may be shorter than the others, as when a program has begun to write one more field. `counts`: the filled
    cells of each row; 0 for comments."""
    above = [index for index in range(top) if counts[index]]
    if not above:
        return top
    wide = [index for index in above if len(list(filter(None, rows[index]))) > 1]
    numbered = [index for index in above if _is_datum(next(filter(None, rows[index])))]
    has_names = _has_names(rows[top], rows[top + 1 :])
    is_header = has_names and any(is_value(cell) for cells in rows[top + 1 :] for cell in cells)
    is_apart = above[-1] < top - 1
    if len(numbered) > 1 or (numbered and wide and numbered[0] > wide[0]):
        is_title = False
    elif is_header or (has_names and is_apart):  # unless it is the same header with fewer names
        is_title = not (wide and wide[0] < above[-1] and set(filter(None, rows[wide[0]])) <= set(rows[top]))
    elif wide:
        is_title = len(wide) == 1 and (is_apart or (has_names and counts[wide[0]] < width - 1))
    else:
        is_title = not numbered and (is_apart or len(above) <= TITLE_LINES)
    if is_title:
        return top
    first = min([*wide, *numbered], default=above[0])
    has_name = first not in wide and first - 1 in above  # of a table that began with one column
    return first - has_name


def _is_datum(text: str) -> bool:
    """Whether a row that begins with it is one of data."""
    return is_value(text) or _DATUM.fullmatch(text) is not None


def _is_comment(cells: Sequence[str], delimiter: str) -> bool:
    """A line that starts with #, unless it is a header such as "#,name"."""
    return (
        bool(cells)
        and cells[0].startswith("#")
        and len([cell for cell in cells if cell]) <= 1
        and (delimiter != NO_SEPARATOR or cells[0].startswith("# "))
    )


def _has_names(top: Sequence[str], others: Sequence[Sequence[str]]) -> bool:
    """Whether a row has the names of the columns: no numbers, or a word above numbers."""
    if not any(map(is_value, top)):
        return any(cell and not _YEAR.fullmatch(cell) for cell in top) or not others
    for index, cell in enumerate(top):
        below = [cells[index] for cells in others if index < len(cells) and cells[index]]
        if cell and not is_value(cell) and len(below) > 1 and all(map(is_value, below)):
            return True
    return False


def is_one_column(text: str, rows: Sequence[Row], delimiter: str) -> bool:
    """Whether the separator is part of the values: the first line has none, and the next lines read as prose or as
    numbers with a decimal comma. Otherwise that line would be taken for a title, and the first value for names."""
    cells = [row.cells for row in rows]
    if len(cells) < 2 or len(cells[0]) != 1 or _is_comment(cells[0], delimiter) or not any(cells[1]):
        return False
    if delimiter not in text or any(len(row) == 1 and delimiter in row[0] for row in cells):  # that one is in quotes
        return False
    if text.count(delimiter) == text.count(delimiter + " "):
        top = find_heading(cells, delimiter).top
        return top == 0 or not _is_above_values(cells[top], cells[top + 1 :])
    return all(with_comma(delimiter.join(row)) is not None for row in cells[1:] if row)


def _is_above_values(top: Sequence[str], others: Sequence[Sequence[str]]) -> bool:
    """Whether a word stands above a number, a date or a code. Nothing else proves that a row has names."""
    pairs = (pair for cells in others for pair in zip(top, cells, strict=False))
    return any(_is_datum(cell) and not _is_datum(name) for name, cell in pairs)


def header_notes(
    rows: Sequence[Sequence[str]], has_names: bool, location: str, option: Callable[[str, str], str], *, has_title: bool
) -> list[str]:
    """What was guessed about the first of `rows`. Names above words are usual, and need a note only if something
    speaks against them."""
    if not has_names:
        return [f"{location} is taken for a row, not for names ({option('header', 'yes')} says otherwise)"]
    top, others = rows[0], rows[1:]
    if not others or not top or _is_above_values(top, others):
        return []
    recurs = any(name and name == cell for cells in others for name, cell in zip(top, cells, strict=False))
    has_data = any(_is_datum(name) or _ADDRESS.search(name) for name in top)
    if not (has_title or filled(top) == 1 or recurs or has_data):
        return []
    what = "the name of the column" if filled(top) == 1 else "names"
    return [f'{location}, "{", ".join(top)[:40]}", is taken for {what} ({option("header", "no")} says otherwise)']


class Footer(NamedTuple):
    """The lines below the table in a file. `start`: its offset in the text, in characters."""

    start: int
    lines: list[str]


def find_footer(text: str, delimiter: str) -> Footer | None:
    """Finds one-cell notes after an empty line below a table, or a closing code fence. `text`: the file's tail."""
    lines = text.splitlines(keepends=True)
    notes = 0
    for line in reversed(lines):
        cells = [cell for cell in line.split(delimiter) if cell.strip()]
        if (
            len(cells) > 1
            or notes - 1 > FOOTER_LINES
            or (cells and line.count(delimiter) and _is_datum(cells[0].strip()))
        ):
            return None
        if _FENCE.fullmatch(line) and notes == 0 and "```" in line:
            notes += 1
            break
        if not cells and any(earlier.strip(delimiter + "\r\n ") for earlier in lines[len(lines) - notes :]):
            break
        notes += 1
    else:
        return None
    footer = lines[len(lines) - notes :]
    if '"' in "".join(footer) and "".join(footer).count('"') % 2:
        return None  # it is the end of a multi-line cell
    return Footer(len(text) - sum(map(len, footer)), [line.strip().strip(delimiter) for line in footer if line.strip()])


def is_total(cells: Sequence[str | None]) -> bool:
    """Whether a row looks like the sums below a table."""
    first = next((cell for cell in cells if cell), None)
    return first is not None and bool(_TOTAL.match(first))
