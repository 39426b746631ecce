"""Descriptions of files, as a statement or a program gives them to the readers and writers of phantomdb/files."""

from __future__ import annotations

import codecs
import re
from collections.abc import Sequence

from msgspec import Struct
from msgspec.structs import asdict

from phantomdb.query.errors import InvalidParameterValue
from phantomdb.query.types.styles import Styles

KINDS = ("csv", "jsonl", "parquet", "arrow", "excel", "text")
DATES_OPTION = re.compile(r"(dmy|mdy)(-[1-9]\d{3})?", re.ASCII)


class FileFormat(Struct, frozen=True):
    """How a file is written; the defaults of `delimiter` and `null` depend on the kind."""

    kind: str = "text"  # text, csv, jsonl, parquet, arrow; for writing also: arrow stream
    delimiter: str = "\t"
    null: str = "\\N"
    quote: str = '"'
    has_header: bool = False
    matches_header: bool = False  # the names of the header must be those of the columns
    encoding: str = "utf-8"
    has_escapes: bool = False  # csv: quotes inside a cell have `escape` before them
    escape: str = "\\"
    is_padded: bool = False  # blanks around cells are padding
    first_line: int = 1  # the lines above it are skipped
    end: int | None = None  # the bytes to read, if notes follow the table
    other_null: str = ""  # another word for NULL
    quotes_all: bool = False  # every cell is quoted, NULLs too
    drops_empty: bool = False  # rows without any value are skipped
    is_for_people: bool = False  # csv, for writing: keeps spreadsheets from evaluating texts
    force_quote: Sequence[str] = ()  # csv: the columns of these options of COPY; * is all
    force_null: Sequence[str] = ()
    force_not_null: Sequence[str] = ()
    doubles_quotes: bool = True  # csv: two quotes inside a quoted cell mean one, even if it `has_escapes`
    styles: Styles | None = None  # text and csv, for writing: the session's forms of dates, intervals and bytes


class Dialect(Struct, frozen=True):
    """The user's options for a file; None: detect it."""

    kind: str | None = None
    delimiter: str | None = None
    quote: str | None = None
    null: str | None = None  # the only word for NULL
    header: bool | None = None
    encoding: str | None = None
    skip: int | None = None  # lines above the table; 0: all lines are rows, the empty ones too
    decimal: str | None = None  # . or ,
    dates: str | None = None  # dmy or mdy; dmy-1930 also says that years of two digits are 1930 to 2029
    sheet: str | None = None
    skip_unsupported: bool | None = None  # of a dump or a SQLite database: rules that cannot be kept are left out

    def __post_init__(self) -> None:
        """Raises InvalidParameterValue for an option that is not valid."""
        for name, value in asdict(self).items():
            wanted = int if name in ("skip", "header", "skip_unsupported") else str
            if value is not None and not isinstance(value, wanted):
                what = "a text" if wanted is str else "a number of lines" if name == "skip" else "true or false"
                raise InvalidParameterValue(f"{name} is {what}, not {value!r}")
        if self.skip is not None and self.skip < 0:
            raise InvalidParameterValue("skip is a number of lines")
        for name, mark in (("delimiter", self.delimiter), ("quote", self.quote)):
            if mark and not (len(mark) == 1 and mark.isascii() and mark not in "\r\n"):
                raise InvalidParameterValue(f"the {name} is one ASCII character, not {mark!r}")
        for name, value, choices in (
            ("format", self.kind, KINDS),
            ("decimal", self.decimal, (".", ",")),
        ):
            if value is not None and value not in choices:
                raise InvalidParameterValue(f'"{value}" is not a valid value of {name}: use {" or ".join(choices)}')
        if self.dates is not None and not DATES_OPTION.fullmatch(self.dates):
            raise InvalidParameterValue(f'"{self.dates}" is not a valid value of dates: use dmy or mdy, or as dmy-1930')


def encoding_named(name: str, *, is_any: bool = False) -> str:
    """Python's name for an encoding. A line break must be one byte in it, unless `is_any`. May raise
    InvalidParameterValue."""
    try:
        encoding = codecs.lookup(re.sub(r"(?i)^win(?=\d)", "cp", name.upper().replace("SQL_ASCII", "ascii"))).name
        if "\n".encode(encoding) == b"\n" or (is_any and b"\n" in "\n".encode(encoding)):
            return encoding
    except (LookupError, ValueError):
        pass
    raise InvalidParameterValue(f'"{name}" is not a valid encoding name')
