"""The row executor: which access and join it takes, when it gives up, what it keeps, how it is stopped."""

from __future__ import annotations

import random
import threading
import tracemalloc
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta, timezone
from typing import Any

import pytest

import phantomdb
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.catalog.objects import Table
from phantomdb.query.errors import StatementCancelled, StatementTimeout
from phantomdb.query.execution import plan_cache as prepared
from phantomdb.query.executors.rows import executor
from phantomdb.query.planning import statistics
from phantomdb.query.plans import plan
from phantomdb.query.values import BOOL, BYTES
from tests.support.waiting import repeating

TABLES = """
CREATE TABLE customer (id integer PRIMARY KEY, name text NOT NULL, city text, tags text[], info jsonb);
CREATE TABLE orders (id integer PRIMARY KEY, customer_id integer NOT NULL, total integer, state text, day integer)
"""
INDEXES = """
CREATE INDEX customer_lower ON customer (lower(name));
CREATE INDEX customer_tags ON customer (tags) WITH (multi_key);
CREATE INDEX customer_vip ON customer (info.vip);
CREATE INDEX customer_city ON customer (city) WHERE city IS NOT NULL;
CREATE INDEX orders_customer ON orders (customer_id);
CREATE INDEX orders_day ON orders (day DESC, total);
CREATE INDEX orders_open ON orders (total) WHERE state = 'open'
"""


@contextmanager
def opened(name: str) -> Iterator[SqlSession]:
    with phantomdb.open(name, file_system=MemoryFileSystem(), durability="none") as db:
        sql = SqlSession(db.session())
        yield sql
        sql.session.close()


def filled(sql: SqlSession) -> SqlSession:
    sql.execute(TABLES)
    sql.execute(
        "INSERT INTO customer SELECT i, 'Name ' || i, CASE WHEN i % 3 > 0 THEN 'city ' || i % 40 END, "
        "ARRAY['t' || i % 7, 't' || i % 11], jsonb_build_object('vip', i % 90) "
        "FROM generate_series(1, 600) AS g(i)"
    )
    sql.execute(
        "INSERT INTO orders SELECT i, i % 600 + 1, i % 500, "
        "CASE WHEN i % 9 = 0 THEN 'open' ELSE 'done' END, i / 50 FROM generate_series(1, 3000) AS g(i)"
    )
    return sql


@pytest.fixture(scope="module")
def shop() -> Iterator[SqlSession]:
    with opened("/db") as sql:
        filled(sql).execute(INDEXES)
        yield sql


@pytest.fixture(scope="module")
def bare() -> Iterator[SqlSession]:
    """The same without indexes, by the vector executor."""
    with opened("/bare") as sql:
        filled(sql).execute("SET phantomdb.executor = 'vector'")
        yield sql


def explained(sql: SqlSession, query: str, parameters: tuple[Any, ...] = ()) -> str:
    return "\n".join(row[0] for row in sql.execute(f"EXPLAIN {query}", parameters).fetchall())


