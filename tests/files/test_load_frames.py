"""load() stores the values of a data frame as they are, or refuses them with one of our errors."""

from __future__ import annotations

import datetime
from collections.abc import Iterator
from contextlib import closing
from decimal import Decimal
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pyarrow as pa
import pytest

import phantomdb
from phantomdb.query.errors import DatatypeMismatch
from phantomdb.query.loading.frames import refuse_periods
from tests.support.server.relays import Served

ID = 2**60 + 1  # no float has these digits
MONTHS = pd.PeriodIndex(["2020-01", None], freq="M", name="a")


@pytest.fixture(params=["open", "connect"])
def db(request: pytest.FixtureRequest) -> Iterator[Any]:
    with closing(Served()) as served:
        if request.param == "open":
            yield served.database
        else:
            with phantomdb.connect(served.url) as client:
                yield client


def loaded(db: Any, data: Any, columns: str = "*") -> list[dict[str, Any]]:
    db.sql("DROP TABLE IF EXISTS t")
    db.load("t", data, create=True)
    return db.sql(f"SELECT {columns} FROM t").dicts()


def test_periods_arrive_as_their_text(db: Any) -> None:
    frame = pd.DataFrame({"a": MONTHS, "b": [1, 2], "c": [3, 4]})
    for data in (frame, frame.set_index("a"), frame.set_index(["a", "b"])):
        assert loaded(db, data, "a") == [{"a": "2020-01"}, {"a": None}]
    assert frame["a"].dtype == MONTHS.dtype


def test_periods_that_arrow_has_made_counts_of_are_refused(db: Any, tmp_path: Path) -> None:
    frame = pd.DataFrame({"a": MONTHS, "b": [1, 2]})
    frame.to_parquet(path := tmp_path / "months.parquet")
    for data in (path, pa.table(frame), frame.astype("category")):
        with pytest.raises(DatatypeMismatch, match='"a" has periods'):
            loaded(db, data)
    assert db.load("t", path, ["b"], create=True) == 2


def test_periods_are_recognized_in_a_program_without_pandas() -> None:
    schema = pa.schema([pa.field("a", pa.int64(), metadata={"ARROW:extension:name": "pandas.period"})])
    with pytest.raises(DatatypeMismatch):
        refuse_periods(schema, ["a"])


@pytest.mark.slow
@pytest.mark.parametrize(
    "values",
    [
        [{"x": 1}, {"y": "b"}, None],
        [None, {"id": ID}, {"id": "text"}, {}],
        [[], [{"x": 1}, {"y": None}], None],
        [2**70, None, -1],
    ],
)
def test_objects_keep_their_keys_and_digits(db: Any, values: list[Any]) -> None:
    frame = pd.DataFrame({"a": pd.Series(values, index=[7] * len(values), dtype=object)})
    assert loaded(db, frame) == [{"a": value} for value in values]


def test_dicts_may_hold_values_of_numpy_and_pandas(db: Any) -> None:
    value = {"n": np.int64(1), "list": np.array([1.5]), "at": pd.Timestamp("2020-01-02"), "none": [np.nan, pd.NA]}
    expected = {"n": 1, "list": [Decimal("1.5")], "at": "2020-01-02T00:00:00", "none": [None, None]}
    assert loaded(db, pd.DataFrame({"a": [value, np.nan]})) == [{"a": expected}, {"a": None}]


def test_repeated_names_are_numbered(db: Any) -> None:
    result = db.sql("SELECT 1 AS id, 2 AS id")
    for data in (result.pandas(), pa.table([[1], [2]], names=["id", "id"])):
        assert loaded(db, data) == [{"id": 1, "id_1": 2}]
    assert loaded(db, pd.DataFrame([[1, 2]], columns=[1, True])) == [{"1": 1, "True": 2}]


@pytest.mark.parametrize("values", [[1j], [[2**70]], [10**80], [{"x": object()}]])
def test_values_without_a_type_are_refused(db: Any, values: list[Any]) -> None:
    with pytest.raises(DatatypeMismatch):
        loaded(db, pd.DataFrame({"a": values}))


def test_rows_become_documents_of_a_collection_in_the_open_transaction(db: Any) -> None:
    db.sql("CREATE COLLECTION events")
    frame = pd.DataFrame({"_id": [1, 2], "user": pd.array([ID, None], "Int64"), "more": [{"x": 1}, {"y": [2]}]})
    frame["at"] = datetime.datetime(2020, 1, 2)
    db.sql("BEGIN")
    db.load("events", frame)
    db.sql("ROLLBACK")
    assert db.load("events", frame) == 2
    assert [*db.collection("events").find({"at": datetime.datetime(2020, 1, 2)}, {"at": 0})] == [
        {"_id": 1, "user": ID, "more": {"x": 1}},
        {"_id": 2, "more": {"y": [2]}},
    ]
