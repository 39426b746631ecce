"""Takes rows from a reader that counts them, in portions that are limited in bytes too."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, TypeVar

from phantomdb.query._ext.rows.spilling import size_of

if TYPE_CHECKING:
    from phantomdb.query._ext.wire import Columns

T = TypeVar("T")
PORTION_BYTES = 2 << 20
FIRST_ROWS = 2  # of a portion, which tell how wide the next are
GROWTH = 8
STEP_ROWS = 64  # that are fetched at a time, at most, since rows may suddenly get wider


def portion(fetch: Callable[[int], list[T]], most_rows: int, most_bytes: int = PORTION_BYTES) -> tuple[list[T], bool]:
    """Returns the next rows, and whether more may follow. `fetch` gives as many as it is asked for, or the rest.

    Only its last STEP_ROWS can take the portion far beyond `most_bytes`."""
    rows, size, count = list[T](), 0, FIRST_ROWS
    while (count := min(count, most_rows - len(rows))) > 0:
        rows += (more := fetch(count))
        if len(more) < count:
            return rows, False
        row_bytes = 1 + max(size_of(more[0]), size_of(more[count // 2]), size_of(more[-1]))
        size += count * row_bytes
        count = min(GROWTH * count, STEP_ROWS, (most_bytes - size) // row_bytes)
    return rows, True


def portions(fetch: Callable[[int], list[T]], most_rows: int, most_bytes: int = PORTION_BYTES) -> Iterator[list[T]]:
    """All rows, by portion(); none is empty."""
    has_more = True
    while has_more:
        rows, has_more = portion(fetch, most_rows, most_bytes)
        if rows:
            yield rows


def unconverted(rows: object, most_rows: int) -> Iterator[Columns] | None:
    """All rows of a result or stream in portions of columns, for a RowWriter. None: they are not Arrow's, or some have
    been fetched."""
    columns: Callable[[int, int], Iterator[Columns] | None] | None = getattr(rows, "columns_once", None)
    return None if columns is None else columns(most_rows, PORTION_BYTES)
