"""Both executors give the same text: each number with its digits, and sorted rows in their order. Only a large table
is divided among DuckDB's threads."""

from __future__ import annotations

from collections.abc import Iterator
from decimal import Decimal

import pytest

import phantomdb
from phantomdb.query.arrow.results import ReceivedRows

pytestmark = pytest.mark.slow

# `free` has up to four digits, and values that are equal have the same. `at` is unique, and in no order of the key.
TABLE = """
CREATE TABLE t (id int PRIMARY KEY, shop int, at int, price numeric(10,2), free numeric, data jsonb, written text);
INSERT INTO t SELECT n, n % 7, n::bigint * 7919 % 400009, nullif(n % 1009, 5) * 0.1, v, jsonb_build_object('v', v), v
FROM (SELECT n, round(nullif(n % 1013, 3) * 12.5 - 2000, n % 1013 % 5) AS v FROM generate_series(1, {rows}) n) s;
CREATE TABLE shop AS SELECT n AS id, round(n * 1.5, n % 3) AS rate FROM generate_series(0, 5) n;
ANALYZE"""
SORTED = "(SELECT * FROM t ORDER BY at DESC) s"

DIGITS = [
    "SELECT id, free, -free, free + price, free * price, free % 7, abs(free) FROM t WHERE at % 97 = 0 ORDER BY id",
    "SELECT free::text, free || ' kg', scale(free), concat(free), to_jsonb(free) FROM t WHERE at % 97 = 0 ORDER BY id",
    "SELECT free::varchar(5), free::char(7), free::varchar(12) FROM t WHERE at % 97 = 0 ORDER BY id",
    "SELECT coalesce(price, 0), greatest(price, free + 0.001), nullif(free, 500) FROM t WHERE at % 97 = 0 ORDER BY id",
    "SELECT price / 3, free / 7, 1e13 / (abs(free) + 1) / 1e9, free / 3 / 3 FROM t WHERE at % 97 = 0 ORDER BY id",
    "SELECT sqrt(abs(free)), sign(free), round(free, shop), trim_scale(free) FROM t WHERE at % 997 = 0 ORDER BY id",
    """SELECT written::numeric, (data -> 'v')::numeric, (at / 8.0)::float::numeric FROM t
    WHERE at % 97 = 0 AND free IS NOT NULL ORDER BY id""",
    "SELECT shop, sum(free), min(free), max(free), avg(free), avg(price), avg(id) FROM t GROUP BY 1 ORDER BY 1",
    "SELECT sum(free) FILTER (WHERE id % 1013 % 5 < 2), sum(DISTINCT free), avg(DISTINCT free), sum(price / 3) FROM t",
    "SELECT max((data ->> 'v')::numeric), sum((data ->> 'v')::numeric), sum(id::numeric) FROM t",
    "SELECT shop, sum(CASE WHEN shop < 3 THEN price ELSE 0 END) / sum(price) FROM t GROUP BY ROLLUP (1) ORDER BY 1",
    "SELECT stddev(price), variance(id), var_pop(free) FILTER (WHERE at % 97 = 0) FROM t",
    "SELECT avg(price) || ' EUR', json_build_object('a', avg(free), 's', sum(free))::text FROM t",
    "SELECT json_agg(free ORDER BY id)::text, string_agg(free::text, ' ' ORDER BY id) FROM t WHERE at % 97 = 0",
    "SELECT avg(q), max(q) FROM (SELECT avg(price) / 7 AS q FROM t GROUP BY at % 101) s",
    "SELECT at % 101, avg(price), avg(free) FROM t GROUP BY 1 ORDER BY sum(id) DESC, 1 LIMIT 5",
    "SELECT free, count(*) FROM t GROUP BY 1 ORDER BY 1",
    "SELECT DISTINCT free FROM t ORDER BY 1",
    "SELECT DISTINCT ON (shop) shop, free FROM t ORDER BY shop, at",
    "SELECT free FROM t WHERE shop = 1 UNION SELECT price + 0.01 FROM t WHERE shop = 2 ORDER BY 1",
    "SELECT price * 1.0 FROM t INTERSECT SELECT free FROM t ORDER BY 1",
    "SELECT sum(v) FROM (SELECT price FROM t UNION ALL SELECT id FROM t UNION ALL VALUES (1.234), (1)) s (v)",
    "SELECT shop.id, sum(free * rate), max(rate) FROM t LEFT JOIN shop ON shop.id = shop GROUP BY 1 ORDER BY 1",
    "WITH c AS (SELECT shop, sum(free) s FROM t GROUP BY 1) SELECT s, s / (SELECT max(s) FROM c) FROM c ORDER BY shop",
    "SELECT id, (SELECT max(free) FROM t WHERE shop = s.id AND at % 97 = 0) FROM shop s ORDER BY 1",
    """SELECT lag(free, 1, 0.5) OVER w, sum(free) OVER w, avg(free) OVER w, avg(price) OVER w, min(free) OVER w,
    first_value(free) OVER w, stddev(price) OVER w FROM t WHERE at % 97 = 0
    WINDOW w AS (ORDER BY id ROWS 2 PRECEDING) ORDER BY id""",
    "SELECT array_agg(round(free, 1) ORDER BY id), array_agg(price * 1.0 ORDER BY id) FROM t WHERE at % 97 = 0",
    "SELECT shop, sum(at / 7.3::float - 999), avg(price::float), sum(price::real) FROM t GROUP BY 1 ORDER BY 1",
]
ORDERS = [
    f"SELECT md5(string_agg(id::text, ',')) FROM {SORTED}",
    f"SELECT (array_agg(id))[1], json_agg(shop + id) ->> 1 FROM {SORTED} GROUP BY shop ORDER BY shop",
    f"SELECT DISTINCT ON (shop) shop, id FROM {SORTED} ORDER BY shop",
    f"SELECT shop, id FROM (SELECT DISTINCT ON (shop) * FROM {SORTED} WHERE id > 9) d ORDER BY shop",
    f"WITH s AS MATERIALIZED (SELECT * FROM {SORTED}) SELECT (array_agg(id))[1:3] FROM s GROUP BY shop ORDER BY shop",
    f"SELECT id, n FROM (SELECT id, row_number() OVER () n FROM {SORTED}) w WHERE n % 997 = 0 ORDER BY n",
    f"""SELECT sum(id::bigint * n), sum(id::bigint * l), sum(f), sum(r), sum(c) FROM (SELECT id, row_number() OVER w n,
    lag(id) OVER w l, last_value(id) OVER w f, rank() OVER w r, count(*) OVER w c FROM {SORTED}
    WINDOW w AS (PARTITION BY shop)) w""",
    f"SELECT md5(ARRAY(SELECT id + 1 FROM {SORTED} WHERE shop > 0)::text)",
    f"SELECT id FROM {SORTED} WHERE shop > 0 OFFSET 1000 LIMIT 5",
    f"SELECT md5(string_agg(x::text, ',')) FROM {SORTED}, unnest(ARRAY[id, shop]) x",
    f"SELECT (SELECT md5(string_agg(id::text, ',')) FROM {SORTED} WHERE shop = o.id) FROM shop o ORDER BY id",
    "SELECT (SELECT id + 1 FROM (SELECT id FROM t WHERE shop = o.id ORDER BY at) s LIMIT 1) FROM shop o ORDER BY id",
    """SELECT (SELECT json_agg((SELECT rate FROM shop WHERE shop.id = p.id % 5))::text
    FROM (SELECT id FROM t WHERE shop = o.id ORDER BY at LIMIT 30) p) FROM shop o ORDER BY id""",
]
# The row executor finishes these.
BEYOND = [
    "SELECT array_agg(s ORDER BY shop) FROM (SELECT shop, sum(free) s FROM t GROUP BY 1) g",
    "SELECT max(free) FROM t GROUP BY shop INTERSECT SELECT max(free) FROM t GROUP BY at % 2 ORDER BY 1",
]


