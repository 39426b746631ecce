"""Infers the types of untyped data: for each column, the narrowest type that fits all its values.

    text    1, -20         smallest of integer, bigint, numeric          2024-05-01            date
            1.10, 1e+09    numeric, since a float would change           2024-05-01 12:00      timestamp
                           the digits and the sums of amounts            2024-05-01T12:00Z     timestamp with time zone
            true, f        boolean                                       12:30, uuids          time, uuid
    JSON    numbers and booleans as they are; strings only as dates, times and uuids; objects and lists are jsonb

All values are examined, not a sample, because a misfit late in the file would fail the load. 007 is text, or its zeros
would be lost. Values may also use the spellings of spellings.py; readings.py, which sees all columns, chooses among
them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from decimal import Decimal
from itertools import islice
from typing import TYPE_CHECKING, Any, NamedTuple

from phantomdb.files.detection.spellings import (
    COMMA,
    DATES,
    NUMBERS,
    POINT,
    SHORT_YEAR,
    Spelling,
    has_odd_sign,
    has_unit,
    looks_like_day,
)
from phantomdb.query.loading.values import Batch
from phantomdb.query.values import (
    BIGINT,
    BOOL,
    DATE,
    INT,
    JSON,
    NUMERIC,
    TEXT,
    TIME,
    TIMESTAMP,
    TIMESTAMPTZ,
    UUID_TYPE,
    Type,
)

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.query.loading.values import ColumnData

NUMERIC_DIGITS = 38  # longer numbers stay text: the vector executor supports no more
SHOWN_CHARACTERS = 40
SAMPLE_ROWS = 100  # of a batch, tested first: most tests fail there
LIKELY_ROWS = 1000  # examined to see whether a text column was meant to have another type
_DAY, _CLOCK = r"\d{4}-\d{2}-\d{2}", r"([01]?\d|2[0-3]):[0-5]\d(:[0-5]\d(\.\d{1,6})?)?"
_ZONE = r"(Z|z|[+-](0\d|1[0-4])(:?[0-5]\d)?)"
_INTEGER = r"^-?(0|[1-9]\d{0,17})$"
_SPECIAL = r"NaN|nan|-?[Ii]nf(inity)?"
_DECIMAL = rf"^(-?((0|[1-9]\d*)?\.\d*([eE][+-]?\d{{1,3}})?|(0|[1-9]\d*)([eE][+-]\d{{1,3}})?)|{_SPECIAL})$"
_PATTERNS_BY_TYPE = {
    DATE: f"^{_DAY}$",
    TIMESTAMP: f"^{_DAY}([ Tt]{_CLOCK})?$",
    TIMESTAMPTZ: f"^{_DAY}[ Tt]{_CLOCK}{_ZONE}$",
    TIME: f"^{_CLOCK}$",
    UUID_TYPE: "^[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}$",
}
_INT_MAX = (1 << 31) - 1

# What programs write for a missing value. In a text column these may be real values.
NULL_WORDS = (
    "",
    "NA",
    "N/A",
    "n/a",
    "na",
    "#N/A",
    "<NA>",
    "NULL",
    "null",
    "Null",
    "(null)",
    "\\N",
    "None",
    "none",
    "nil",
    "NaT",
    "NaN",
    "nan",
    "-",
    "--",
    "?",
    ".",
    "..",
    ":",
    "n.a.",
    "#DIV/0!",
    "#REF!",
    "#VALUE!",
    "#NAME?",
    "#NUM!",
    "#NULL!",
    "#NV",
    "#BEZUG!",
    "#WERT!",
    "#ZAHL!",
    "#VALEUR!",
    "#NOM?",
    "#NOMBRE!",
    "#N/D",
    "#\u00a1VALOR!",
    "#\u00a1REF!",
)


NOT_A_NUMBER = ("NaN", "nan")  # NULL among integers, a value among other numbers


class Example(NamedTuple):
    """A value that decided something, and its location in the file."""

    text: str
    location: str

    def __str__(self) -> str:
        return f'{self.location} has "{self.text[:SHOWN_CHARACTERS]}"'


def discover(names: Sequence[str], batches: Iterable[Batch]) -> list[Type]:
    """The types of columns of text (Arrow), or of values of JSON (lists), in plain spelling. A column without values is
    text."""
    return [column.plain_type() for column in examine(names, batches)]


def examine(names: Sequence[str], batches: Iterable[Batch]) -> list[Column]:
    columns = [Column() for _ in names]
    for batch in batches:
        for column, data in zip(columns, batch.columns, strict=True):
            column.add(data, batch.locate)
    return columns


class Column:
    """The candidates for one column: the types that fit in plain spelling, and other spellings that fit all values."""

    def __init__(self, words: Sequence[str] = NULL_WORDS) -> None:
        """`words`: the texts that may stand for NULL."""
        self.null_words = words
        self.possible: list[Type] | None = None  # in plain spelling, narrowest first; None: no value yet
        self.spellings: dict[Spelling, list[Type]] = {
            spelling: list(_NUMBERS if spelling in NUMBERS else _DATED) for spelling in (*NUMBERS, *DATES)
        }
        self.nulls: dict[str, Example] = {}  # the words for NULL that occur
        self.differing: dict[str, Example] = {}  # by option: the first text that two spellings read differently
        self.misfit: Example | None = None  # the value that turns a column of numbers or dates into text
        self.only_words: Example | None = None  # set if the column has only words for NULL
        self.letters: set[str] = set()  # of a column that may be boolean
        self.quoted: Example | None = None  # JSON: numbers in quotes are text
        self.day: Example | None = None  # dates that cannot be parsed are text
        self.unit: Example | None = None  # numbers with units are text
        self.start = ""  # the first value, as text
        self.numbers: dict[str, None] = {}  # some of the texts that may be numbers
        self.odd_sign = ""  # the first number such as (12) or 12-
        self.short_year: Example | None = None  # the first date whose year has two digits
        self.tests = _TESTS

    def add(self, data: ColumnData, locate: Callable[[int], str]) -> None:
        if not self.start:
            value = (
                next((value for value in data if value is not None), "")
                if isinstance(data, list)
                else (next(iter(data.drop_null().slice(0, 1).to_pylist()), ""))
            )
            self.start = str(value)[:SHOWN_CHARACTERS]
        if not isinstance(data, list):
            if self.possible != [TEXT] or self.spellings:
                self.add_texts(data, locate)
            return
        if self.tests is _TESTS:
            self.tests, self.spellings = _JSON_TESTS, {spelling: list(_DATED) for spelling in DATES}
        texts = texts_of(data)
        if texts.null_count < len(texts):
            self.add_texts(texts, locate)
        for fitting in {_class_of(value) for value in data if value is not None and value.__class__ is not str}:
            self.possible, self.spellings = [type_ for type_ in self.candidates() if type_ in fitting], {}

    def add_texts(self, data: pa.Array, locate: Callable[[int], str]) -> None:
        """Removes the types and spellings that do not fit all of these texts."""
        values = data.drop_null()
        if not len(values):
            return
        if not self.nulls and not self.is_whole_but_nan(values) and self.fit(values, data, locate):
            return
        rest = without_nulls(values, self.null_words)
        if len(values) and not len(rest):
            self.only_words = self.only_words or first(data, values[0].as_py(), locate)
            self.note_nulls(values, data, locate)
        elif (self.nulls or len(rest) < len(values)) and self.fit(rest, data, locate):
            self.note_nulls(values, data, locate)
        else:
            self.end(rest, data, locate)

    def is_whole_but_nan(self, values: pa.Array) -> bool:
        import pyarrow as pa
        import pyarrow.compute as pc

        if (self.possible is not None and INT not in self.possible and BIGINT not in self.possible) or not pc.any(
            pc.is_in(values, pa.array(NOT_A_NUMBER, pa.string()))
        ).as_py():
            return False
        numbers = without_nulls(values, NOT_A_NUMBER)
        return 0 < len(numbers) < len(values) and bool(_fitting(numbers, _WHOLE, _TESTS))

    def note_nulls(self, values: pa.Array, data: pa.Array, locate: Callable[[int], str]) -> None:
        for word in set(values.unique().to_pylist()) & set(self.null_words) - self.nulls.keys():
            self.nulls[word] = first(data, word, locate)

    def note_short_year(self, texts: Iterable[str], data: pa.Array, locate: Callable[[int], str]) -> None:
        if self.short_year is None and (text := next(filter(SHORT_YEAR.match, texts), None)) is not None:
            self.short_year = first(data, text, locate)

    def note_numbers(self, texts: Sequence[str]) -> None:
        """Keeps a sample: the first texts, and of later ones those that have more than digits."""
        self.odd_sign = self.odd_sign or next(filter(has_odd_sign, texts), "")
        if len(self.numbers) < LIKELY_ROWS:
            marked = (text for text in texts if not text.isdecimal())
            earliest = () if self.numbers else texts[:SAMPLE_ROWS]
            self.numbers |= dict.fromkeys([*islice(marked, SAMPLE_ROWS), *earliest])

    def fit(self, values: pa.Array, data: pa.Array, locate: Callable[[int], str]) -> bool:
        """Whether a type other than text fits the texts. If not, nothing is changed."""
        fitting = _fitting(values, self.candidates(), self.tests)
        is_whole = INT in fitting or BIGINT in fitting
        spellings, differing = {}, dict(self.differing)
        distinct: list[str] = []
        others: dict[str, Any] = {}  # by option: how the previous spelling reads the texts
        for spelling, types in self.spellings.items():
            implied = [type_ for type_ in types if type_ in fitting]
            if implied and (is_whole or spelling is not COMMA):  # it then fits without being tested
                spellings[spelling] = implied
                continue
            if any(spelling.read(text) is None for text in values.slice(0, SAMPLE_ROWS).to_pylist()):
                continue
            distinct = distinct or values.unique().to_pylist()
            read = {text: spelling.read(text) for text in distinct}
            if None in read.values():
                continue
            if spelled_types := _fitting(_array(read.values()), types, _TESTS):
                spellings[spelling] = spelled_types
                plain = read if TEXT in fitting[:1] else dict(zip(distinct, distinct, strict=True))
                other = others.setdefault(spelling.option, plain)
                text = next((text for text in distinct if other[text] != read[text]), None)
                if text is not None and spelling.option not in differing:
                    differing[spelling.option] = first(data, text, locate)
        if not spellings and TEXT in fitting[:1]:
            return False
        if POINT in spellings or COMMA in spellings:
            self.note_numbers(distinct or values.slice(0, SAMPLE_ROWS).to_pylist())
        if not spellings.keys().isdisjoint(DATES):
            self.note_short_year(distinct, data, locate)
        if BOOL in fitting:
            self.letters |= set(values.unique().to_pylist())
        self.possible, self.spellings, self.differing = fitting, spellings, differing
        return True

    def end(self, values: pa.Array, data: pa.Array, locate: Callable[[int], str]) -> None:
        """Settles on text. If most values are numbers or dates, the first exception is recorded."""
        types = [type_ for type_ in self.possible or () if type_ not in (TEXT, JSON)]
        if types:
            self.misfit = first(data, _first_unlike(values, types), locate)
        else:
            sample = values.slice(0, LIKELY_ROWS).to_pylist()
            for spelling in self.spellings:
                if 2 * sum(spelling.read(text) is not None for text in sample) > len(sample) or self.possible:
                    text = next((text for text in values.to_pylist() if spelling.read(text) is None), None)
                    self.misfit = None if text is None else first(data, text, locate)
                    break
            if 2 * sum(map(has_unit, sample)) > len(sample):
                self.unit = first(data, next(filter(has_unit, sample)), locate)
            if self.misfit is None and 2 * sum(map(looks_like_day, sample)) > len(sample):
                self.day = first(data, next(filter(looks_like_day, sample)), locate)
            if self.tests is _JSON_TESTS and all(POINT.read(text) is not None for text in sample):
                self.quoted = first(data, sample[0], locate)
        self.possible = (
            [TEXT] if self.tests is _TESTS else [type_ for type_ in self.candidates() if type_ in (TEXT, JSON)]
        )
        self.spellings, self.nulls = {}, {}

    def candidates(self) -> list[Type]:
        return [*_TESTS, JSON] if self.possible is None else self.possible

    def plain_type(self) -> Type:
        return self.possible[0] if self.possible else TEXT


def texts_of(values: Sequence[object]) -> pa.Array:
    """The strings among JSON values, with NULL in place of the others."""
    return _array([value if value.__class__ is str else None for value in values])


def _first_unlike(values: pa.Array, types: Sequence[Type]) -> str:
    """The first text that fits none of the types that fit the texts before it."""
    low, high = 0, len(values)  # the first `low` texts fit, the first `high` do not
    while high - low > 1:
        middle = (low + high) // 2
        low, high = (middle, high) if _fitting(values.slice(0, middle), types, _TESTS) else (low, middle)
    return str(values[low].as_py())


def without_nulls(values: pa.Array, words: Sequence[str] = NULL_WORDS) -> pa.Array:
    import pyarrow as pa
    import pyarrow.compute as pc

    return values.filter(pc.invert(pc.is_in(values, pa.array(words, pa.string()))))


def first(data: pa.Array, text: str, locate: Callable[[int], str]) -> Example:
    import pyarrow.compute as pc

    return Example(text, locate(pc.index(data, text).as_py()))


def _array(texts: Iterable[str | None]) -> pa.Array:
    import pyarrow as pa

    return pa.array(list(texts), pa.string())


def _fitting(values: pa.Array, types: Sequence[Type], tests: dict[Type, Callable[[pa.Array], bool]]) -> list[Type]:
    """The types that fit all texts. A sample is tested first; if a type fits, the wider ones need no test."""
    sample = values.slice(0, SAMPLE_ROWS)
    fitting: list[Type] = []
    for type_ in types:
        if type_ in tests and (
            any(type_ in _WIDER.get(narrower, ()) for narrower in fitting)
            or (tests[type_](sample) and (len(sample) == len(values) or tests[type_](values)))
        ):
            fitting.append(type_)
    return fitting


def _class_of(value: object) -> tuple[Type, ...]:
    """The types that can hold a JSON value other than a string."""
    if value.__class__ is bool:
        return (BOOL, JSON)
    if value.__class__ is int:
        if -_INT_MAX - 1 <= value <= _INT_MAX:
            return (INT, BIGINT, NUMERIC, JSON)
        if -1 << 63 <= value < 1 << 63:
            return (BIGINT, NUMERIC, JSON)
        value = Decimal(value)
    if value.__class__ is Decimal:
        return (NUMERIC, JSON) if len(value.as_tuple().digits) <= NUMERIC_DIGITS else (JSON,)
    return (JSON,)


def _matches(pattern: str) -> Callable[[pa.Array], bool]:
    def test(values: pa.Array) -> bool:
        import pyarrow.compute as pc

        return bool(pc.all(pc.match_substring_regex(values, pattern)).as_py())

    return test


def _has_day(pattern: str) -> Callable[[pa.Array], bool]:
    """The pattern fits, and the calendar has such a day."""
    fits = _matches(pattern)

    def test(values: pa.Array) -> bool:
        import pyarrow as pa
        import pyarrow.compute as pc

        if not fits(values):
            return False
        try:
            days = pc.cast(pc.utf8_slice_codeunits(values, 0, 10), pa.date32())
        except pa.ArrowInvalid:
            return False
        return bool(pc.min(pc.year(days)).as_py() >= 1)

    return test


def _is_time(values: pa.Array) -> bool:
    """1:10 and 1:25 may be scales, unless 12:30 is among them."""
    import pyarrow.compute as pc

    return _matches(_PATTERNS_BY_TYPE[TIME])(values) and bool(
        pc.any(pc.match_substring_regex(values, r"^\d\d:")).as_py()
    )


def _is_int(values: pa.Array) -> bool:
    import pyarrow as pa
    import pyarrow.compute as pc

    if not _matches(_INTEGER)(values):
        return False
    limits = pc.min_max(pc.cast(values, pa.int64()))
    return bool(limits["min"].as_py() >= -_INT_MAX - 1 and limits["max"].as_py() <= _INT_MAX)


def _is_decimal(values: pa.Array) -> bool:
    import pyarrow.compute as pc

    if pc.max(pc.utf8_length(values)).as_py() > NUMERIC_DIGITS:
        return False
    has_digit = pc.match_substring_regex(values, r"^-?\.?\d")  # Inf by itself may be a name
    if not pc.all(has_digit).as_py() and not (pc.any(has_digit).as_py() and _matches(r"^-?\.?\d|^-?[NnIi]")(values)):
        return False
    return _matches(_DECIMAL)(values)


# Narrowest first.
_TESTS: dict[Type, Callable[[pa.Array], bool]] = {
    BOOL: _matches("^((?i:true|false)|t|f)$"),
    INT: _is_int,
    BIGINT: _matches(_INTEGER),
    NUMERIC: _is_decimal,
    DATE: _has_day(_PATTERNS_BY_TYPE[DATE]),
    TIMESTAMP: _has_day(_PATTERNS_BY_TYPE[TIMESTAMP]),
    TIMESTAMPTZ: _has_day(_PATTERNS_BY_TYPE[TIMESTAMPTZ]),
    TIME: _is_time,
    UUID_TYPE: _matches(_PATTERNS_BY_TYPE[UUID_TYPE]),
    TEXT: lambda _values: True,
}
_JSON_TESTS = (
    {NUMERIC: _matches("^-?Infinity$")}
    | {type_: _TESTS[type_] for type_ in (*_PATTERNS_BY_TYPE, TEXT)}
    | {JSON: _TESTS[TEXT]}
)  # JSON has no infinite numbers
_WHOLE, _NUMBERS, _DATED = (INT, BIGINT), (INT, BIGINT, NUMERIC), (DATE, TIMESTAMP, TIMESTAMPTZ)
_WIDER = {INT: (BIGINT, NUMERIC), BIGINT: (NUMERIC,), DATE: (TIMESTAMP,)}
