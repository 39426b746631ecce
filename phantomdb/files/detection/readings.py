"""Decides how the columns of a file are read: their types, their spellings, and the words that stand for NULL.

One column alone may be ambiguous: 1.500 is 1500 next to 0,25, and 01/02/2024 is in February if the next column has
31/12/2024. So all columns are considered together. A guess produces a note; if nothing in the file decides, an error
asks the user for an option.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.files.detection.discovery import NOT_A_NUMBER, NULL_WORDS, Column, first, texts_of, without_nulls
from phantomdb.files.detection.spellings import (
    ADDRESS,
    COMMA,
    DATES,
    DAY_FIRST,
    NUMBERS,
    POINT,
    Spelling,
    is_grouped,
    taken_for,
    with_century,
)
from phantomdb.query.errors import AmbiguousFile
from phantomdb.query.loading.values import Batch
from phantomdb.query.values import BIGINT, BOOL, INT, NUMERIC, TEXT, Kind, Type

if TYPE_CHECKING:
    from phantomdb.query.loading.values import ColumnData

_OF_DATES = re.compile(
    r"(^|[\W_])(dates?|datum|fecha|day|tag|jour|dia|time|timestamp|ts|when|start|end|begin|from|"
    r"until|due|joined|born|created|updated|modified|at|on)([\W_]|$)|(?-i:[a-z](At|On|Date|Time)$)",
    re.IGNORECASE,
)
# Days since 1899-12-30, possibly with a fraction; seconds and milliseconds since 1970.
_COUNTED = re.compile(r"[2-7]\d{4}(\.\d+)?|1\d{9}(\.\d+)?|1\d{12}", re.ASCII)
_ROUNDED = re.compile(r"\d([.,]\d+)?E\+(0[89]|[1-9]\d)", re.ASCII)
_NO_FRACTION = re.compile(r"\.0*$")
_DATED = (Kind.DATE, Kind.TIMESTAMP, Kind.TIMESTAMPTZ)
_NUMBERS = (Kind.INT, Kind.FLOAT, Kind.DECIMAL)


class Reading(NamedTuple):
    """If `spelling` is None, the text is read as it is."""

    type: Type
    spelling: Spelling | None = None
    nulls: tuple[str, ...] = ()
    first_year: int | None = None  # of the hundred that two digits stand for

    def texts(self, data: ColumnData) -> ColumnData:
        """A column in the spelling that our casts read. A date in the wrong spelling is marked, so that they reject
        it."""
        import pyarrow as pa
        import pyarrow.compute as pc

        if not (self.nulls or self.spelling):
            return data
        if isinstance(data, list):
            return [
                value if value.__class__ is not str else None if value in self.nulls else self.text(value)
                for value in data
            ]
        if data.type != pa.string():
            return data
        if self.nulls:
            data = pc.if_else(pc.is_in(data, pa.array(self.nulls, pa.string())), None, data)
        if self.spelling is None:
            return data
        encoded = data.dictionary_encode()
        plain = pa.array([self.text(text) for text in encoded.dictionary.to_pylist()], pa.string())
        return plain.take(encoded.indices)

    def text(self, text: str) -> str:
        if self.spelling is None:
            return text
        if self.first_year is not None:
            text = with_century(text, self.first_year)
        read = self.spelling.read(text)
        if read is None and self.spelling in DATES and any(other.read(text) for other in DATES):
            return f"{text} ({self.spelling.words}?)"
        if read is not None and self.type.kind is Kind.INT:  # 5.0, as pandas writes it beside NaN
            read = _NO_FRACTION.sub("", read)
        return text if read is None else read


class TypedColumn(Column):
    """A column that goes into an existing table. Its type is known; the majority of its values decides the spelling."""

    def __init__(self, target: Type, words: Sequence[str] = NULL_WORDS) -> None:
        if target.kind in (Kind.FLOAT, Kind.DECIMAL):
            words = [word for word in words if word not in NOT_A_NUMBER]
        super().__init__(words)
        self.target = target
        self.counts = dict.fromkeys(DATES if target.kind in _DATED else NUMBERS if target.kind in _NUMBERS else (), 0)
        self.spellings = {}
        self.is_plain = True  # all values so far are spelled as our casts read them

    def add(self, data: ColumnData, locate: Callable[[int], str]) -> None:
        import pyarrow as pa

        if self.target.kind in (Kind.TEXT, Kind.JSON, Kind.BYTES, Kind.ARRAY, Kind.ANY):
            return
        data = texts_of(data) if isinstance(data, list) else data
        if data.type != pa.string():
            return
        values = data.drop_null()
        rest = without_nulls(values, self.null_words)
        if len(rest) < len(values):
            self.note_nulls(values, data, locate)
        if not len(rest) or not self.counts:
            return
        probe = Column()
        is_fitting = probe.fit(rest, data, locate) and probe.plain_type() is not TEXT and not probe.differing
        if is_fitting and (self.target.kind is not Kind.INT or probe.plain_type() in (INT, BIGINT)):
            for spelling in self.counts:
                self.counts[spelling] += len(rest) * (spelling in probe.spellings)
            return
        self.is_plain = False
        distinct = rest.unique().to_pylist()
        if POINT in self.counts:
            self.note_numbers(distinct)
        else:
            self.note_short_year(distinct, data, locate)
        read = [{text: spelling.read(text) for text in distinct} for spelling in self.counts]
        for spelling, texts in zip(self.counts, read, strict=True):
            self.counts[spelling] += sum(text is not None for text in texts.values())
        one, other = read
        for text in distinct:
            if one[text] != other[text] and None not in (one[text], other[text]):
                self.differing.setdefault(next(iter(self.counts)).option, first(data, text, locate))
                break

    def possible_spellings(self, spellings: Sequence[Spelling]) -> list[Spelling]:
        most = max(self.counts.values(), default=0)
        return [spelling for spelling in spellings if most and self.counts.get(spelling) == most]


class Hints(NamedTuple):
    """The user's options for all columns; None: not specified."""

    decimal: str | None = None
    dates: str | None = None
    delimiter: str = ","
    first_year: int | None = None


