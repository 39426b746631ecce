"""The statements by which changed rows reach a copy."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

import phantomdb
from phantomdb.query.executors.copies import writes
from phantomdb.query.executors.vector.connections import DuckConnection
from tests.support.tables.copied import ROWS, ask, by_copy, made, session_of

pytestmark = [pytest.mark.slow, pytest.mark.one_worker("looks at the copies of one process")]


@pytest.fixture
def statements(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The first word of each statement that changes a copy."""
    words, execute = list[str](), DuckConnection.execute

    def noted(connection: DuckConnection, text: str, *parameters: Any) -> Any:
        if text.startswith(("INSERT", "UPDATE", "DELETE")):
            words.append(text.split(maxsplit=1)[0])
        return execute(connection, text, *parameters)

    monkeypatch.setattr(DuckConnection, "execute", noted)
    return words


def assert_equals_rows(db: phantomdb.Database, text: str) -> None:
    """As texts, which tell -0.0 from 0.0, and find NaN equal to itself."""
    assert repr(by_copy(db, text)) == repr(ask(db, text, session_of(db, "row")))


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ("UPDATE t SET a = 2 WHERE id = 7", ["UPDATE"]),
        ("UPDATE t SET a = nullif(id, 8) WHERE id < 30", ["UPDATE"]),
        ("UPDATE t SET a = 1 WHERE id < 30", []),
        ("INSERT INTO t VALUES (0, 2, 'new')", ["INSERT"]),
        ("INSERT INTO t VALUES (0, 2, 'new'); COMMIT; DELETE FROM t WHERE id = 0", []),
        ("INSERT INTO t VALUES (0, 2, 'new'); UPDATE t SET a = 2 WHERE id = 7", ["UPDATE", "INSERT"]),
        ("DELETE FROM t WHERE id = 7", ["DELETE"]),
        ("DELETE FROM t WHERE id = 7; UPDATE t SET a = 2 WHERE id = 8", ["DELETE", "INSERT"]),
        ("UPDATE t SET s = 'other' WHERE id = 7", ["DELETE", "INSERT"]),
        ("ALTER TABLE t ADD COLUMN b int; COMMIT; UPDATE t SET a = 2 WHERE id = 7", ["DELETE", "INSERT"]),
    ],
)
def test_a_change_takes_the_fewest_statements(
    db: phantomdb.Database, statements: list[str], change: str, expected: list[str]
) -> None:
    db.sql(change)
    assert_equals_rows(db, "SELECT id, a, s FROM t ORDER BY id")
    assert statements == expected and made(db) == 1
    assert [(db.stats()["column_copies"][0]["rows"],)] == ask(db, "SELECT count(*) FROM t")


def test_updating_an_uncopied_column_writes_nothing_to_the_copy(db: phantomdb.Database, statements: list[str]) -> None:
    db.sql("CREATE TABLE w AS SELECT id, nullif(id % 3, 0) AS a, repeat('x', 100) AS wide FROM t")
    by_copy(db, "SELECT sum(a) FROM w")
    db.sql("UPDATE w SET wide = 'short' WHERE id < 30")
    assert by_copy(db, "SELECT sum(a) FROM w") == [(ROWS,)] and not statements


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("type_", "values"),
    [
        ("float8", ["0", "-0", "NaN", "infinity", "5e-324", "0.1"]),
        ("real", ["0", "-0", "NaN", "0.1", "3.4e38"]),
        ("bigint", ["0", str(2**63 - 1), str(-(2**63))]),
        ("smallint", ["0", "-32768"]),
        ("bool", ["t", "f"]),
        ("numeric(38,10)", ["0", "9" * 28 + "." + "9" * 10, "-1e-10"]),
        ("numeric(38,38)", ["0", "-0." + "9" * 38]),
        ("numeric(38)", ["0", "9" * 38]),
        ("numeric(5,2)", ["0", "-999.99"]),
        ("date", ["2030-01-01", "0001-01-01"]),
        ("timestamptz", ["2030-01-01", "9999-12-30 23:59:59.999999"]),
        ("time", ["1:00", "23:59:59.999999"]),
        ("interval", ["1 month", "30 days", "-720 hours"]),
        ("float8[]", ["{0}", "{-0}", "{NULL}", "{}"]),
        ("uuid", ["a" * 32, "b" * 32]),
        ("text", ["", "a"]),
    ],
)
@pytest.mark.parametrize("count", [1, 2])
def test_each_value_arrives_exactly(db: phantomdb.Database, type_: str, values: list[str], count: int) -> None:
    db.sql(f"CREATE TABLE k (id int PRIMARY KEY, v {type_} DEFAULT '{values[0]}'); INSERT INTO k VALUES (1), (2), (3)")
    for value in [*values, None, values[0]]:
        db.sql(f"UPDATE k SET v = $1::text::{type_} WHERE id <= $2", [value, count])
        assert_equals_rows(db, "SELECT v FROM k ORDER BY id + 1 LIMIT 9")  # all of a table's arrays get no copy
    assert made(db) == 2 and db.stats()["column_copy_error"] is None


def test_a_large_copy_is_not_updated_in_place(
    db: phantomdb.Database, statements: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(writes, "MOST_UPDATED_VALUES", ROWS - 1)
    db.sql("UPDATE t SET a = 2 WHERE id = 7")
    assert by_copy(db) == [(ROWS, ROWS + 1)] and statements == ["DELETE", "INSERT"]


@pytest.mark.usefixtures("eager")
@pytest.mark.own_store("the owner keeps the versions that a worker's feed has yet to read")
def test_rows_are_replaced_if_their_earlier_versions_are_gone(tmp_path: Path, statements: list[str]) -> None:
    with phantomdb.open(tmp_path / "db", durability="none", retention_s=0.0) as db:
        db.sql("CREATE TABLE t (id int PRIMARY KEY, a int); INSERT INTO t VALUES (1, 1), (2, 1)")
        by_copy(db)
        db.sql("UPDATE t SET a = 2 WHERE id = 1")
        db.queries.copies.tend(saves=False)
        db.compact()
        assert by_copy(db) == [(2, 3)] and statements == ["DELETE", "INSERT"] and made(db) == 1
