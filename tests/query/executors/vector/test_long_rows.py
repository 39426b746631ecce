"""Tables whose rows are long, or that are larger than DuckDB's memory."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

import phantomdb
from phantomdb.query.errors import OutOfQueryMemory
from phantomdb.query.executors.vector import connections
from tests.support.tables.copied import ask, made, session_of

pytestmark = pytest.mark.slow

ROWS, WIDTH = 3000, 8000


@pytest.fixture(scope="module")
def db(tmp_path_factory: pytest.TempPathFactory) -> Iterator[phantomdb.Database]:
    with phantomdb.open(tmp_path_factory.mktemp("long"), durability="none", query_memory_bytes=16 << 20) as database:
        database.sql(f"""CREATE TABLE t (id int PRIMARY KEY, n numeric, body text);
            INSERT INTO t SELECT n, 1.50, rpad(n::text, {WIDTH}) FROM generate_series(1, {ROWS}) n""")
        yield database


def test_a_result_may_be_larger_than_the_memory_of_queries(db: phantomdb.Database) -> None:
    result = session_of(db).execute("SELECT * FROM t")
    expected = [(number, "1.50", str(number).ljust(WIDTH)) for number in range(1, ROWS + 1)]
    assert sorted((id_, str(n), body) for id_, n, body in result) == expected
    table = result.arrow()
    assert table.num_rows == ROWS
    assert max(batch.nbytes for batch in table.to_batches()) < 2 * connections.BATCH_BYTES


def test_long_fields_of_documents_come_in_small_batches(db: phantomdb.Database) -> None:
    db["letters"].insert_many([{"_id": number, "body": str(number).ljust(WIDTH)} for number in range(ROWS)])
    table = session_of(db).execute("SELECT body FROM letters").arrow()
    assert table.num_rows == ROWS
    assert max(batch.nbytes for batch in table.to_batches()) < 2 * connections.BATCH_BYTES


def test_a_stream_that_sorts_long_rows_is_complete_before_its_first_row(db: phantomdb.Database) -> None:
    def first_and_rest(rows: Any) -> list[int]:
        assert rows.watch.reader is None  # DuckDB has ended
        return [rows.fetchmany(1)[0][0], *[row[0] for row in rows.fetchmany(ROWS)]]

    text = "SELECT id, left(body, 9) FROM t ORDER BY 2, 1"
    assert session_of(db).stream(text, first_and_rest) == sorted(range(1, ROWS + 1), key=str)


def test_the_row_executor_takes_over_when_duckdb_runs_out_of_memory(db: phantomdb.Database) -> None:
    text = "SELECT count(*) FROM t a JOIN t b USING (body), generate_series(1, 9)"
    with pytest.raises(OutOfQueryMemory):
        ask(db, text)
    assert ("Executor: vector (DuckDB over Arrow)",) in db.sql(f"EXPLAIN {text}").fetchall()
    assert db.sql(text).scalar() == 9 * ROWS


@pytest.mark.parametrize(("width", "text"), [(300, "SELECT body FROM t"), (5000, "SELECT max(body) FROM t")])
def test_no_copy_is_made_of_rows_that_only_pass_through_or_are_too_long(width: int, text: str) -> None:
    with phantomdb.open(":memory:", query_memory_bytes=64 << 20) as db:
        db.sql(f"CREATE TABLE t AS SELECT rpad(n::text, {width}) AS body FROM generate_series(1, {ROWS}) n")
        for _ in range(3):
            assert ask(db, text)
        assert made(db) == 0
        assert ("too long" in (db.stats()["column_copy_error"] or "")) == (width > 1000)
