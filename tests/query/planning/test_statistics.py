"""ANALYZE: what is known of a table afterwards."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

import phantomdb
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query import errors as e
from phantomdb.query.catalog.objects import Table, TableStatistics
from phantomdb.query.maintenance import analyze
from phantomdb.query.planning import statistics


@pytest.fixture
def database(tmp_path: Path) -> Iterator[phantomdb.Database]:
    with phantomdb.open(tmp_path / "db", durability="none") as made:
        made.sql("CREATE TABLE t (a int PRIMARY KEY, b text, c numeric, d date, j jsonb, u uuid, n int)")
        yield made


def fill(database: phantomdb.Database, count: int) -> None:
    database.sql(
        "INSERT INTO t SELECT i, 'n' || i % 4, i / 2.0, CASE WHEN i % 4 = 0 THEN date '2024-01-01' + i END, "
        "'{\"x\": 1}', gen_random_uuid(), NULL FROM generate_series(1, ?) AS g(i)",
        (count,),
    )


def found(database: phantomdb.Database, name: str = "t") -> TableStatistics | None:
    table = database.session().catalog.find_table("main", "public", name)
    assert isinstance(table, Table)
    return database.queries.tables.catalogs.statistics(table.id)


def test_analyze_describes_each_column(database: phantomdb.Database) -> None:
    fill(database, 1000)
    assert found(database) is None
    assert database.sql("ANALYZE t").tag == "ANALYZE"
    made = found(database)
    assert made is not None and made.row_count == 1000 and made.bytes > 10_000
    key, text, number, day, document, uuid, nothing = (made.columns[place] for place in range(1, 8))
    assert key.null_fraction == 0 and key.distinct_count == 1000 and key.most_common == ()
    assert key.histogram[0] == 1 and key.histogram[-1] == 1000 and len(key.histogram) == statistics.SLICES + 1
    assert abs(int(str(key.histogram[25])) - 500) <= 20
    assert text.distinct_count == 4
    assert dict(text.most_common) == pytest.approx({f"n{place}": 0.25 for place in range(4)})
    assert text.histogram == () and number.distinct_count == 1000
    assert day.null_fraction == 0.75 and day.distinct_count == 250
    assert document.distinct_count == 1000 and document.most_common == () and uuid.distinct_count == 1000
    assert nothing.null_fraction == 1 and nothing.distinct_count == 0 and nothing.histogram == ()


def test_analyze_lists_common_values_and_keeps_them_out_of_the_histogram(database: phantomdb.Database) -> None:
    database.sql(
        "INSERT INTO t SELECT i, CASE WHEN i <= 500 THEN 'much' ELSE 'n' || i END FROM generate_series(1, 1000) AS g(i)"
    )
    database.sql("ANALYZE")
    made = found(database)
    assert made is not None
    assert made.columns[2].most_common == (("much", 0.5),)
    assert "much" not in made.columns[2].histogram and made.columns[2].distinct_count == 501


def test_a_large_table_is_described_by_a_sample(database: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(analyze, "SAMPLE_ROWS", 1000)
    fill(database, 5000)
    database.sql("ANALYZE t (a, b)")
    made = found(database)
    assert made is not None and made.row_count == 5000
    assert made.columns[1].distinct_count == 5000 and made.columns[2].distinct_count == 4
    assert made.columns[4].null_fraction == pytest.approx(0.75, abs=0.05)
    assert int(str(made.columns[1].histogram[0])) < 100 and int(str(made.columns[1].histogram[-1])) > 4900


def test_distinct_values_are_estimated_from_a_sample() -> None:
    assert statistics.distinct_estimate([1, 2, 3], 6, 6) == 3  # all rows were seen
    assert statistics.distinct_estimate([2, 2, 2], 6, 600) == 3  # none was seen once: there are no others
    assert statistics.distinct_estimate([1, 1, 1], 3, 300) == 300  # a key
    assert 4 < statistics.distinct_estimate([1, 1, 4, 4], 10, 1000) < 1000


def test_analyze_replaces_earlier_statistics(database: phantomdb.Database) -> None:
    database.sql("ANALYZE VERBOSE t")
    assert found(database) == TableStatistics(found_id(database), 0, 0)
    fill(database, 10)
    database.sql("BEGIN; ANALYZE; ROLLBACK")
    made = found(database)
    assert made is not None and made.row_count == 0
    database.sql("ANALYZE")
    made = found(database)
    assert made is not None and made.row_count == 10
    database.sql("DROP TABLE t; CREATE TABLE t (a int)")
    assert found(database) is None


def found_id(database: phantomdb.Database) -> int:
    table = database.session().catalog.find_table("main", "public", "t")
    assert table is not None
    return table.id


def test_wrong_analyze_statements_are_refused(database: phantomdb.Database) -> None:
    with pytest.raises(e.UndefinedTable):
        database.sql("ANALYZE nowhere")
    with pytest.raises(e.UndefinedColumn):
        database.sql("ANALYZE t (nothing)")
    with pytest.raises(e.SyntaxFailure):
        database.sql("ANALYZE t, ")


@pytest.mark.one_worker("looks at the statistics of one process")
@pytest.mark.parametrize("is_by_another", [False, True])
def test_a_table_that_was_sampled_before_its_rows_were_committed_is_sampled_again(
    database: phantomdb.Database, is_by_another: bool
) -> None:
    loader, cache = SqlSession(database.session()), database.queries.statistics
    loader.execute("BEGIN; INSERT INTO t (a) SELECT generate_series(1, 3000)")
    (database.sql if is_by_another else loader.execute)("UPDATE t SET n = 1 WHERE b = 'x'")
    loader.execute("COMMIT")
    table = loader.session.catalog.find_table("main", "public", "t")
    assert isinstance(table, Table) and cache.foreign is not None and cache.foreign.look()
    assert cache.of(table).row_count == pytest.approx(3000, rel=0.1)


def test_a_tiny_table_is_sampled_again_soon_if_it_grows(database: phantomdb.Database) -> None:
    table, cache = database.session().catalog.find_table("main", "public", "t"), database.queries.statistics
    assert isinstance(table, Table) and cache.of(table).row_count == 0
    fill(database, 60)
    assert cache.of(table).row_count == 60
    database.sql("; ".join(["UPDATE t SET n = 1"] * 5))
    settled = cache.of(table)
    database.sql("; ".join(["UPDATE t SET n = 2"] * 5))
    assert cache.of(table) is settled


def test_a_committed_load_needs_no_second_look(database: phantomdb.Database) -> None:
    fill(database, 3000)
    assert database.sql("SELECT a FROM t WHERE b = 'x'").fetchall() == []
    assert database.queries.statistics.foreign is None


@pytest.mark.slow
def test_plans_use_an_analyze_inside_a_transaction(database: phantomdb.Database) -> None:
    database.sql("CREATE INDEX ON t (n)")
    with database.session() as session:
        session.sql("BEGIN; INSERT INTO t (a, n) SELECT i, i / 3 FROM generate_series(1, 25000) i; ANALYZE t")
        assert "rows=3)" in str(session.sql("EXPLAIN SELECT a FROM t WHERE n = 7000").fetchall())
        session.sql("COMMIT")
    assert "rows=3)" in str(database.sql("EXPLAIN SELECT b FROM t WHERE n = 7000").fetchall())


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(
    "value", ["i / 3", "i / 20", "i / 20000", "i % 7", "i / 5 % 40", "nullif(i / 3 % 2, 0) * (i / 3)"]
)
def test_a_sample_counts_values_that_come_in_runs(database: phantomdb.Database, value: str) -> None:
    database.sql(f"INSERT INTO t (a, n) SELECT i, {value} FROM generate_series(1, 100000) i")
    table = database.session().catalog.find_table("main", "public", "t")
    estimate = database.queries.statistics.of(table).column(table.column("n").id).distinct_count
    assert 0.5 < estimate / database.sql("SELECT count(DISTINCT n) FROM t").fetchone()[0] < 2
