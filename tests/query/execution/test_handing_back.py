"""Queries that the vector executor cannot answer exactly go back to the row executor, whatever their size."""

from __future__ import annotations

from collections.abc import Iterator
from decimal import Decimal
from pathlib import Path

import pytest

import phantomdb
from phantomdb.query.executors.vector import rehearsal

ROWS = 12_000


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as db:
        db.sql(
            f"""CREATE TYPE urgency AS ENUM ('low', 'normal', 'high');
            CREATE TABLE t (id int PRIMARY KEY, urgency urgency, land char(2), fee numeric(38, 18), until date);
            INSERT INTO t SELECT n, (enum_range(NULL::urgency))[1 + n % 3], (ARRAY['de', 'at', 'ch'])[1 + n % 3],
                (1 + n % 30) * 0.000000000123456789, CASE n WHEN {ROWS} THEN date 'infinity' ELSE '2020-01-01' END
            FROM generate_series(1, {ROWS}) n;
            ANALYZE t"""
        )
        yield db


@pytest.mark.slow
@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ("percentile_disc(0.5) WITHIN GROUP (ORDER BY urgency)", "normal"),
        ("string_agg(DISTINCT land, ',' ORDER BY land)", "at,ch,de"),
        ("count(DISTINCT fee / 1000000000)", 30),
        ("round(max(fee / 1000000000) * 1e18, 2)", Decimal("3.70")),
        ("sum(floor(id % 2 / 7.0 * 7))", 0),
        ("max(until)::text", "infinity"),
    ],
)
def test_a_large_table_gives_the_answer_of_postgresql(db: phantomdb.Database, value: str, expected: object) -> None:
    assert db.sql(f"SELECT {value} FROM t").fetchall() == [(expected,)]


def test_averages_show_the_digits_of_postgresql(db: phantomdb.Database) -> None:
    row = db.sql("SELECT avg(id), avg((id % 3 = 0)::int), avg(id * 7) FROM t").fetchone()
    assert list(map(str, row)) == ["6000.5000000000000000", "0.33333333333333333333", "42003.500000000000"]


@pytest.mark.slow
@pytest.mark.parametrize(
    "query",
    [
        "SELECT avg(id * 700000000000007) FROM t",
        "SELECT avg(id * 70000000007), avg(fee), count(*), avg(id::float8) FROM t",
        """SELECT land, avg(DISTINCT id / 2 * -700000000000007), avg(id) FILTER (WHERE land = 'de') FROM t
        GROUP BY ROLLUP (land) HAVING avg(id) > 5999 ORDER BY 2, grouping(land) LIMIT 3""",
        "SELECT land, avg(CASE land WHEN 'de' THEN id * 700000000000007 ELSE id % 7 END) FROM t GROUP BY 1 ORDER BY 1",
    ],
)
def test_averages_of_large_numbers_are_only_divided_by_the_row_executor(db: phantomdb.Database, query: str) -> None:
    with db.session() as session:
        session.sql("SET phantomdb.executor = 'row'")
        expected = repr(session.sql(query).fetchall())
    assert [repr(db.sql(query).fetchall()) for _ in range(2)] == [expected] * 2


def test_the_sums_of_such_averages_are_a_query_of_their_own(db: phantomdb.Database) -> None:
    query = "SELECT avg(n * ?) FROM generate_series(1, 100000) n"
    assert "Separate Query" in str(db.sql(f"EXPLAIN ANALYZE {query}", [70000000000001]).fetchall())
    assert str(db.sql(query, [70000000000001]).fetchone()[0]) == "3500035000000050001"


def test_explain_analyze_shows_the_executor_that_has_answered(db: phantomdb.Database) -> None:
    lines = [line for (line,) in db.sql("EXPLAIN ANALYZE SELECT max(until) FROM t")]
    assert any("scan of t" in line for line in lines)


@pytest.mark.long
def test_a_stream_is_handed_back_before_its_first_row(
    db: phantomdb.Database, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(rehearsal, "BUFFERED_BYTES", 0)
    query = "SELECT n, CASE n WHEN 300000 THEN 1e-9 ELSE 1 END::numeric(10, 9) / 3 FROM generate_series(1, 300000) n"
    db.sql(f"COPY ({query}) TO '{tmp_path / 'out.csv'}' (FORMAT csv)")
    lines = (tmp_path / "out.csv").read_text().splitlines()
    assert (len(lines), lines[-1]) == (300_000, "300000,0.0000000003333333333333333333")


def test_a_type_that_is_defined_again_has_its_new_labels(db: phantomdb.Database) -> None:
    for labels in (["a", "b"], ["b", "a"]):
        db.sql(f"CREATE TYPE letter AS ENUM {tuple(labels)}")
        answer = db.sql("SELECT min(ARRAY[chr(97 + id % 2)::letter]) FROM t").fetchall()
        db.sql("DROP TYPE letter")
        assert answer == [(labels[:1],)]


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("is_parameter", [False, True])
def test_a_constant_interval_beyond_arrows_does_not_wrap(is_parameter: bool) -> None:
    with phantomdb.open(":memory:") as db:
        span, parameters = ("?::interval", ["3000000 hours"]) if is_parameter else ("interval '3000000 hours'", [])
        query = f"SELECT max(greatest(n * interval '1 s', {span}))::text FROM generate_series(1, 300000) n"
        assert db.sql(query, parameters).scalar() == "3000000:00:00"


@pytest.mark.slow
def test_the_sums_of_large_averages_obey_policies() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("""CREATE ROLE member;
            CREATE TABLE t AS SELECT n * 70000000000000 AS id, n % 2 AS org FROM generate_series(1, 30000) n;
            GRANT SELECT ON t TO member; ALTER TABLE t ENABLE ROW LEVEL SECURITY; ANALYZE t;
            CREATE POLICY ours ON t USING (org = (current_setting('request.jwt.claims')::jsonb ->> 'org')::int)""")
        for org in (0, 1, 1, 0):
            with db.session(role="member", claims={"org": org}) as user:
                assert user.sql("SELECT avg(id) FROM t").fetchall() == [((15001 - org) * 70000000000000,)]
