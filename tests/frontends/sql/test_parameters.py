"""Parameters of SQL: values of other libraries count as what they are, and what cannot be sent harms nothing."""

from __future__ import annotations

import datetime
from collections.abc import Iterator
from decimal import Decimal
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pyarrow as pa
import pytest

import phantomdb
from phantomdb import dbapi
from phantomdb.query.errors import DatetimeOutOfRange

MOMENT = datetime.datetime(2024, 1, 2, 3, 4, 5, 123456)


@pytest.fixture
def connection() -> Iterator[dbapi.Connection]:
    with dbapi.connect(":memory:") as made:
        made.execute("CREATE TABLE item (i bigint, f double precision, b boolean, t timestamp, d interval, x text)")
        made.commit()
        yield made
    made.close()


VALUES = [
    ("i", np.int64(4), 4),
    ("i", np.int32(-4), -4),
    ("i", np.uint8(200), 200),
    ("f", np.float32(1.5), 1.5),
    ("f", np.float64(0.1), 0.1),
    ("b", np.bool_(True), True),
    ("x", np.str_("a"), "a"),
    ("i", np.array(5), 5),
    ("t", np.datetime64(MOMENT), MOMENT),
    ("t", np.datetime64("2024-01-02T03:04:05.123456789"), MOMENT),
    ("t", np.datetime64("2024-01-02"), datetime.datetime(2024, 1, 2)),
    ("t", np.datetime64("NaT", "s"), None),
    ("d", np.timedelta64(1500, "ms"), phantomdb.query.values.Interval(microseconds=1_500_000)),
    ("t", pd.Timestamp(MOMENT), MOMENT),
    ("t", pd.NaT, None),
    ("i", pd.NA, None),
    ("d", pd.Timedelta("1 day"), phantomdb.query.values.Interval(microseconds=0, days=1)),
    ("i", pa.scalar(7), 7),
    ("x", pa.scalar("a"), "a"),
]


@pytest.mark.slow
@pytest.mark.parametrize("column, value, stored", VALUES, ids=repr)
def test_values_of_other_libraries_are_taken(
    connection: dbapi.Connection, column: str, value: Any, stored: Any
) -> None:
    for _ in range(3):  # the first time it is planned, then there is a shorter way
        assert connection.execute(f"INSERT INTO item ({column}) VALUES (?) RETURNING {column}", [value]).fetchone() == (
            stored,
        )
        assert connection.execute(f"INSERT INTO item ({column}) VALUES (:v)", {"v": value}).rowcount == 1
    rows = [(None,), (value,), (stored,)]
    assert connection.executemany(f"INSERT INTO item ({column}) VALUES (?)", rows).rowcount == 3
    if stored is not None:
        assert connection.execute(f"SELECT count(*) FROM item WHERE {column} = ?", (value,)).fetchone() == (8,)


def test_arrays_and_rows_of_frames_are_taken(connection: dbapi.Connection) -> None:
    frame = pd.DataFrame(
        {"i": [1, 2, 3], "t": pd.to_datetime(["2024-01-01", None, "2024-01-03"]), "x": ["a", None, "c"]}
    )
    connection.executemany("INSERT INTO item (i, t, x) VALUES (?, ?, ?)", list(frame.astype(object).to_numpy()))
    wanted = "SELECT i FROM item WHERE i = ANY(?) ORDER BY i"
    for values in (frame.i.to_numpy()[1:], frame.i[1:], [np.int64(2), 3], pa.array([2, 3])):
        assert connection.execute(wanted, [values]).fetchall() == [(2,), (3,)]
    assert connection.execute("SELECT count(t) FROM item WHERE t < ?", [frame.t[2]]).fetchone() == (1,)


@pytest.mark.parametrize(
    "text, parameters",
    [
        ("SELECT ?", (object(),)),
        ("SELECT ?", ([1, object()],)),
        ("SELECT ?", ({"a": object()},)),
        ("SELECT 1", (1,)),
        ("SELECT ?, ?", (1,)),
        ("SELECT :a", {"b": 1}),
        ("SELECT ?", (Decimal("sNaN"),)),
        ("INSERT INTO item (i) VALUES (?)", (object(),)),
    ],
)
def test_what_cannot_be_sent_leaves_the_transaction_as_it_was(
    connection: dbapi.Connection, text: str, parameters: Any
) -> None:
    """As with sqlite3 and the drivers of PostgreSQL."""
    connection.execute("INSERT INTO item (i) VALUES (1)")
    with pytest.raises(dbapi.Error):
        connection.execute(text, parameters)
    if text.startswith("INSERT"):
        with pytest.raises(dbapi.Error):
            connection.executemany(text, [parameters])
    connection.execute("INSERT INTO item (i) VALUES (2)")
    connection.commit()
    assert connection.execute("SELECT count(*) FROM item").fetchone() == (2,)


def test_zoned_moments_and_times_are_converted_or_refused(tmp_path: Path) -> None:
    def zone(hours: int) -> datetime.timezone:
        return datetime.timezone(datetime.timedelta(hours=hours))

    with phantomdb.open(tmp_path) as db:
        db.sql("CREATE TABLE event (id integer PRIMARY KEY, at timestamptz, clock time)")
        for number in range(3):  # the first time, and by the ways that know the statement
            db.sql(
                "INSERT INTO event VALUES (?, ?, ?)",
                [number, datetime.datetime(2024, 1, 1, tzinfo=zone(5)), datetime.time(10, tzinfo=zone(5))],
            )
            for moment in (
                datetime.datetime(1, 1, 1, tzinfo=zone(5)),
                datetime.datetime(9999, 12, 31, 23, tzinfo=zone(-5)),
            ):
                with pytest.raises(DatetimeOutOfRange):
                    db.sql("UPDATE event SET at = ?", [moment])
        assert db.sql("SELECT DISTINCT at, clock FROM event").fetchall() == [
            (datetime.datetime(2023, 12, 31, 19, tzinfo=datetime.UTC), datetime.time(10))
        ]


def test_a_list_of_texts_is_an_array_of_labels_or_dates_where_one_is_expected() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TYPE size AS ENUM ('small', 'large'); CREATE TABLE shirt (sizes size[], days date[])")
        db.sql("INSERT INTO shirt VALUES (?, ?)", [["small", None], ["2024-01-31"]])
        db.sql("UPDATE shirt SET sizes = coalesce(?, sizes) || ?", [["small"], ["large"]])
        query = "SELECT sizes FROM shirt WHERE sizes < ? AND days = ?"
        assert db.sql(query, [["large"], ["2024-1-31"]]).scalar() == ["small", "large"]
        with pytest.raises(phantomdb.errors.QueryError, match="invalid input value for enum"):
            db.sql("UPDATE shirt SET sizes = ?", [["huge"]])
