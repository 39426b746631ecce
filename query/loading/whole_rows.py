"""The batches of a load as whole rows in Arrow columns, which query/_ext/rows/arrow/writer encodes or inserts."""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from itertools import repeat
from typing import TYPE_CHECKING, Any

from phantomdb.query.errors import QueryError
from phantomdb.query.loading import stored_columns
from phantomdb.query.loading.values import Batch, RowInErrors
from phantomdb.query.plans.facts import ROUTINE, VOLATILE, facts
from phantomdb.query.plans.rewrite import columns_of

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.query.catalog.objects import Column
    from phantomdb.query.indexes.keys import Row
    from phantomdb.query.tables.layout import TableLayout
    from phantomdb.query.tables.writer import TableWriter


def suits(layout: TableLayout) -> bool:
    """Whether the table stores the values as they come, and nothing looks at it between two rows."""
    table = layout.table
    expressions = [*(check.condition for check in table.checks), *(column.default for column in table.columns)]
    return not (layout.generated or layout.triggers or has_volatile_checks(layout)) and not any(
        facts(expression.bound).traits & ROUTINE for expression in expressions if expression is not None
    )


def has_volatile_checks(layout: TableLayout) -> bool:
    """Whether a row must be checked before the next one gets its defaults, because a check may call currval()."""
    return any(facts(check.condition.bound).traits & (VOLATILE | ROUTINE) == VOLATILE for check in layout.table.checks)


def defaults_of(writer: TableWriter, positions: Sequence[int], batch: Batch) -> dict[int, list[Any]]:
    """The defaults of these columns for a batch. They are computed row by row, since columns may share a sequence."""
    defaults: dict[int, list[Any]] = {position: [] for position in positions}
    with RowInErrors(batch) as at:
        for at.row in range(batch.row_count if defaults else 0):
            for position, values in defaults.items():
                values.append(writer.default(position))
    return defaults


class WholeRows:
    """One batch. `arrays` has a column for each of the table's. `converted`: the given ones by
    stored_columns.by_arrow(). Raises the errors of casts and defaults."""

    def __init__(
        self, writer: TableWriter, columns: Sequence[Column], batch: Batch, converted: Sequence[pa.Array | None]
    ) -> None:
        import pyarrow as pa

        self._writer, self._layout, self._columns, self.batch = writer, writer.layout, columns, batch
        all_columns, count = writer.layout.table.columns, batch.row_count
        arrays = {
            self._layout.positions[column.id]: stored_columns.by_python(batch, data, column.type)
            if array is None
            else array
            for data, column, array in zip(batch.columns, columns, converted, strict=True)
        }
        defaulted = [
            position
            for position, column in enumerate(all_columns)
            if position not in arrays and (column.default is not None or column.sequence is not None)
        ]
        writer.expect_defaults(defaulted, count)
        self._defaults = defaults_of(writer, defaulted, batch)
        for position, values in self._defaults.items():
            arrays[position] = stored_columns.of_values(values, all_columns[position].type)
        self.arrays = [
            arrays[position] if position in arrays else pa.nulls(count, pa.binary())
            for position in range(len(all_columns))
        ]

    def values(self, positions: Container[int], start: int = 0, count: int | None = None) -> list[Row]:
        """Rows with Python's values at these positions; others may be None."""
        batch = self.batch if count is None else self.batch.part(start, count)
        lists: list[Iterable[Any]] = [
            self._defaults[position][start : start + batch.row_count]
            if position in self._defaults
            else repeat(None, batch.row_count)
            for position in range(len(self.arrays))
        ]
        for data, column in zip(batch.columns, self._columns, strict=True):
            if (position := self._layout.positions[column.id]) in positions:
                lists[position] = batch.values_of(data, column.type)
        return list(zip(*lists, strict=True))

    def valid_count(self) -> int:
        """The number of rows before the first that NOT NULL or a check refuses."""
        layout = self._layout
        count: int = min(
            [
                self.arrays[position].is_null().index(True).as_py()
                for position in layout.not_null
                if self.arrays[position].null_count
            ],
            default=self.batch.row_count,
        )
        read = {
            layout.positions[number] for check in layout.table.checks for number in columns_of(check.condition.bound)
        }
        for number, row in enumerate(self.values(read)[:count] if layout.checks else ()):
            try:
                if any(condition(row) is False for _, condition in layout.checks):
                    return number
            except QueryError:
                return number
        return count

    def refuse(self, number: int) -> None:
        """Raises the error of the row at valid_count(), if there is one."""
        if number < self.batch.row_count:
            with RowInErrors(self.batch) as at:
                at.row = number
                self._writer.checked(self.values(range(len(self.arrays)), number, 1)[0])
            raise AssertionError("a row that violates a constraint was accepted")


def whole_rows(writer: TableWriter, columns: Sequence[Column], batches: Iterable[Batch]) -> Iterator[WholeRows]:
    """Arrow converts a batch in another thread, while this one stores the last and reads the next."""

    def converted(batch: Batch) -> list[pa.Array | None]:
        if batch.is_stored:
            return list(batch.columns)
        return [
            stored_columns.by_arrow(data, column.type, may_round=batch.is_strict)
            for data, column in zip(batch.columns, columns, strict=True)
        ]

    def finished(batch: Batch, arrays: Future[list[pa.Array | None]] | None) -> WholeRows:
        return WholeRows(writer, columns, batch, converted(batch) if arrays is None else arrays.result())

    pending = iter(batches)
    batch, arrays = next(pending, None), None  # a single batch needs no thread
    with ThreadPoolExecutor(1, "phantomdb-load") as helper:
        while batch is not None:
            try:
                following = next(pending, None)
            except QueryError:
                yield finished(batch, arrays)  # an error in an earlier line comes first
                raise
            coming = None if following is None else helper.submit(converted, following)
            yield finished(batch, arrays)
            batch, arrays = following, coming