@pytest.mark.slow
@pytest.mark.parametrize(
    ("query", "access"),
    [
        ("SELECT * FROM customer WHERE id = 5", "index customer_pkey of customer: 1 equal"),
        ("SELECT * FROM customer WHERE id IN (5, 7, 9)", "index customer_pkey of customer: 1 equal, any of 3"),
        ("SELECT * FROM customer WHERE id = ANY (ARRAY[1, 2])", "any of an array"),
        ("SELECT * FROM customer WHERE lower(name) = 'name 5'", "index customer_lower of customer: 1 equal"),
        ("SELECT * FROM customer WHERE 't3' = ANY (tags)", "index customer_tags of customer: 1 equal"),
        ("SELECT * FROM customer WHERE tags @> ARRAY['t3']", "index customer_tags of customer: 1 equal"),
        ("SELECT * FROM customer WHERE tags && ARRAY['t3', 't9']", "index customer_tags of customer: 1 equal, any of"),
        ("SELECT * FROM customer WHERE info->>'vip' = '5'", "index customer_vip of customer: 1 equal"),
        ("SELECT * FROM customer WHERE info @> '{\"vip\": 5}'", "index customer_vip of customer: 1 equal"),
        ("SELECT * FROM customer WHERE city = 'city 5'", "index customer_city of customer: 1 equal"),
        ("SELECT id FROM orders WHERE state = 'open' AND total < 50", "index orders_open of orders: high bound"),
        (
            "SELECT id FROM orders WHERE day = 7 AND total > 380",
            "index orders_day of orders: 1 equal, low bound, entries alone",
        ),
        ("SELECT * FROM orders WHERE day BETWEEN 7 AND 8", "index orders_day of orders: low bound, high bound"),
        ("SELECT id FROM orders ORDER BY day DESC, total LIMIT 5", "index orders_day of orders: all, entries alone"),
        ("SELECT * FROM orders ORDER BY id DESC LIMIT 5", "scan of orders, backwards"),
        ("SELECT max(customer_id) FROM orders", "index orders_customer of orders: not null, entries alone, backwards"),
        ("SELECT min(id) FROM orders WHERE id > 10", "index orders_pkey of orders: low bound"),
        ("SELECT count(*) FROM orders WHERE customer_id = 5", "1 equal, entries alone"),
        (
            "SELECT count(*) FROM orders WHERE customer_id IS NULL",
            "index orders_customer of orders: null, entries alone",
        ),
        (
            "SELECT id FROM customer WHERE lower(name) LIKE 'name 59%'",
            "index customer_lower of customer: low bound, high bound",
        ),
        ("SELECT * FROM customer WHERE city = 'city 5' OR lower(name) = 'name 45' OR id = 5", "Either"),
        (
            "SELECT name FROM customer WHERE id < 300 AND (city = 'city 5' OR info @> '{\"vip\": 5}' AND id > 2)",
            "Either",
        ),
        (
            "SELECT id FROM customer WHERE 't3' = ANY (tags) OR 't4' = ANY (tags) OR id = 7 ORDER BY id LIMIT 100",
            "Either",
        ),
        (
            (
                "SELECT o.id, c.name FROM orders o JOIN customer c "
                "ON c.id = o.customer_id OR c.id = o.day WHERE o.id IN (5, 6)"
            ),
            "Either",
        ),
    ],
)
def test_the_expected_index_is_taken(shop: SqlSession, bare: SqlSession, query: str, access: str) -> None:
    shown = explained(shop, query)
    assert access in shown and "Executor: rows" in shown
    found, expected = shop.execute(query).fetchall(), bare.execute(query).fetchall()
    assert expected and sorted(map(repr, found)) == sorted(map(repr, expected))


@pytest.mark.parametrize(
    ("query", "access"),
    [
        ("SELECT * FROM customer WHERE city > 'city 38' OR city IS NULL", "scan of customer"),  # NULLs are not in it
        ("SELECT state FROM orders WHERE total > 3", "scan of orders"),
        ("SELECT id FROM orders WHERE state = 'done' AND total > 3", "scan of orders"),
        ("SELECT id FROM orders WHERE customer_id = floor(random() * 10)::int", "scan of orders"),
    ],
)
def test_an_index_that_does_not_serve_is_not_taken(shop: SqlSession, query: str, access: str) -> None:
    assert access in explained(shop, query)


@pytest.mark.slow
@pytest.mark.parametrize("index", ["(j.x)", "(j.x) WITH (multi_key)"])
def test_documents_are_found_by_an_index_on_a_path(index: str) -> None:
    """What ->> gives as text may be any value of JSON; a multi-key index has an array by its elements."""
    given = ["5", '"5"', '"a"', "[5]", "[]", '["a", 5]', '{"z": 5}', "null", "true", '"true"', '"[5]"', "2.50"]
    queries = []
    for text in ("5", "a", "[5]", "[]", '["a", 5]', "true", "2.50", '{"z": 5}', "null", "none"):
        queries += [f"SELECT a FROM t WHERE j->>'x' = '{text}'", f"SELECT a FROM t WHERE j->>'x' IN ('{text}', 'a')"]
        if text not in ("a", "none"):
            queries += [
                f"SELECT a FROM t WHERE j->'x' = '{text}'",
                f"SELECT a FROM t WHERE j @> '{{\"x\": {text}}}'",
                f"SELECT a FROM t WHERE j @> '{{\"x\": [{text}]}}'",
            ]
    with opened("/documents") as sql:
        sql.execute("CREATE TABLE t (a integer PRIMARY KEY, j jsonb)")
        sql.execute_many(
            "INSERT INTO t VALUES (?, ?::jsonb)",
            [
                (
                    place,
                    None if place % 40 == 39 else f'{{"x": {given[place % 40]}}}' if place % 40 < len(given) else "{}",
                )
                for place in range(200)
            ],
        )
        expected = [sorted(sql.execute(query).fetchall()) for query in queries]
        sql.execute(f"CREATE INDEX t_j ON t {index}")
        for query, wanted in zip(queries, expected, strict=True):
            assert sorted(sql.execute(query).fetchall()) == wanted, query
        assert sum("t_j" in explained(sql, query) for query in queries) > 15


