"""Workbooks of Excel and LibreOffice: read by calamine as rows of texts, written by XlsxWriter."""

from __future__ import annotations

import datetime
import math
import re
import zipfile
from collections.abc import Iterable, Sequence
from decimal import Decimal
from typing import IO, Any, NamedTuple

from phantomdb.files.detection.layouts import find_heading
from phantomdb.query.errors import BadFileFormat, FeatureNotSupported
from phantomdb.query.values import Kind, Type
from phantomdb.query.values.casts import to_text

ROWS_MAX, TEXT_MAX = 1 << 20, 32_767  # of a sheet, of a cell
_NO_RESULT = re.compile(rb"</f>\s*+(<v>\s*</v>|<v\s*/>)?\s*</c>")
DIGITS_MAX = 15  # that a spreadsheet keeps of a number


class Sheet(NamedTuple):
    """The cells of a worksheet, as texts. `first_row`: the number of the first of `rows` in the sheet. `others`: names
    of further sheets with rows."""

    name: str
    rows: list[list[str | None]]
    first_row: int
    others: list[str]


def read_sheet(file: IO[bytes], name: str | None) -> Sheet:
    """The sheet of this name, else the first that has a table. May raise BadFileFormat."""
    import python_calamine as calamine

    try:
        book = calamine.CalamineWorkbook.from_filelike(file)
        if name is not None and name not in book.sheet_names:
            raise BadFileFormat(f'the workbook has no sheet "{name}"; it has {", ".join(book.sheet_names)}')
        hidden = (
            {sheet.name for sheet in book.sheets_metadata if sheet.visible != calamine.SheetVisibleEnum.Visible}
            if name is None
            else set()
        )
        sheets = [_rows(book, title) for title in ([name] if name else book.sheet_names) if title not in hidden]
    except (calamine.CalamineError, OSError) as error:
        raise BadFileFormat(f"the workbook cannot be read: {error}") from None
    filled = [sheet for sheet in sheets if sheet.rows]
    if not filled:
        return Sheet(name or "", [], 1, [])
    chosen = next((sheet for sheet in filled if len(sheet.rows) > 1 and _width(sheet) > 1), filled[0])
    return chosen._replace(others=[sheet.name for sheet in filled if sheet is not chosen])


def _width(sheet: Sheet) -> int:
    return find_heading([[cell or "" for cell in row] for row in sheet.rows[:100]]).width


def _rows(book: Any, name: str) -> Sheet:
    """Without empty rows and columns around the table."""
    sheet = book.get_sheet_by_name(name)
    rows = [[text_of(cell) for cell in row] for row in sheet.to_python(skip_empty_area=False)]
    first = next((index for index, row in enumerate(rows) if any(row)), len(rows))
    left = min((next(index for index, cell in enumerate(row) if cell) for row in rows if any(row)), default=0)
    return Sheet(name, [row[left:] for row in rows[first:]], first + 1, [])


def lacks_results(file: IO[bytes]) -> bool:
    """Whether there are formulas without cached results. Libraries write those; spreadsheets do not."""
    file.seek(0)
    if not zipfile.is_zipfile(file):
        return False
    with zipfile.ZipFile(file) as book:
        return any(
            _NO_RESULT.search(book.read(name))
            for name in book.namelist()
            if name.startswith("xl/worksheets/") and name.endswith(".xml")
        )


def text_of(cell: object) -> str | None:
    """The cell's text as a CSV file would have it; None for an empty cell."""
    if cell is None or cell == "":
        return None
    if isinstance(cell, bool):
        return str(cell).lower()
    if isinstance(cell, float):
        return str(int(cell)) if cell.is_integer() and abs(cell) <= 1 << 53 else f"{cell:.{DIGITS_MAX}g}"
    if isinstance(cell, datetime.datetime) and cell.time() == datetime.time():
        return cell.date().isoformat()
    if isinstance(cell, datetime.datetime):
        return cell.isoformat(" ")
    if isinstance(cell, datetime.timedelta):  # [h]:mm:ss
        minutes, seconds = divmod(cell.total_seconds(), 60)
        return f"{int(minutes // 60)}:{int(minutes % 60):02}:{seconds:09.6f}".rstrip("0").rstrip(".")
    return cell.isoformat() if isinstance(cell, datetime.date | datetime.time) else str(cell)


# -------------------------------------------------------------------- writing


def write_sheet(
    names: Sequence[str], types: Sequence[Type], batches: Iterable[Sequence[Sequence[object]]], file: IO[bytes]
) -> int:
    """Returns the number of rows. Cells are typed, so a text such as =1+1 or 007 stays text. May raise
    FeatureNotSupported."""
    import xlsxwriter

    with xlsxwriter.Workbook(
        file,
        {
            "constant_memory": True,
            "strings_to_formulas": False,
            "strings_to_urls": False,
            "strings_to_numbers": False,
            "default_date_format": "yyyy-mm-dd hh:mm:ss",
        },
    ) as book:
        sheet = book.add_worksheet()
        day = book.add_format({"num_format": "yyyy-mm-dd"})
        heading = book.add_format({"bold": True})
        for position, name in enumerate(names):
            sheet.write_string(0, position, name, heading)
        sheet.freeze_panes(1, 0)
        count = 0
        for rows in batches:
            for row in rows:
                count += 1
                if count == ROWS_MAX:
                    raise FeatureNotSupported(f"a sheet of more than {ROWS_MAX:,} rows")
                for position, (value, type_) in enumerate(zip(row, types, strict=True)):
                    if value is not None:
                        _write_cell(sheet, count, position, value, type_, day)
    return count


def _write_cell(sheet: Any, row: int, position: int, value: Any, type_: Type, day: Any) -> None:
    if value.__class__ is bool:
        sheet.write_boolean(row, position, value)
    elif value.__class__ in (int, float, Decimal) and math.isfinite(value) and _fits(value):
        sheet.write_number(row, position, value)
    elif type_.kind in (Kind.DATE, Kind.TIMESTAMP) and isinstance(value, datetime.date) and value.year >= 1900:
        sheet.write_datetime(row, position, value, day if type_.kind is Kind.DATE else None)
    else:
        text = value if value.__class__ is str else to_text(value, type_)
        if len(text) > TEXT_MAX:
            raise FeatureNotSupported(f"a cell of more than {TEXT_MAX:,} characters")
        sheet.write_string(row, position, text)


def _fits(value: float | Decimal) -> bool:
    """Whether a spreadsheet keeps all digits of a number."""
    return value.__class__ is float or len(Decimal(value).normalize().as_tuple().digits) <= DIGITS_MAX
