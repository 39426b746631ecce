"""The result of a statement: its rows in the forms that Python users want, or the number of rows it changed."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any, Protocol, TypeVar

from phantomdb.core.errors import PhantomError
from phantomdb.query._ext.result import ResultFields
from phantomdb.query.support.hints import RESULT, hide, lead
from phantomdb.query.values import Type, in_documents
from phantomdb.query.values.outputs import document_rows

if TYPE_CHECKING:
    import pandas
    import polars
    import pyarrow as pa

    from phantomdb.query._ext.wire import Columns

Row = tuple[Any, ...]
T = TypeVar("T")

PART_ROWS = 1000  # rows converted from Arrow at a time


class RowStream(Protocol):
    """Rows that can be read once: a Result, or a VectorResult while its transaction is open."""

    @property
    def names(self) -> tuple[str, ...]: ...
    @property
    def types(self) -> tuple[Type, ...]: ...
    def fetchmany(self, size: int = 1) -> list[Row]: ...
    def __arrow_c_stream__(self, requested_schema: object = None) -> object: ...


class Result(ResultFields):
    """The result of a statement. Iterating yields tuples. `row_count` is the number of rows changed or returned, or -1
    if that does not apply."""

    __slots__ = ()
    __match_args__ = ("names", "types", "_rows", "_source", "tag", "row_count")

    @property
    def has_rows(self) -> bool:
        """Whether the statement is of a kind that returns rows, even if it returned none."""
        return bool(self.names or self._rows) or self._source is not None  # SELECT FROM has rows without columns

    def _all(self) -> list[Row]:
        if self._rows is None:
            self._rows = self._source.fetchall() if self._source is not None else []
            if self.row_count < 0 or self._source is not None:
                self.row_count = len(self._rows)
        return self._rows

    def parts(self, size: int) -> Iterator[list[Row]]:
        """All rows in batches that are converted on demand, for a caller that reads them once."""
        return iter((self._all(),)) if self._source is None or self._rows is not None else self._source.parts(size)

    def streams(self, least: int, size: int) -> tuple[int, Iterator[bytes]] | None:
        """(row count, Arrow streams of about `size` bytes each), for ReceivedRows in another process. None: there are
        fewer than `least` rows, or they are not Arrow batches."""
        source: Any = self._source
        if self._rows is not None or not hasattr(source, "streams") or source.row_count < least:
            return None
        return source.row_count, source.streams(size)

    def columns_once(self, most_rows: int, most_bytes: int) -> Iterator[Columns] | None:
        """Fetches all rows for unconverted() of portions.py."""
        if self._rows is not None or self._at or (columns := getattr(self._source, "columns_once", None)) is None:
            return None
        parts: Iterator[Columns] | None = columns(most_rows, most_bytes)
        return None if parts is None else map(self._fetched, parts)

    def _fetched(self, part: Columns) -> Columns:
        self._at += len(part)
        return part

    def with_documents(self) -> Result:
        """The result with the values and types that documents have: json is parsed, and a vector is a list."""
        if (convert := document_rows(self.types)) is None:
            return self
        types = tuple(map(in_documents, self.types))
        return Result(self.names, types, convert.rows(self._all()), None, self.tag, self.row_count)

    def _next_part(self) -> bool:
        """Converts the next batch of rows; False: there are no more."""
        if self._parts is None:
            assert self._source is not None
            self._parts = self._source.parts(PART_ROWS, self._at)
        self._part, self._part_at = next(self._parts, ()), 0
        return len(self._part) > 0

    def fetchmany(self, size: int = 1) -> list[Row]:
        if self._rows is None and self._source is not None:
            fetched: list[Row] = []
            while len(fetched) < size and (self._part_at < len(self._part) or self._next_part()):
                some = self._part[self._part_at : self._part_at + size - len(fetched)]
                self._part_at += len(some)
                fetched += some
            self._at += len(fetched)
            return fetched
        rows = self._all()[self._at : self._at + size]
        self._at += len(rows)
        return rows

    def fetchone(self) -> Row | None:
        """The next row, or None."""
        if self._rows is None and self._source is not None:
            if self._part_at == len(self._part) and not self._next_part():
                return None
            self._at += 1
            self._part_at += 1
            return self._part[self._part_at - 1]
        rows = self._all()
        if self._at >= len(rows):
            return None
        self._at += 1
        return rows[self._at - 1]

    def scalar(self) -> Any:
        """The first value of the first row, or None."""
        if self._rows is None and self._source is not None:
            first = next(self._source.parts(1), ())
            return first[0][0] if first else None
        rows = self._all()
        return rows[0][0] if rows else None

    def dicts(self) -> list[dict[str, Any]]:
        """All rows as dictionaries by column name. Raises DuplicateColumn if columns share a name."""
        if len(set(self.names)) < len(self.names):
            from phantomdb.query.result.objects import require_distinct

            require_distinct(self.names)
        return [dict(zip(self.names, row, strict=True)) for row in self._all()]

    def into(self, cls: type[T]) -> list[T]:
        """All rows as instances of a dataclass, named tuple, msgspec or pydantic model, or another class that takes the
        columns as keywords. The two libraries validate and convert by their own rules, and then DatatypeMismatch
        means that a row does not fit. Also raises DuplicateColumn and UndefinedColumn."""
        from phantomdb.query.result.objects import objects_of

        return objects_of(cls, self.names, self.types, self._all())

    def __iter__(self) -> Iterator[Row]:
        while self._rows is None and (row := self.fetchone()) is not None:
            yield row
        rows = self._rows or ()
        while (at := self._at) < len(rows):  # as fetchone() does, but without two calls for each row
            self._at = at + 1
            yield rows[at]

    def __len__(self) -> int:
        if self._rows is None and self._source is not None and self.row_count >= 0:
            return self.row_count  # without converting or fetching the rows
        return len(self._all())

    # ---------------------------------------------------------------- Arrow and data frames

    def arrow(self) -> pa.Table:
        """All rows as an Arrow table."""
        if self._source is not None:
            return self._source.arrow()
        from phantomdb.query.arrow.rows import table_of

        return table_of(self.names, self.types, self._all(), is_for_users=True)

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        source: Any = self._source if hasattr(self._source, "__arrow_c_stream__") else self.arrow()
        return source.__arrow_c_stream__(requested_schema)

    def pandas(self, *, native: bool = False) -> pandas.DataFrame:
        """All rows as a pandas data frame, with their exact values. `native` gives columns that pandas can compute
        with instead: numerics as float64, dates as datetime64, intervals as timedelta64 with months of 30 days."""
        from phantomdb.query.result.frames import to_pandas

        return to_pandas(self.names, self.types, self.arrow, self._all, is_native=native)

    def polars(self) -> polars.DataFrame:
        """All rows as a polars data frame. Intervals become durations. Raises DatatypeMismatch if one has months."""
        from phantomdb.query.result.frames import to_polars

        return to_polars(self.arrow())

    def _first(self) -> tuple[tuple[str, ...], tuple[Type, ...], list[Row], int]:
        """(names, types, first rows, row count) for display. The rows do not count as fetched."""
        from phantomdb.query.result.html import SHOWN_ROWS

        rows = next(self.parts(SHOWN_ROWS), [])[:SHOWN_ROWS]
        return self.names, self.types, rows, self.row_count

    def __repr__(self) -> str:
        if self.has_rows and self.names:
            from phantomdb.query.result.text import table

            try:
                return table(*self._first())
            except PhantomError:  # the database is closed, or the rows are gone
                pass
        return f"<phantomdb.Result {self.tag or ', '.join(self.names)}>"

    def _repr_html_(self) -> str | None:
        """For notebooks."""
        if not self.has_rows:
            return None
        from phantomdb.query.result.html import table

        return table(*self._first())


lead(Result, RESULT)
hide(Result, "parts", "streams", "columns_once", "for_programs", "with_documents")


def result_of(names: Sequence[str], types: Sequence[Type], rows: Sequence[Row], tag: str = "") -> Result:
    """A result whose rows have all been computed: a list, or a Spool."""
    if isinstance(rows, list):
        return Result(tuple(names), tuple(types), rows, None, tag, len(rows))
    from phantomdb.query.result.spooled import SpooledRows

    return Result(tuple(names), tuple(types), None, SpooledRows(tuple(names), tuple(types), rows), tag, len(rows))