def _spellings(column: Column, spellings: Sequence[Spelling]) -> list[Spelling]:
    if isinstance(column, TypedColumn):
        return column.possible_spellings(spellings)
    return [spelling for spelling in spellings if spelling in column.spellings]


class Decision:
    """The readings of all columns of a file. May raise AmbiguousFile."""

    def __init__(
        self, names: Sequence[str], columns: Sequence[Column], hints: Hints, option: Callable[[str, str], str]
    ) -> None:
        self.names, self.columns, self.hints, self.option = names, columns, hints, option
        self.notes: list[str] = []
        self.others = {column: what for column in columns if (what := self.other_than_numbers(column))}
        self.decimal = self.decided(NUMBERS, hints.decimal)
        self.dates = self.decided(DATES, hints.dates)
        self.readings = [
            self.with_years(name, column, self.reading(name, column))
            for name, column in zip(names, columns, strict=True)
        ]
        for name, column, reading in zip(names, columns, self.readings, strict=True):
            self.note_sign(name, column, reading.spelling)
        self.note_null_words()

    def other_than_numbers(self, column: Column) -> str | None:
        """Such a column is text. The user's option overrides that, and so does its type, unless it has addresses."""
        if self.hints.decimal is not None or not column.numbers:
            return None
        if isinstance(column, TypedColumn):
            return what if (what := taken_for(list(column.numbers))) == ADDRESS else None
        is_spelled = column.plain_type() is TEXT and _spellings(column, NUMBERS)
        return taken_for(list(column.numbers)) if is_spelled else None

    def decided(self, spellings: Sequence[Spelling], hint: str | None) -> Spelling | None:
        """The user's choice, or else the spelling on which all unambiguous columns agree. None: undecided."""
        if hint is not None:
            return next(spelling for spelling in spellings if spelling.value == hint)
        certain = {
            only[0]
            for column in self.columns
            if column not in self.others and len(only := _spellings(column, spellings)) == 1
        }
        return certain.pop() if len(certain) == 1 else None

    def reading(self, name: str, column: Column) -> Reading:
        nulls = tuple(column.nulls) if column.possible or isinstance(column, TypedColumn) else ()
        if column in self.others:
            if isinstance(column, TypedColumn):  # the cast refuses them
                return Reading(column.target, None, nulls)
            self.notes.append(
                f'column {name} is text: "{next(iter(column.numbers))}" may be {self.others[column]} '
                f"({self.option('decimal', _spellings(column, NUMBERS)[0].value)} reads numbers)"
            )
            return Reading(TEXT)
        if isinstance(column, TypedColumn):
            spellings = DATES if column.target.kind in _DATED else NUMBERS
            if column.is_plain or (not column.differing and not _spellings(column, spellings)):
                return Reading(column.target, None, nulls)
            return Reading(column.target, self.spelling(name, column, spellings), nulls)
        plain = column.plain_type()
        if plain is not TEXT and not (column.differing and COMMA in column.spellings):
            if plain is BOOL and len(column.letters) == 1 and column.letters <= {"t", "f"}:
                self.notes.append(
                    f'column {name}: "{min(column.letters)}" is read as boolean '
                    f"({self.option('type', f'{name}=text')} keeps it)"
                )
            if plain in (INT, BIGINT, NUMERIC) and _OF_DATES.search(name) and _COUNTED.fullmatch(column.start):
                self.notes.append(
                    f"column {name} has numbers as {column.start}, and no dates: spreadsheets count days "
                    "since 1899-12-30, programs seconds since 1970"
                )
            if _ROUNDED.fullmatch(column.start):
                self.notes.append(
                    f"column {name} has numbers as {column.start}: spreadsheets write long ones so, and "
                    "their last digits are lost"
                )
            return Reading(plain, None, nulls)
        for spellings in (NUMBERS, DATES) if column.possible else ():
            if _spellings(column, spellings):
                spelling = self.spelling(name, column, spellings)
                types = column.spellings.get(spelling) if spelling in column.spellings else None
                if types is None:  # the user's choice does not fit
                    break
                return Reading(types[0], None if spelling is POINT and plain is not TEXT else spelling, nulls)
        if column.misfit is not None:
            self.notes.append(
                f"column {name} is text, though most of it looks otherwise: {column.misfit} "
                f"({self.option('null', column.misfit.text[:20])} if that means no value)"
            )
        elif column.day is not None:
            self.notes.append(f"column {name} is text: {column.day}, which cannot be read as a date")
        elif column.unit is not None:
            self.notes.append(f"column {name} is text: {column.unit}, a number with its unit")
        elif column.quoted is not None:
            self.notes.append(
                f"column {name} is text: its numbers are in quotes "
                f"({self.option('type', f'{name}=numeric')} reads them)"
            )
        elif column.possible is None and column.only_words is not None and column.only_words.text:
            self.notes.append(
                f"column {name} is text: {column.only_words}, and there is nothing else "
                f"({self.option('null', column.only_words.text)} if that means no value)"
            )
        return Reading(plain)

    def with_years(self, name: str, column: Column, reading: Reading) -> Reading:
        """No file tells whether 65 is a year of birth or the end of a loan, so only the user can give the century."""
        if column.short_year is None or reading.type.kind not in _DATED:
            return reading
        if self.hints.first_year is None:
            order = (reading.spelling or self.dates or DAY_FIRST).value
            raise AmbiguousFile(
                f'{column.short_year.location}: "{column.short_year.text}" in column {name} has no century: use '
                f"{self.option('dates', f'{order}-1900')} or {self.option('dates', f'{order}-2000')}, or any other "
                "first of the hundred years that are meant"
            )
        return reading._replace(spelling=self.dates, first_year=self.hints.first_year)

    def spelling(self, name: str, column: Column, spellings: Sequence[Spelling]) -> Spelling:
        """The spelling that the user, the column itself or the other columns imply."""
        possible = _spellings(column, spellings)
        decided = self.decimal if spellings is NUMBERS else self.dates
        hint = self.hints.decimal if spellings is NUMBERS else self.hints.dates
        if hint is not None and decided is not None:
            return decided
        differing = column.differing.get(possible[0].option)
        if len(possible) == 1 or differing is None:
            if spellings is NUMBERS:
                self.note_marks(name, column, possible[0])
            return possible[0]
        one, other = possible
        if decided is None and spellings is NUMBERS and self.hints.delimiter == ",":
            decided = POINT
        elif decided is None and spellings is DATES and self.decimal is COMMA:
            decided = DAY_FIRST
        if decided is None:
            raise AmbiguousFile(
                f'{differing.location}: "{differing.text}" in column {name} may have {one.words} or {other.words}, and '
                f"nothing in the file decides it: use {self.option(one.option, one.value)} or "
                f"{self.option(other.option, other.value)}"
            )
        if not (spellings is NUMBERS and column.plain_type() is not TEXT and decided is POINT):
            against = other if decided is one else one
            self.notes.append(
                f'column {name}: "{differing.text}" is read with {decided.words} '
                f"({self.option(against.option, against.value)} says otherwise)"
            )
        return decided

    def note_marks(self, name: str, column: Column, spelling: Spelling) -> None:
        """Marks in whole numbers may separate the items of a list. So may a comma in a file whose cells are separated
        by commas. Only a fraction behind them shows that they belong to numbers."""
        grouped = next((text for text in column.numbers if is_grouped(text, spelling)), None)
        if any("." in (spelling.read(text) or "") for text in column.numbers):
            is_odd = spelling is COMMA and self.hints.delimiter == ","
            grouped = next((text for text in column.numbers if "," in text), None) if is_odd else None
        if grouped is not None:
            self.note_reading(name, column, grouped, f"the number {spelling.read(grouped)}")

    def note_sign(self, name: str, column: Column, spelling: Spelling | None) -> None:
        """Adds a note if the spelling supplies a minus sign that the text lacks."""
        if spelling is not None and spelling in NUMBERS and (read := spelling.read(column.odd_sign)) is not None:
            self.note_reading(name, column, column.odd_sign, read)

    def note_reading(self, name: str, column: Column, text: str, read: str) -> None:
        way = "" if isinstance(column, TypedColumn) else f" ({self.option('type', f'{name}=text')} keeps it)"
        self.notes.append(f'column {name}: "{text}" is read as {read}{way}')

    def note_null_words(self) -> None:
        """Adds a note for each word that is read as NULL."""
        words: dict[str, list[str]] = {}
        for name, reading in zip(self.names, self.readings, strict=True):
            for word in reading.nulls:
                if word and word != "\\N":
                    words.setdefault(word, []).append(name)
        for word, names in words.items():
            self.notes.append(
                f'"{word}" is read as no value in {", ".join(names)}; in columns of text it stays '
                f"({self.option('null', word)}: it means that everywhere, and no other word does)"
            )


def read_batches(batches: Iterable[Batch], readings: Sequence[Reading]) -> Iterator[Batch]:
    for batch in batches:
        columns = [reading.texts(data) for reading, data in zip(readings, batch.columns, strict=True)]
        yield Batch(batch.names, columns, batch.row_count, batch.locate)