def test_joins_begin_with_the_fewest_rows(shop: SqlSession) -> None:
    for tables in (
        "orders o JOIN customer c ON c.id = o.customer_id",
        "customer c JOIN orders o ON c.id = o.customer_id",
    ):
        shown = explained(shop, f"SELECT c.name, o.total FROM {tables} WHERE lower(c.name) = 'name 5'")
        assert shown.index("Scan on customer") < shown.index("Scan on orders") and "orders_customer" in shown
        shown = explained(shop, f"SELECT c.name, o.total FROM {tables} WHERE o.id = 77")
        assert shown.index("Scan on orders") < shown.index("Scan on customer") and "Nested Loop" in shown
    shown = explained(shop, "SELECT count(*) FROM customer a JOIN customer b ON a.city = b.name")
    assert "Hash Join (inner)" in shown


def test_a_large_join_takes_the_vector_executor_and_a_small_count_does_not(shop: SqlSession) -> None:
    assert "Executor: vector" in explained(shop, "SELECT a.id FROM orders a JOIN orders b ON a.state = b.state")
    assert "Executor: rows" in explained(shop, "SELECT count(*) FROM customer")


@pytest.mark.slow
@pytest.mark.parametrize("word", ["UNION", "UNION ALL", "INTERSECT"])
def test_many_small_parts_of_a_set_operation_take_the_row_executor(shop: SqlSession, word: str) -> None:
    """DuckDB's time to plan them grows with the square of their number."""
    part = "SELECT id FROM customer WHERE id < 20"
    assert "Executor: rows" in explained(shop, f" {word} ".join([part] * 300))


def test_the_row_executor_gives_up_a_run_that_reads_too_much(shop: SqlSession, monkeypatch: pytest.MonkeyPatch) -> None:
    query = "SELECT id FROM orders WHERE customer_id >= ? AND state = 'done' ORDER BY id"
    monkeypatch.setattr(executor, "MOST_COST", 5000.0)
    monkeypatch.setattr(executor, "READ_FACTOR", 0.2)
    monkeypatch.setattr(executor, "TABLE_SHARE", 0.0)
    shop.session.executor.prepared = prepared.PreparedQueries(shop.session.engine)
    bound = shop.bind(shop._plans.statements(query)[0], (1,))
    kept = shop.session.executor.prepared.of(bound.statement, shop.session.catalog)  # type: ignore[arg-type]
    runs: list[Any] = []
    run = kept.rows

    def watched(*given: Any, **named: Any) -> Any:
        runs.append(run(*given, **named))
        return runs[-1]

    monkeypatch.setattr(kept, "rows", watched)
    few, many = (600,), (1,)
    expected = [shop.execute(query, many).fetchall(), shop.execute(query, few).fetchall()]
    assert len(expected[0]) > 2000 and len(expected[1]) <= 5
    assert runs[0] is None and runs[1] is None  # the second was not tried: the first gave up
    for _ in range(8):
        assert [shop.execute(query, given).fetchall() for given in (few, few, many)] == [
            expected[1],
            expected[1],
            expected[0],
        ]
    assert any(found is not None for found in runs) and kept._passed == 1