@pytest.fixture(scope="module", params=[6000, pytest.param(300_000, marks=pytest.mark.long)])
def db(request: pytest.FixtureRequest) -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(TABLE.format(rows=request.param))
        yield database


def text_of(db: phantomdb.Database, executor: str, query: str) -> list[str]:
    with db.session() as session:
        return list(map(repr, session.sql(f"SET phantomdb.executor = {executor}; {query}")))


@pytest.mark.parametrize("query", [*DIGITS, *ORDERS])
def test_the_vector_executor_gives_the_text_of_the_row_executor(db: phantomdb.Database, query: str) -> None:
    by_rows = text_of(db, "row", query)
    assert by_rows
    for _ in range(2):  # a column copy serves the second run, if not both
        assert text_of(db, "vector", query) == by_rows


@pytest.mark.parametrize("query", BEYOND)
def test_the_row_executor_finishes_what_the_vector_executor_cannot(db: phantomdb.Database, query: str) -> None:
    assert text_of(db, "vector", query) == text_of(db, "row", query)
    assert list(map(repr, db.sql(query))) == text_of(db, "row", query)


def test_digits_of_own_writes_and_of_changes_reach_a_copy(db: phantomdb.Database) -> None:
    by_copy = "SELECT sum(free), max(free) FROM t"
    with db.session() as session:
        for _ in range(3):
            before = repr(session.sql(by_copy).fetchall())
        session.sql("BEGIN; UPDATE t SET free = 99999.0000000 WHERE id = 1")
        assert any("but 1 of its rows" in line for (line,) in session.sql(f"EXPLAIN ANALYZE {by_copy}"))
        assert str(session.sql(by_copy).fetchall()[0][1]) == "99999.0000000"
        session.sql("ROLLBACK; UPDATE t SET free = free * 1.000000 WHERE id = 1")
        assert list(map(repr, session.sql(by_copy))) == text_of(db, "row", by_copy)
        assert repr(session.sql(by_copy).fetchall()) != before
        session.sql("UPDATE t SET free = written::numeric WHERE id = 1")


