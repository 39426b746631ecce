"""The statements that put changed rows into a copy.

    rows that are new                        INSERT
    rows in which numbers or times differ    UPDATE of just those columns; none if no copied column differs
    all else                                 DELETE and INSERT

Each statement costs a millisecond, and one that must find rows scans the row groups that may hold them. Deleted rows
also slow every later query down.
"""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

from phantomdb.query.executors.copies.columns import IDENTITY

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.query.executors.vector.connections import DuckConnection

LISTED_KEYS = 500  # up to so many stand in the text of a DELETE, where all threads search for them
# DuckDB's next checkpoint writes an updated column anew, and keeps it uncompressed until then: 20 ms and 12 MB for each
# million values.
MOST_UPDATED_VALUES = 4_000_000


def insert(connection: DuckConnection, relation: str, rows: pa.Table) -> None:
    connection.execute(f"INSERT INTO {relation} BY NAME SELECT * FROM {connection.put(0, rows)}")


def delete(connection: DuckConnection, relation: str, rows: pa.Table) -> int:
    """Deletes the rows with these identities, and returns how many there were."""
    highs, lows = (rows.column(name) for name in IDENTITY)
    distinct = highs.unique()
    tests = [f"low IN ({', '.join(map(str, lows.to_pylist()))})"] if rows.num_rows <= LISTED_KEYS else []
    if len(distinct) == 1:  # short keys; a join on one integer is much faster
        tests = tests or [f"low IN (SELECT low FROM {connection.put(0, rows.select(IDENTITY))})"]
        tests.append(f"high = {distinct[0].as_py()}")
    else:
        tests.append(
            f"EXISTS (SELECT 1 FROM {connection.put(0, rows.select(IDENTITY))} AS gone "
            "WHERE gone.low = kept.low AND gone.high = kept.high)"
        )
    return connection.count(f"DELETE FROM {relation} AS kept WHERE {' AND '.join(tests)}")


def updated_columns(old: pa.Table, new: pa.Table, row_count: int) -> list[str] | None:
    """The columns in which the same rows differ; None: an UPDATE does not suit them. `row_count`: of the copy."""
    names = []
    for name, before, after in zip(new.column_names, old.columns, new.columns, strict=True):
        if _bytes_of(before) != _bytes_of(after):
            if not (_suits_update(before) and _suits_update(after)):
                return None
            names.append(name)
    return names if len(names) * row_count <= MOST_UPDATED_VALUES else None


def _suits_update(column: pa.ChunkedArray) -> bool:
    """Whether DuckDB's UPDATE is right for these values. It keeps each replaced text in memory. And it skips a value
    that it finds equal to the old one, as -0.0 is to 0.0, and 30 days are to a month."""
    from pyarrow import types

    type_ = column.type
    if types.is_floating(type_):
        return all(value != 0 or math.copysign(1, value) > 0 for value in column.to_pylist())
    return _is_number(type_) or (types.is_temporal(type_) and not types.is_interval(type_))


def _bytes_of(column: pa.ChunkedArray) -> list[bytes | None]:
    return [None if buffer is None else buffer.to_pybytes() for chunk in column.chunks for buffer in chunk.buffers()]


def update(connection: DuckConnection, relation: str, rows: pa.Table, names: list[str]) -> int:
    """Sets these columns in the rows with the same identities, and returns how many there were."""
    rows = rows.select([*IDENTITY, *names])
    if rows.num_rows == 1 and all(_is_number(rows.column(name).type) for name in names):
        high, low, *values = (column[0].as_py() for column in rows.columns)  # a join takes twice as long
        return connection.count(
            f"UPDATE {relation} SET {', '.join(f'{name} = ?' for name in names)} WHERE low = {low} AND high = {high}",
            values,
        )
    highs = rows.column("high").unique()
    return connection.count(
        f"UPDATE {relation} AS kept SET {', '.join(f'{name} = given.{name}' for name in names)} "
        f"FROM {connection.put(0, rows)} AS given WHERE kept.low = given.low "
        f"AND kept.high = {highs[0].as_py() if len(highs) == 1 else 'given.high'}"
    )


def _is_number(type_: pa.DataType) -> bool:
    """Whether Python holds each of its values exactly."""
    import pyarrow as pa

    return bool(
        pa.types.is_integer(type_)
        or pa.types.is_floating(type_)
        or pa.types.is_decimal(type_)
        or pa.types.is_boolean(type_)
    )