@pytest.mark.slow
def test_plans_change_with_table_size_and_indexes(shop: SqlSession) -> None:
    with phantomdb.open("/db2", file_system=MemoryFileSystem(), durability="none") as db:
        sql = SqlSession(db.session())
        sql.execute("CREATE TABLE t (a integer PRIMARY KEY, b integer)")
        sql.execute("INSERT INTO t SELECT i, i FROM generate_series(1, 5) AS g(i)")
        query = "SELECT a FROM t WHERE b = ?"
        for _ in range(3):
            assert sql.execute(query, (3,)).fetchall() == [(3,)] and "Executor: rows" in explained(sql, query, (3,))
        sql.execute_many("INSERT INTO t VALUES (?, ?)", [(i, i) for i in range(6, 20_000)])
        assert "by the values of b in memory" in explained(sql, query, (3,))
        assert sql.execute(query, (3,)).fetchall() == [(3,)]
        sql.execute("CREATE INDEX t_b ON t (b)")
        assert "index t_b of t" in explained(sql, query, (3,))
        assert sql.execute(query, (3,)).fetchall() == [(3,)]
        sql.execute("DELETE FROM t WHERE b > 100")
        sql.execute("DROP INDEX t_b")
        assert "scan of t" in explained(sql, query, (3,))
        sql.session.close()


def test_the_figures_of_a_table_are_estimated_and_kept(shop: SqlSession) -> None:
    table = shop.session.catalog.find_table("main", "public", "orders")
    assert isinstance(table, Table)
    known = shop.session.engine.statistics.of(table)
    assert known.row_count == 3000
    total, state, day = (known.column(number) for number in (3, 4, 5))
    assert total is not None and state is not None and day is not None
    assert 350 <= total.distinct_count <= 650 and dict(state.most_common)["done"] == pytest.approx(8 / 9, abs=0.05)
    assert 55 <= day.distinct_count <= 65
    assert known.column(1).distinct_count == 3000  # type: ignore[union-attr]
    assert known is shop.session.engine.statistics.of(table)


