"""The table reader: who sees expired rows, and what a check of constraints makes of them."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

import phantomdb
from phantomdb.query.catalog.keys import id_range
from phantomdb.query.errors import IntegrityViolation
from phantomdb.query.tables.layout import TableLayout
from phantomdb.query.tables.reader import FETCHED_ROWS, StoredRows
from phantomdb.query.tables.rows import RowTransaction

OLD = "'2020-01-01'::timestamp"
EXPIRY = "CREATE INDEX expiry ON t (at) WITH (expire_after = '1 day')"
CONSTRAINTS = pytest.mark.parametrize("constraint", ["UNIQUE (k)", "EXCLUDE (k WITH =)"])


@pytest.fixture
def db(tmp_path: Path) -> Iterator[phantomdb.Database]:
    with phantomdb.open(tmp_path / "db", sweep_interval_s=0) as db:
        yield db


def fill(db: phantomdb.Database, count: int) -> None:
    """The rows with odd ids have expired, and the first two have large values."""
    db.sql(f"""
        CREATE TABLE t (id int PRIMARY KEY, gone int, at timestamp, body text); {EXPIRY};
        INSERT INTO t SELECT i, i, CASE WHEN i % 2 = 1 THEN {OLD} END, repeat('x', CASE WHEN i < 2 THEN 9000 ELSE 1 END)
        FROM generate_series(0, {count - 1}) i;
        ALTER TABLE t DROP gone; ALTER TABLE t ADD added int DEFAULT 7""")


def layout_of(rows: RowTransaction) -> TableLayout:
    return rows.layout(rows.catalog.find_table("main", "public", "t").id)


def test_a_transaction_hides_the_expired_rows_that_stored_rows_give(db: phantomdb.Database) -> None:
    fill(db, 4)
    with db.transaction() as transaction:
        rows = db.queries.tables.rows(transaction)
        layout, stored = layout_of(rows), StoredRows(rows.space)
        every = list(stored.scan(layout))
        keys = [key for key, _ in every]
        assert [(number, len(body), added) for _, (number, _, body, added) in every] == [
            (0, 9000, 7),
            (1, 9000, 7),
            (2, 1, 7),
            (3, 1, 7),
        ]
        assert [(key, stored.get(layout, key)) for key in keys] == every
        assert list(stored.fetch(layout, [keys[1], layout.keys.encode((9,)), keys[0]])) == [every[1], every[0]]
        assert list(stored.scan(layout, reverse=True)) == every[::-1]
        assert stored.decoded(layout, rows.space.scan(*layout.range())) == every
        assert list(rows.scan(layout)) == every[::2]
        assert [rows.get(layout, key) for key in keys] == [every[0][1], None, every[2][1], None]
        assert (rows.expired_keys(layout), rows.expired_keys(layout, keys[:3])) == (keys[1::2], keys[1:2])
        assert stored.expired_keys(layout) == []


def test_more_expired_rows_are_found_than_one_request_fetches(db: phantomdb.Database) -> None:
    fill(db, count := 2 * FETCHED_ROWS + 2)
    with db.transaction() as transaction:
        rows = db.queries.tables.rows(transaction)
        layout = layout_of(rows)
        assert rows.expired_keys(layout) == [layout.keys.encode((number,)) for number in range(1, count, 2)]


def test_the_life_test_of_a_plan_reads_no_other_column(db: phantomdb.Database) -> None:
    fill(db, 4)
    db.sql("ANALYZE t")  # or the planner would take a sample of whole rows
    with db.transaction() as transaction:
        rows = db.queries.tables.rows(transaction)
        rows.space.delete_range(*id_range(layout_of(rows).table.large_values_id))  # reading one would now fail
    assert db.sql("SELECT id FROM t ORDER BY id").fetchall() == [(0,), (2,)]


@CONSTRAINTS
@pytest.mark.parametrize(
    ("script", "left"),
    [
        (f"INSERT INTO t VALUES (1, 1, {OLD}); INSERT INTO t VALUES (2, 1)", 2),
        (f"INSERT INTO t VALUES (1, 1); INSERT INTO t VALUES (2, 1, {OLD})", 1),
        (f"INSERT INTO t VALUES (1, 1, {OLD}), (2, 1, NULL), (3, 1, {OLD})", 2),
        (f"INSERT INTO t VALUES (1, 1), (2, 1), (3, 1); UPDATE t SET at = {OLD} WHERE id < 3", 3),
        (f"INSERT INTO t VALUES (1, 1), (2, 1), (3, 1); UPDATE t SET at = {OLD} WHERE id > 1", 1),
        (f"INSERT INTO t VALUES (1, 1), (2, 2); UPDATE t SET k = 1, at = CASE WHEN id = 1 THEN {OLD} END", 2),
    ],
)
def test_an_expired_row_fails_no_deferred_check_and_never_comes_back(
    db: phantomdb.Database, constraint: str, script: str, left: int
) -> None:
    db.sql(f"CREATE TABLE t (id int PRIMARY KEY, k int, at timestamp, {constraint} INITIALLY DEFERRED); {EXPIRY}")
    db.sql(f"BEGIN; {script}; COMMIT")
    assert db.verify()
    db.sql("ALTER INDEX expiry RESET (expire_after)")
    assert db.sql("SELECT id FROM t").fetchall() == [(left,)]
    with pytest.raises(IntegrityViolation):
        db.sql("INSERT INTO t VALUES (4, 1)")


@CONSTRAINTS
def test_two_live_rows_fail_a_deferred_check_beside_an_expired_one(db: phantomdb.Database, constraint: str) -> None:
    db.sql(f"CREATE TABLE t (id int PRIMARY KEY, k int, at timestamp, {constraint} INITIALLY DEFERRED); {EXPIRY}")
    with pytest.raises(IntegrityViolation):
        db.sql(f"BEGIN; INSERT INTO t VALUES (1, 1), (2, 1), (3, 1); UPDATE t SET at = {OLD} WHERE id = 1; COMMIT")
    assert db.sql("SELECT id FROM t").fetchall() == []