def test_parameters_keep_their_digits(db: phantomdb.Database) -> None:
    query = "SELECT sum(price * $1), sum(coalesce(price, $1)), max(free + $1), sum(price) / $1 FROM t"
    with db.session() as by_rows:
        by_rows.sql("SET phantomdb.executor = row")
        for number in map(Decimal, ("2", "1.50", "1.500")):
            assert repr(db.sql(query, [number]).fetchall()) == repr(by_rows.sql(query, [number]).fetchall())


def test_rows_by_key_are_tested_with_the_digits_of_each_run(db: phantomdb.Database) -> None:
    with db.session() as session:
        session.sql("SET phantomdb.executor = vector")
        query = "SELECT count(*) FROM t WHERE id < 3 AND (price * $1)::text = $2"
        for factor, text in (("1.0", "0.100"), ("1.00", "0.1000")):
            assert session.sql(query, [Decimal(factor), text]).scalar() == 1
        assert session.sql("SELECT count(*) FROM t WHERE id < 3 AND written::numeric / 3 < 0").scalar() == 2


def test_cursors_and_other_processes_get_the_digits(db: phantomdb.Database) -> None:
    query = "SELECT id, free, price * 1.0 FROM t ORDER BY at"
    by_rows = text_of(db, "row", query)
    assert text_of(db, "vector", f"BEGIN; DECLARE c CURSOR FOR {query}; FETCH ALL FROM c") == by_rows
    result = db.sql(query)
    _, streams = result.streams(0, 1 << 14) or (0, ())
    received = ReceivedRows(result.names, result.types, list(streams))
    assert list(map(repr, received.fetchall())) == by_rows
    assert received.arrow() == result.arrow()
    assert result.arrow().num_columns == 3


def test_keys_and_fields_of_documents_keep_their_digits() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("""CREATE TABLE k (id numeric PRIMARY KEY); INSERT INTO k VALUES (1.50), (200), (0.125), (1e20);
            ALTER TABLE k ADD later numeric DEFAULT 2.50""")
        db.collection("c").insert_many([{"v": Decimal(text)} for text in ("1.50", "2", "3.125")] + [{}])
        for query in ("SELECT * FROM k ORDER BY 1", "SELECT v FROM c ORDER BY 1", "SELECT sum(v), min(v) FROM c"):
            assert text_of(db, "vector", query) == text_of(db, "row", query)


@pytest.mark.parametrize("executor", ["row", "vector"])
@pytest.mark.parametrize("text", ["row(at)::text", "concat(row(at))", "array_to_string(ARRAY[row(at)], '')"])
def test_a_row_in_another_date_style_has_the_sessions_zone(executor: str, text: str) -> None:
    with phantomdb.open(":memory:") as opened, opened.session() as db:
        db.sql("CREATE TABLE moment AS SELECT timestamptz '2020-01-01 20:00Z' AS at")
        db.sql(f"SET timezone = 'Asia/Tokyo'; SET datestyle = German; SET phantomdb.executor = {executor}")
        assert db.sql(f"SELECT max({text}) FROM moment").scalar() == '("02.01.2020 05:00:00 JST")'
