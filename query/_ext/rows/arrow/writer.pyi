"""Arrow columns as what the store keeps of rows: keys, records and index entries."""

from collections.abc import Iterable, Sequence

import pyarrow as pa

from phantomdb.query._ext.rows import ColumnIndex, PackedPairs, RowFormat
from phantomdb.query._ext.rows.writing import Operation, RowWriter

def value_bytes(kind: int, values: list[object]) -> list[bytes | None]:
    """Values of one kind as a record holds them; None stays None."""

class ArrowInput:
    """The values of a column that encode_rows() would take, or of lists of the `elements`. With `scales`, each numeric
    has its own, or a larger one if its value needs that. A moment beyond Python's years raises DatetimeOutOfRange."""

    def __init__(
        self, kind: int, column: pa.Array, elements: ArrowInput | None = None, scales: pa.Array | None = None
    ) -> None: ...
    def __len__(self) -> int: ...
    def __getitem__(self, row: int) -> object: ...

def python_values(kind: int, column: pa.Array, scales: pa.Array | None = None) -> list[object]:
    """All values of an ArrowInput."""

def encode_rows(
    form: RowFormat,
    columns: Sequence[pa.Array],
    row_count: int,
    first_row_id: int,
    rows: PackedPairs,
    indexes: Iterable[tuple[ColumnIndex, PackedPairs]],
) -> None:
    """Appends (key, record) of each row to `rows`, and its entries to the pairs of the indexes. `columns`: all of the
    table, each in the Arrow type of its own type, or binary, of value_bytes(); uuids may be canonical text.
    `first_row_id`: for a table with a hidden key. ValueError: a column has another type or length."""

def insert_rows(
    writer: RowWriter, operation: Operation, columns: Sequence[pa.Array], row_count: int, first_row_id: int, at: object
) -> None:
    """Inserts such rows, with all that an INSERT does except for defaults, NOT NULL and checks. If a row is refused,
    the attribute `row` of `at` gets its position. ValueError: the table has triggers BEFORE or generated columns."""
