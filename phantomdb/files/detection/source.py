"""Opens a file whose format is not stated: for import, COPY with FORMAT auto, and load() of a path.

    with opened_source("trips.csv.gz", Dialect()) as source:
        source.names                     as the file has them
        source.look()                    reads all of it: types, spellings, words for NULL
        source.notes                     what was guessed, each with the option that overrides it
        source.batches()                 rows, as our casts read them

Only guesses produce notes. If nothing in the file decides a question, AmbiguousFile asks for an option.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import cached_property, partial
from typing import IO
from urllib.parse import quote

from msgspec.structs import asdict

from phantomdb.files import files
from phantomdb.files.arguments import FLAGS, check_options, option_of_copy, option_of_load
from phantomdb.files.decoding import Option
from phantomdb.files.detection import layouts
from phantomdb.files.detection.discovery import NULL_WORDS, Column
from phantomdb.files.detection.json_layouts import Layout, find_layout
from phantomdb.files.detection.readings import Decision, Hints, Reading, TypedColumn, read_batches
from phantomdb.files.detection.recognition import Recognized, recognized
from phantomdb.files.files import Report, location_of, opened, rereadable
from phantomdb.files.formats import columnar, csv, json
from phantomdb.files.formats.batches import batches_of, header_of
from phantomdb.query.errors import AmbiguousFile, BadFileFormat
from phantomdb.query.loading.column_names import names_of_columns
from phantomdb.query.loading.formats import Dialect, FileFormat
from phantomdb.query.loading.frames import columns_of
from phantomdb.query.loading.values import Batch, column_type
from phantomdb.query.values import Type

TAIL_BYTES = 1 << 16  # searched for a footer
SAMPLED_ROWS, SAMPLED_BYTES = 3, 16 << 20  # a sample has that many rows, or one if they are larger than that


def option_of_request(name: str, value: str) -> str:
    """A parameter of POST /import, as it is written in a URL."""
    return f"{name}={({'yes': 'true', 'no': 'false'} if name in FLAGS else {}).get(value) or quote(value, safe='')}"


def option_of_command(name: str, value: str) -> str:
    """An option as `phantomdb import` takes it."""
    if name == "header":
        return "--header" if value == "yes" else "--no-header"
    if name == "skip_unsupported":
        return "--skip-unsupported"
    text = f'"{value}"' if " " in value or not value or set(value) & set("\\$*?#'`&|;<>()") else value
    return f"--{name} {text}"


OPTIONS = {"command": option_of_command, "copy": option_of_copy, "load": option_of_load, "request": option_of_request}


@contextmanager
def opened_source(
    file: str | IO[bytes],
    dialect: Dialect,
    *,
    name: str = "",
    option: Option = option_of_command,
    folder: str | None = None,
) -> Iterator[SourceFile]:
    """Opens a file for reading, and detects what `dialect` leaves open. `file`: a path, or an open file of which the
    rest is read. `folder`: for temporary files. May raise BadFileFormat, CharacterNotInRepertoire or FileMissing."""
    with (
        rereadable(file, folder) as path,
        recognized(path, name or path, dialect.kind, dialect.encoding, option, folder) as detected,
    ):
        if detected.kind == "sql":
            raise BadFileFormat("this is a SQL script, not a table: `phantomdb import DIR FILE` runs it")
        yield _SOURCES[detected.kind](detected, dialect, option)


class SourceFile:
    """A file whose format is known. `names`: as in the file, stripped of blanks; empty for columns without a name.
    `is_named`: whether the file has names at all."""

    is_named = True
    is_extended = False  # it is Extended JSON, which has documents
    table = ""  # of a SQLite database
    unused: Sequence[str] = ()  # names of the columns that an import leaves out

    def __init__(self, detected: Recognized, dialect: Dialect, option: Option) -> None:
        self.path, self.kind, self.dialect, self.option = detected.path, detected.kind, dialect, option
        check_options(self.kind, asdict(dialect), option)
        self.notes: list[str] = []
        self.readings: list[Reading] = []

    @cached_property
    def names(self) -> list[str]:
        raise NotImplementedError

    def key_among(self, columns: Sequence[str]) -> Sequence[str]:
        """The primary key that the file declares, if these columns have it."""
        return ()

    def rows(self, report: Report | None) -> Iterator[Batch]:
        """The rows with all columns, unconverted."""
        raise NotImplementedError

    def look(self, report: Report | None = None, targets: Sequence[Type | None] | None = None) -> list[Type]:
        """Reads the whole file and returns the types of its columns. `targets`: their types where these are already
        known. May raise AmbiguousFile."""
        if not self.names:
            return []
        null = self.dialect.null
        words = NULL_WORDS if null is None else ("", null)
        columns = [
            Column(words) if target is None else TypedColumn(target, words)
            for target in targets or [None] * len(self.names)
        ]
        last: Batch | None = None
        for last in self.rows(report):
            for column, data in zip(columns, last.columns, strict=True):
                column.add(data, last.locate)
        if last is not None and last.row_count > 1 and self.kind in ("csv", "excel"):
            self.note_total([column[-1].as_py() for column in last.columns], last.locate(last.row_count - 1))
        order, _, year = (self.dialect.dates or "").partition("-")
        hints = Hints(self.dialect.decimal, order or None, self.delimiter, int(year) if year else None)
        names = [name or f"column{position}" for position, name in enumerate(self.names, 1)]
        decision = Decision(names, columns, hints, self.option)
        self.readings = decision.readings
        if null is not None and self.kind in ("jsonl", "excel"):  # the CSV reader applies it itself
            self.readings = [reading._replace(nulls=(*reading.nulls, null)) for reading in self.readings]
        self.notes += decision.notes
        return [reading.type for reading in self.readings]

    def note_header(self, rows: Sequence[Sequence[str]], location: str, has_title: bool) -> None:
        if self.dialect.header is None and rows:
            self.notes += layouts.header_notes(rows, self.is_named, location, self.option, has_title=has_title)

    def note_total(self, row: Sequence[str | None], location: str) -> None:
        if layouts.is_total(row):
            self.notes.append(f'{location} has "{next(filter(None, row))}", and is taken for a row like the others')

    @property
    def delimiter(self) -> str:
        return ","

    def batches(self, report: Report | None = None) -> Iterator[Batch]:
        """All rows, converted as look() decided."""
        rows = self.rows(report)
        return read_batches(rows, self.readings) if self.readings else rows


class _Csv(SourceFile):
    def __init__(self, detected: Recognized, dialect: Dialect, option: Option) -> None:
        super().__init__(detected, dialect, option)
        self.empty_rows = self.empty_end = 0  # empty rows skipped: in all, and below the table
        text, above, marks, rows = self.sample(detected)
        heading = layouts.find_heading([row.cells for row in rows], marks.delimiter)
        top = heading.top if dialect.skip is None else next((index for index, row in enumerate(rows) if row.cells), 0)
        self.is_named = heading.has_names if dialect.header is None else dialect.header
        has_quoted_rows = len(rows) > top + 1 and layouts.lines_of(text)[rows[top + 1].line - 1].startswith(marks.quote)
        self.names = self.names_of(rows, top, heading, has_quoted_rows)
        self.file_format = FileFormat(
            "csv",
            marks.delimiter,
            dialect.null or "",
            marks.quote,
            self.is_named,
            has_escapes=detected.has_escapes,
            is_padded=marks.is_padded,
            first_line=above + (rows[top].line if rows else 1),
            end=self.end(marks.delimiter) if dialect.skip is None else None,
            drops_empty=dialect.skip != 0 and heading.width > 1,
            other_null="\\N" if dialect.null is None else "",
            quotes_all=dialect.null is None and layouts.quotes_all(text, marks),
        )
        if self.file_format.first_line == 1 and layouts.is_copy_text(text, marks):
            self.file_format = FileFormat("text", has_header=self.is_named)
        if skipped := [cell for row in rows[:top] for cell in row.cells if cell]:
            self.notes.append(
                f"what stands above line {self.file_format.first_line} is not part of the table: "
                f'"{skipped[0][:40]}" ({option("skip", "0")} says otherwise)'
            )
        if marks.delimiter == layouts.NO_SEPARATOR and "  " in text.strip():
            self.notes.append(
                f"no separator was found, so each line is one text ({option('delimiter', 'MARK')} says otherwise)"
            )
        self.note_header([row.cells for row in rows[top:]], f"line {self.file_format.first_line}", bool(skipped))

    def sample(self, detected: Recognized) -> tuple[str, int, layouts.Marks, list[layouts.Row]]:
        """(the beginning of the file, the lines above that, its marks, its rows). It grows for long rows."""
        size = layouts.SAMPLE_BYTES
        while True:
            with opened(self.path) as file:
                text = file.read(size).removeprefix(b"\xef\xbb\xbf").decode("utf-8", "replace")
                is_whole = not file.read(1)
            if not is_whole and "\n" in text:
                text = text[: text.rindex("\n") + 1]
            above, delimiter = self.dialect.skip or 0, self.dialect.delimiter
            text = "".join(layouts.lines_of(text)[above:]) if above else text
            if text[:4].lower() == "sep=" and text[5:6] in ("\r", "\n"):
                delimiter, above, text = delimiter or text[4], above + 1, text[5:].lstrip("\r").removeprefix("\n")
            marks = layouts.find_marks(text, delimiter, self.dialect.quote, detected.folder)
            rows = layouts.sample_rows(text, marks, detected.has_escapes)
            if is_whole or len(rows) > (SAMPLED_ROWS if size < SAMPLED_BYTES else 1):
                break
            size *= 8
        if delimiter is None and layouts.is_one_column(text, rows, marks.delimiter):
            self.notes.append(
                f'line {above + 1} has no "{marks.delimiter}", so each line is one value '
                f"({self.option('delimiter', marks.delimiter)} says otherwise)"
            )
            marks = layouts.Marks(layouts.NO_SEPARATOR, marks.quote, False)
            rows = layouts.sample_rows(text, marks, detected.has_escapes)
        return text, above, marks, rows if is_whole else rows[:-1]  # the last may be cut

    def names_of(
        self, rows: Sequence[layouts.Row], top: int, heading: layouts.Heading, has_quoted_rows: bool
    ) -> list[str]:
        cells = rows[top].cells if rows else []
        width = max((len(row.cells) for row in rows[top + 1 :] if layouts.filled(row.cells)), default=len(cells))
        if not self.is_named:
            return [""] * len(cells)
        if (
            len(cells) > 1
            and not cells[-1]
            and all(len(row.cells) < len(cells) or not row.cells[len(cells) - 1] for row in rows[top + 1 :])
            and len([cell for cell in cells if not cell]) == 1
        ):
            return cells[:-1]  # each line ends with a separator
        if (
            has_quoted_rows
            and width == heading.width == len(cells) + 1
            and all(cells)
            and all(len(row.cells) != len(cells) for row in rows[top + 1 :])
        ):
            return ["", *cells]  # R: row names without a heading
        return cells

    def end(self, delimiter: str) -> int | None:
        """The offset at which the table ends, if a footer follows it."""
        with opened(self.path) as file:
            size = file.seek(0, 2)
            file.seek(max(0, size - TAIL_BYTES))
            tail = file.read()
        if len(self.names) == 1:  # an empty line is NULL, except at the end
            self.empty_end = max(0, tail[len(tail.rstrip()) :].count(b"\n") - 1)
            return size - len(tail) + len(tail.rstrip()) + 1 if self.empty_end else None
        footer = layouts.find_footer(tail.decode("utf-8", "replace"), delimiter)
        if footer is None or not footer.lines:
            return None
        self.notes.append(
            f'what stands below the table is not part of it: "{footer.lines[0][:40]}" '
            f"({self.option('skip', '0')} says otherwise)"
        )
        below = tail.decode("utf-8", "replace")[footer.start :].encode()
        return size - len(below)

    @property
    def delimiter(self) -> str:
        return self.file_format.delimiter

    def rows(self, report: Report | None) -> Iterator[Batch]:
        self.empty_rows = self.empty_end
        if self.file_format.kind == "text":
            names = [name or f"column{position}" for position, name in enumerate(self.names, 1)]
            return batches_of(self.path, self.file_format, names, True, report)[1]
        return csv.batches(self.path, self.file_format, self.names, report, self.drop)

    def drop(self, count: int) -> None:
        self.empty_rows += count

    def look(self, report: Report | None = None, targets: Sequence[Type | None] | None = None) -> list[Type]:
        types = super().look(report, targets)
        if self.empty_rows:
            self.notes.append(
                f"{self.empty_rows:,} empty row{'s' * (self.empty_rows > 1)} passed over "
                f"({self.option('skip', '0')} keeps them)"
            )
        return types


class _Text(SourceFile):
    """The text format of COPY: only the types have to be detected."""

    def __init__(self, detected: Recognized, dialect: Dialect, option: Option) -> None:
        super().__init__(detected, dialect, option)
        self.file_format = FileFormat(
            "text",
            dialect.delimiter or "\t",
            "\\N" if dialect.null is None else dialect.null,
            has_header=bool(dialect.header),
        )
        header = header_of(self.path, self.file_format)
        self.is_named = bool(dialect.header)
        self.names = header if self.is_named else [""] * len(header)

    def rows(self, report: Report | None) -> Iterator[Batch]:
        names = [name or f"column{position}" for position, name in enumerate(self.names, 1)]
        return batches_of(self.path, self.file_format, names, True, report)[1]


class _Json(SourceFile):
    def __init__(self, detected: Recognized, dialect: Dialect, option: Option) -> None:
        super().__init__(detected, dialect, option)
        self.is_lines = detected.name.lower().endswith((".jsonl", ".ndjson"))  # then a single object is one row
        self.is_extended = json.is_extended(self.path)
        if self.is_lines:
            check_options("lines", asdict(dialect), option)

    @cached_property
    def layout(self) -> Layout:
        """Found only for a table: a collection takes the objects as they are."""
        layout = (
            Layout(iter)
            if self.is_lines
            else find_layout(partial(json.items, self.path), self.dialect.header, self.dialect.sheet, self.option)
        )
        if layout.note:
            self.notes.append(layout.note)
        return layout

    @cached_property
    def names(self) -> list[str]:
        return json.names_of(self.path, self.layout.arrange)

    def rows(self, report: Report | None) -> Iterator[Batch]:
        return json.batches(self.path, self.names, report, self.layout.arrange)


class _Columnar(SourceFile):
    def __init__(self, detected: Recognized, dialect: Dialect, option: Option) -> None:
        super().__init__(detected, dialect, option)
        schema = columnar.schema_of(self.path, self.kind)
        self.names = columns_of(schema)
        self.types = [column_type(schema.field(name).type) for name in self.names]

    def rows(self, report: Report | None) -> Iterator[Batch]:
        return columnar.batches(self.path, self.kind, self.names, True, report, self.unused)[1]

    def look(self, report: Report | None = None, targets: Sequence[Type | None] | None = None) -> list[Type]:
        return self.types


class _Excel(SourceFile):
    def __init__(self, detected: Recognized, dialect: Dialect, option: Option) -> None:
        from phantomdb.files.formats.workbooks import lacks_results, read_sheet

        super().__init__(detected, dialect, option)
        with opened(self.path) as file:
            sheet = read_sheet(file, dialect.sheet)
        rows = [[(cell or "").strip() for cell in row] for row in sheet.rows[: layouts.SAMPLE_ROWS]]
        heading = layouts.find_heading(rows)
        top = heading.top if dialect.skip is None else dialect.skip
        self.is_named = heading.has_names if dialect.header is None else dialect.header
        width = max(map(len, sheet.rows[top:]), default=0)
        self.names = (rows[top] if self.is_named and rows else []) + [""] * (
            width - (len(rows[top]) if self.is_named and rows else 0)
        )
        self.first_row = sheet.first_row + top + self.is_named
        self.cells = [
            (number, row)
            for number, row in enumerate(sheet.rows[top + self.is_named :], self.first_row)
            if any(cell for cell in row) or dialect.skip == 0
        ]
        empty = [
            name or f"column{position + 1}"
            for position, name in enumerate(self.names)
            if not any(row[position : position + 1] not in ([], [None]) for _, row in self.cells)
        ]
        with opened(self.path) as file:
            if empty and self.cells and lacks_results(file):
                raise BadFileFormat(
                    f"{', '.join(empty)}: the results of formulas are not in the file; open it in a "
                    "spreadsheet, and save it"
                )
        if sheet.others:
            self.notes.append(
                f'the sheet "{sheet.name}" is read, not {", ".join(sheet.others)} '
                f"({option('sheet', 'NAME')} says otherwise)"
            )
        if skipped := [cell for row in rows[:top] for cell in row if cell]:
            self.notes.append(
                f"what stands above row {sheet.first_row + top} is not part of the table: "
                f'"{skipped[0][:40]}" '
                f"({option('skip', '0')} says otherwise)"
            )
        self.note_header(rows[top:], f"row {sheet.first_row + top}", bool(skipped))

    def rows(self, report: Report | None) -> Iterator[Batch]:
        import pyarrow as pa

        for start in range(0, len(self.cells), files.BATCH_ROWS):
            part = self.cells[start : start + files.BATCH_ROWS]
            columns = [
                pa.array([row[position] if position < len(row) else None for _, row in part], pa.string())
                for position in range(len(self.names))
            ]
            yield Batch(self.names, columns, len(part), partial(_row_of, part))


def _row_of(part: Sequence[tuple[int, object]], row: int) -> str:
    return location_of("row", part[row][0], 0)


class _Sqlite(SourceFile):
    """One table of a database; `sheet` says which."""

    def __init__(self, detected: Recognized, dialect: Dialect, option: Option) -> None:
        from phantomdb.files.sqlite import tables as sqlite_files

        super().__init__(detected, dialect, option)
        self.files, tables = sqlite_files, sqlite_files.tables_of(self.path)
        if dialect.sheet is None and len(tables) != 1:
            choices = " or ".join([option("sheet", name) for name in tables])
            raise AmbiguousFile(
                f"the database has several tables: use {choices}" if tables else "the database has no tables"
            )
        if dialect.sheet is not None and dialect.sheet not in tables:
            raise BadFileFormat(f'the database has no table "{dialect.sheet}"; it has {", ".join(tables)}')
        self.table = dialect.sheet or tables[0]
        self.columns = sqlite_files.columns_of(self.path, self.table)
        self.names = [column.name for column in self.columns]
        self.types: list[Type] = []

    def key_among(self, columns: Sequence[str]) -> Sequence[str]:
        names = names_of_columns(self.names)
        key = sorted(
            (column.place_in_key, name, column.has_nulls)
            for column, name in zip(self.columns, names, strict=True)
            if column.place_in_key
        )
        if any(has_nulls or name not in columns for _, name, has_nulls in key):
            return ()
        return [name for _, name, _ in key]

    def rows(self, report: Report | None) -> Iterator[Batch]:
        return self.files.batches(self.path, self.table, self.names, self.types)

    def look(self, report: Report | None = None, targets: Sequence[Type | None] | None = None) -> list[Type]:
        """A column has the type that it is declared with if its values fit that, which SQLite does not enforce."""
        certain_types = [
            target or column.certain_type
            for target, column in zip(targets or [None] * len(self.names), self.columns, strict=True)
        ]
        found = super().look(report, certain_types)
        self.types = [
            certain or column.type_for(type_)
            for certain, column, type_ in zip(certain_types, self.columns, found, strict=True)
        ]
        self.notes += [
            f"{self.table}.{column.name} is {type_}: not all of its values are {column.declared}"
            + ("; empty texts become NULL" if type_ is column.wanted else "")
            for certain, column, type_ in zip(certain_types, self.columns, self.types, strict=True)
            if not certain and not column.is_kept_by(type_)
        ]
        return self.types


_SOURCES: dict[str, Callable[[Recognized, Dialect, Option], SourceFile]] = {
    "csv": _Csv,
    "text": _Text,
    "jsonl": _Json,
    "parquet": _Columnar,
    "arrow": _Columnar,
    "excel": _Excel,
    "sqlite": _Sqlite,
}
