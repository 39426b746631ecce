"""Joins and subqueries by a range around another row's value, such as the days of a calendar."""

import re

import pytest

import phantomdb
from phantomdb.query.executors.vector.results import VectorResult

TABLES = """
CREATE TABLE event (id int PRIMARY KEY, at timestamptz, day date, n int);
INSERT INTO event SELECT n, timestamptz '2020-01-01' + n * interval '1 hour', date '2020-01-01' + n / 24, n
    FROM generate_series(0, 19999) n;
CREATE INDEX ON event (at); CREATE INDEX ON event (day); CREATE INDEX ON event (n);
CREATE TABLE calendar AS SELECT i, timestamptz '2020-01-01' + i * interval '1 day' AS d FROM generate_series(0, 299) i;
ANALYZE
"""
OF_DAY = "at >= d AND at < d + interval '1 day'"

pytestmark = pytest.mark.one_worker("looks at the plans of tables that are not sharded")


@pytest.fixture(scope="module")
def db():
    with phantomdb.open(":memory:") as database:
        database.sql(TABLES)
        yield database


def explained(db, query):
    return "\n".join(line for (line,) in db.sql(f"EXPLAIN {query}"))


@pytest.mark.parametrize(
    ("condition", "rows"),
    [
        (OF_DAY, 24),
        ("at BETWEEN d - interval '1 day' AND d + interval '24 hours'", 48),
        ("day >= d AND day < d + interval '1 week'", 168),
        ("day > d::date - 3 AND day <= d::date", 72),
        ("n BETWEEN i - 10 AND i + 20", 30),
    ],
)
def test_a_range_is_estimated_by_its_width(db, condition, rows):
    plan = explained(db, f"SELECT (SELECT count(*) FROM event WHERE {condition}) FROM (TABLE calendar LIMIT 1) c")
    assert rows / 1.5 < int(re.findall(r"on event  \(estimated rows=(\d+)", plan)[0]) < rows * 1.5


def test_a_narrow_range_goes_by_the_index_and_a_wide_one_to_duckdb(db):
    query = f"SELECT count(*) FROM calendar LEFT JOIN event ON {OF_DAY}"
    assert "event_at_idx" in explained(db, query)
    assert "Executor: vector" in explained(db, query.replace("1 day", "1 year"))


@pytest.mark.parametrize(
    "query",
    [
        "SELECT id FROM event WHERE at BETWEEN '2021-11-01' AND '2021-11-30' ORDER BY id LIMIT 20",
        "SELECT min(id) FROM event WHERE at BETWEEN '2021-11-01' AND '2021-11-08'",
        f"SELECT (SELECT max(id) FROM event WHERE {OF_DAY}) FROM calendar",
    ],
)
def test_the_first_ids_of_a_period_are_not_searched_among_all_ids(db, query):
    assert "event_at_idx" in explained(db, query)


@pytest.mark.slow
@pytest.mark.parametrize(
    "query",
    [
        f"SELECT count(id) FROM calendar LEFT JOIN event ON {OF_DAY}",
        f"SELECT count(i) FROM event FULL JOIN calendar ON {OF_DAY}",
        f"SELECT (SELECT count(*) FROM event WHERE {OF_DAY}) FROM calendar ORDER BY d",
        f"SELECT c FROM calendar, LATERAL (SELECT count(*) AS c FROM event WHERE {OF_DAY}) x",
        "SELECT count(*) FROM calendar JOIN event ON n >= i * 24.0 AND n < (i + 1) * 24.0",
        "SELECT count(*) FROM calendar, event WHERE at >= d AND at < '2020-01-02'::timestamptz + i * interval '1 day'",
    ],
)
def test_duckdb_compares_pairs_by_columns_alone(db, monkeypatch, query):
    texts, start = [], VectorResult.start
    monkeypatch.setattr(VectorResult, "start", lambda self, sql, *more: (texts.append(sql), start(self, sql, *more)))
    with db.session() as session:
        session.sql("SET phantomdb.executor = vector")
        assert sum(count for (count,) in session.sql(query)) == 300 * 24
    assert re.search(r"\(c\d+ >= c\d+\) AND \(c\d+ < c\d+\)", texts[-1])


@pytest.mark.parametrize("guarded", ["CASE WHEN i = 0 THEN true ELSE {} END", "(i = 0 OR {})"])
def test_a_guarded_bound_is_not_computed_early(db, guarded):
    condition = guarded.format("day < d::date + 300 / i")
    with db.session() as session:
        session.sql("SET phantomdb.executor = vector")
        assert session.sql(f"SELECT count(*) FROM calendar JOIN event ON id < 2 AND {condition}").scalar() == 600


@pytest.mark.slow
@pytest.mark.parametrize("zone", ["Europe/Berlin", "America/Sao_Paulo", "Australia/Lord_Howe"])
@pytest.mark.parametrize("step", ["+ '1 day'", "- interval '1 month'", "+ '1 month 1 day'", "- interval '1 day 01:00'"])
def test_both_executors_step_over_changes_of_the_clock_alike(db, zone, step):
    answers = []
    for executor in ("row", "vector"):
        with db.session() as session:
            session.sql(f"SET phantomdb.executor = {executor}; SET TIME ZONE '{zone}'")
            text = f"SELECT at - interval '26280 hours' {step} FROM event WHERE id < 8800 ORDER BY id"
            answers.append(session.sql(text).fetchall())
    assert answers[0] == answers[1]