@pytest.mark.slow
def test_the_size_of_a_large_table_is_estimated(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(statistics, "COUNTED_ROWS", 500)
    with phantomdb.open("/db3", file_system=MemoryFileSystem(), durability="none") as db:
        sql = SqlSession(db.session())
        for name, key in (("t", "i, i % 10"), ("u", "'k' || lpad(i::text, 6, '0'), i % 10"), ("e", "i, 1")):
            sql.execute(f"CREATE TABLE {name} (a {'text' if name == 'u' else 'bigint'} PRIMARY KEY, b integer)")
            if name != "e":
                sql.execute(f"INSERT INTO {name} SELECT {key} FROM generate_series(1, 20000) AS g(i)")
        for name, low, high in (("t", 18_000, 22_000), ("u", 2_000, 200_000), ("e", 0, 0)):
            table = sql.session.catalog.find_table("main", "public", name)
            assert isinstance(table, Table)
            known = sql.session.engine.statistics.of(table)
            assert low <= known.row_count <= high
            if high:
                assert known.column(2).distinct_count == 10  # type: ignore[union-attr]
        # numbers that are not there are no rows
        sql.execute("INSERT INTO t SELECT i, 1 FROM generate_series(1000001, 1001000) AS g(i)")
        table = sql.session.catalog.find_table("main", "public", "t")
        assert isinstance(table, Table) and 15_000 <= sql.session.engine.statistics.of(table).row_count <= 100_000
        # keys that begin with the same year all over the table
        sql.execute("CREATE TABLE days (year int, month int, number int, PRIMARY KEY (year, month, number))")
        sql.execute("INSERT INTO days SELECT 2013, 1 + i % 12, i FROM generate_series(1, 20000) AS g(i)")
        table = sql.session.catalog.find_table("main", "public", "days")
        assert isinstance(table, Table) and 5_000 <= sql.session.engine.statistics.of(table).row_count <= 40_000
        # hexadecimal digits do not fill their bytes: near keys tell nothing of others
        monkeypatch.setattr(statistics, "COUNTED_ROWS", 10_000)
        sql.execute("CREATE TABLE hashes (a text PRIMARY KEY)")
        sql.execute("INSERT INTO hashes SELECT md5(i::text) FROM generate_series(1, 20000) AS g(i)")
        table = sql.session.catalog.find_table("main", "public", "hashes")
        assert isinstance(table, Table) and 10_000 <= sql.session.engine.statistics.of(table).row_count <= 200_000
        sql.session.close()


def test_a_row_plan_is_cached_and_gives_right_results_in_concurrent_threads(shop: SqlSession) -> None:
    query = (
        "SELECT c.name, count(*) FROM customer c JOIN orders o ON o.customer_id = c.id WHERE c.id = ? GROUP BY c.name"
    )
    bound = shop.bind(shop._plans.statements(query)[0], (5,))
    assert bound.prepared.direct.query is not None
    for _ in range(3):
        assert shop.execute(query, (5,)).fetchall() == [("Name 5", 5)]
    kept = shop.session.executor.prepared.of(bound.statement, shop.session.catalog)  # type: ignore[arg-type]
    plan = kept.row_plan()
    assert plan is not None and len(plan._idle) == 1
    failures: list[Any] = []

    def work(number: int) -> None:
        sql = SqlSession(shop.session._database.session())
        for _ in range(200):
            if sql.execute(query, (number,)).fetchall() != [(f"Name {number}", 5)]:
                failures.append(number)
        sql.session.close()

    threads = [threading.Thread(target=work, args=(number,)) for number in range(1, 5)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert not failures


@pytest.mark.parametrize(
    "query",
    [
        "SELECT sum(x.total + y.total) FROM orders x, orders y WHERE y.id > x.id",
        "SELECT count(*) FROM customer, orders x WHERE NOT EXISTS (SELECT FROM orders WHERE total > x.total + 5000)",
    ],
)
def test_timeout_and_cancel_stop_the_row_executor(shop: SqlSession, query: str) -> None:
    shop.execute("SET phantomdb.executor = 'row'")
    try:
        shop.execute("SET statement_timeout = '50ms'")
        with pytest.raises(StatementTimeout):
            shop.execute(query)
        shop.execute("SET statement_timeout = 0")
        with repeating(shop.session.interrupt), pytest.raises(StatementCancelled):
            shop.execute(query)
        assert shop.execute("SELECT name FROM customer WHERE id = 1").scalar() == "Name 1"
    finally:
        shop.execute("SET statement_timeout = 0")
        shop.execute("SET phantomdb.executor = 'auto'")


def test_an_update_changes_the_rows_that_its_query_finds(shop: SqlSession) -> None:
    with phantomdb.open("/db4", file_system=MemoryFileSystem(), durability="none") as db:
        sql = SqlSession(db.session())
        sql.execute("CREATE TABLE t (a integer PRIMARY KEY, b integer NOT NULL, c text, CHECK (b < 1000))")
        sql.execute("CREATE INDEX t_b ON t (b)")
        sql.execute("CREATE TABLE u (a bigint PRIMARY KEY, c text)")
        sql.execute("INSERT INTO t SELECT i, i % 10, 'c' || i FROM generate_series(1, 100) AS g(i)")
        insert, update, delete = (
            "INSERT INTO u SELECT a, c FROM t WHERE b = ?",
            "UPDATE t SET b = b + ?, c = 'new' WHERE b = ?",
            "DELETE FROM t WHERE b = ?",
        )
        for text, given in ((insert, (1,)), (update, (100, 2)), (delete, (3,))):
            bound = sql.bind(sql._plans.statements(text)[0], given)
            assert bound.prepared.direct.apply is not None
            sql.execute(text, given)  # learned
        assert sql.execute(insert, (4,)).row_count == 10 and sql.execute(update, (100, 5)).row_count == 10
        assert sql.execute(delete, (6,)).row_count == 10 and sql.execute(delete, (6,)).row_count == 0
        with pytest.raises(phantomdb.query.errors.CheckViolation):
            sql.execute(update, (5000, 7))
        with pytest.raises(phantomdb.query.errors.UniqueViolation):
            sql.execute(insert, (4,))
        assert sql.execute("SELECT count(*), sum(b) FROM t").fetchall() == [
            (80, sum(10 * b for b in (0, 1, 4, 7, 8, 9)) + 10 * 102 + 10 * 105)
        ]
        assert sql.execute("SELECT count(*) FROM t WHERE c = 'new'").scalar() == 20
        assert sql.execute("SELECT count(*) FROM u").scalar() == 20
        sql.execute("BEGIN")
        assert sql.execute(update, (1, 8)).row_count == 10 and sql.execute(update, (1, 9)).row_count == 20
        sql.execute("ROLLBACK")
        assert sql.execute("SELECT count(*) FROM t WHERE b = 9").scalar() == 10
        sql.session.close()


def test_a_condition_on_the_row_key_filters_rows() -> None:
    with phantomdb.open("/db5", file_system=MemoryFileSystem(), durability="none") as db:
        db.sql("CREATE TABLE heap (a integer)")
        db.sql("INSERT INTO heap SELECT i FROM generate_series(1, 10) AS g(i)")
        session = db.session()
        table = session.catalog.find_table("main", "public", "heap")
        assert isinstance(table, Table)
        key, column = plan.Column(BYTES, 1), plan.Column(table.columns[0].type, 2)
        scan = plan.Scan(table.id, (plan.ScanColumn(key, plan.ROW_KEY), plan.ScanColumn(column, table.columns[0].id)))
        keys = [row[0] for row in session.execute(plan.Query(scan, ("",), (key,))).fetchall()]
        later = plan.Call(BOOL, ">", (key, plan.Literal(BYTES, keys[6])))
        session.settings.only_executor = "row"
        assert session.execute(plan.Query(plan.Filter(scan, later), ("",), (column,))).fetchall() == [(8,), (9,), (10,)]
        session.close()


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("seed", range(4))
def test_large_offsets_stay_right_after_changes(seed: int) -> None:
    """Rows are left out by places that earlier runs have seen; changes before these are noticed."""
    draw = random.Random(seed)
    with phantomdb.open("/db6", file_system=MemoryFileSystem(), durability="none", retention_s=0.0) as db:
        sql = SqlSession(db.session())
        sql.execute("CREATE TABLE t (id integer PRIMARY KEY, a integer NOT NULL)")
        sql.execute("CREATE INDEX t_a ON t (a)")
        rows = {number: number * 7 % 501 for number in range(0, 10_000, 2)}
        sql.execute_many("INSERT INTO t VALUES (?, ?)", list(rows.items()))
        pages = {
            "SELECT id, a FROM t ORDER BY id LIMIT 3 OFFSET ?": lambda: sorted(rows.items()),
            "SELECT id, a + 1 FROM t ORDER BY id DESC LIMIT 3 OFFSET ?": lambda: [
                (number, a + 1) for number, a in sorted(rows.items(), reverse=True)
            ],
            "SELECT id, a FROM t WHERE id > 1000 ORDER BY id LIMIT 3 OFFSET ?": lambda: [
                row for row in sorted(rows.items()) if row[0] > 1000
            ],
            "SELECT id, a FROM t ORDER BY a, id LIMIT 3 OFFSET ?": lambda: sorted(
                rows.items(), key=lambda row: (row[1], row[0])
            ),
        }
        for _ in range(150):
            kept = dict(rows)
            is_inside = draw.random() < 0.2
            if is_inside:
                sql.execute("BEGIN")
            for _ in range(draw.choice((0, 0, 0, 1, 2))):
                number = draw.randrange(10_000)
                if draw.random() < 0.5:
                    sql.execute("DELETE FROM t WHERE id = ?", (number,))
                    rows.pop(number, None)
                else:
                    sql.execute("INSERT INTO t VALUES (?, 5) ON CONFLICT (id) DO UPDATE SET a = 5", (number,))
                    rows[number] = 5
            if draw.random() < 0.1:
                db.flush()
                db.compact()
            for _ in range(3):
                text, expected = draw.choice(list(pages.items()))
                offset = draw.choice((draw.randrange(6000), 1024 * draw.randrange(6)))
                assert sql.execute(text, (offset,)).fetchall() == expected()[offset : offset + 3], (text, offset)
            if is_inside and draw.random() < 0.5:
                sql.execute("ROLLBACK")
                rows = kept
            elif is_inside:
                sql.execute("COMMIT")
        sql.session.close()


def test_an_insert_among_the_rows_that_offset_skipped_causes_a_conflict() -> None:
    with phantomdb.open("/db7", file_system=MemoryFileSystem(), durability="none") as db:
        first, second = (SqlSession(db.session()) for _ in range(2))
        first.execute("CREATE TABLE t (id integer PRIMARY KEY)")
        first.execute("INSERT INTO t SELECT 2 * i FROM generate_series(0, 5000) AS g(i)")
        page = "SELECT id FROM t ORDER BY id LIMIT 1 OFFSET ?"
        for number in range(3):
            first.execute("BEGIN")
            assert first.execute(page, (3000,)).scalar() == 6000 - 2 * number
            second.execute("INSERT INTO t VALUES (?)", (2 * number + 1,))  # before it
            first.execute("INSERT INTO t VALUES (?)", (20_000 + number,))
            with pytest.raises(RetryableConflict):
                first.execute("COMMIT")
        first.session.close()
        second.session.close()


def test_a_node_that_planning_has_dropped_lends_its_plan_to_no_other() -> None:
    """Joins ask for the plans of nodes that they make and drop, and Python gives the next node the same address."""
    with opened("/db") as sql:
        columns = [plan.Column(BOOL, number) for number in range(1, 30)]
        inputs = [plan.Values((column,), ((plan.TRUE,),)) for column in columns]
        query = plan.Query(inputs[0], ("a",), (columns[0],))
        preparer = executor._Preparer(sql.session.catalog, sql.session.engine, query, is_forced=True)
        for column, below in zip(columns, inputs, strict=True):
            assert preparer.under(plan.Filter(below, column), []).columns == (column,)


def test_a_join_does_not_begin_at_the_row_that_all_refer_to() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("""CREATE TABLE channel (id int PRIMARY KEY); INSERT INTO channel VALUES (1);
            CREATE TABLE product (id int PRIMARY KEY); INSERT INTO product SELECT generate_series(1, 9000);
            CREATE TABLE sold (product int, channel int, PRIMARY KEY (product, channel));
            CREATE INDEX ON sold (channel); INSERT INTO sold SELECT id, 1 FROM product""")
        query = """SELECT p.id FROM product p JOIN sold ON product = p.id JOIN channel c ON c.id = channel AND c.id = 1
            WHERE p.id IN (4, 5, 6) ORDER BY 1"""
        shown = str(db.sql(f"EXPLAIN ANALYZE {query}").fetchall())
        assert db.sql(query).fetchall() == [(4,), (5,), (6,)] and "Executor: rows" in shown and "rows=9000" not in shown


@pytest.mark.slow
@pytest.mark.parametrize("aggregate", ["sum", "avg"])
def test_a_total_of_numerics_does_not_keep_its_values(aggregate: str) -> None:
    with phantomdb.open(":memory:") as db, db.session() as session:
        session.sql("CREATE TABLE sale AS SELECT n::numeric AS amount FROM generate_series(1, 30000) n")
        session.sql("SET phantomdb.executor = row")
        text = f"SELECT {aggregate}(amount) FROM sale"
        session.sql(text)
        tracemalloc.start()
        try:
            session.sql(text)
            assert tracemalloc.get_traced_memory()[1] < 30000 * 50  # a Decimal takes about 100 bytes
        finally:
            tracemalloc.stop()


def test_the_same_moment_in_two_zones_is_one_group():
    noon = datetime(2026, 3, 1, 12, 0, 0, 5, UTC)
    moments = [noon, noon.astimezone(timezone(timedelta(hours=-13, seconds=7))), noon + timedelta(microseconds=1)]
    query = """SELECT count(*) FROM (VALUES (?::timestamptz), (?), (?), ('infinity'), ('infinity'), ('-infinity'),
        (NULL)) moments (at) GROUP BY at ORDER BY at"""
    with phantomdb.open(":memory:") as database:
        assert database.sql(query, moments).fetchall() == [(1,), (2,), (1,), (2,), (1,)]
