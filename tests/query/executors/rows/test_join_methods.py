"""A way to join is left unplanned only where another would have won."""

import pytest

import phantomdb
from phantomdb.query.executors.rows import joins, scans
from tests.support.spies import calls_of

TABLES = """
CREATE TABLE customer (id int PRIMARY KEY);
CREATE TABLE sale (id int PRIMARY KEY, plain int, indexed int, partly int, kind int);
CREATE TABLE refund (id int PRIMARY KEY, customer int, kind int);
CREATE INDEX ON sale (indexed); CREATE INDEX ON refund (kind) WHERE customer IS NOT NULL;
INSERT INTO customer SELECT generate_series(1, 300);
INSERT INTO sale SELECT n, n % 300, n % 300, CASE WHEN n % 9 = 0 THEN n END, n % 7 FROM generate_series(1, 900) n;
INSERT INTO refund SELECT n, n % 300, n % 7 FROM generate_series(1, 900) n; ANALYZE
"""

pytestmark = pytest.mark.one_worker("looks at the plans of one process")


@pytest.fixture(scope="module")
def db():
    with phantomdb.open(":memory:") as database:
        database.sql(TABLES)
        yield database


@pytest.mark.parametrize(
    ("rest", "plans_loop"),
    [
        ("JOIN sale s ON s.plain = c.id WHERE c.id < 20 AND s.kind < 5", False),
        ("LEFT JOIN sale s ON s.plain = c.id WHERE c.id < 20", False),
        ("LEFT JOIN sale s ON s.plain = c.id WHERE c.id = 20", True),
        ("LEFT JOIN sale s ON s.plain = c.id WHERE c.id < 20 LIMIT 1", True),
        ("LEFT JOIN sale s ON s.plain = c.id AND s.kind < c.id WHERE c.id < 20", True),
        ("LEFT JOIN sale s ON s.indexed = c.id WHERE c.id < 20", True),
        ("LEFT JOIN sale s ON s.partly = c.id WHERE c.id < 20", True),
        ("LEFT JOIN refund s ON s.customer = c.id AND s.kind = 1 WHERE c.id < 20", True),
    ],
)
def test_the_plan_is_the_same_as_if_both_ways_were_compared(db, monkeypatch, rest, plans_loop):
    text, loops, nested = f"EXPLAIN SELECT c.id, s.id FROM customer c {rest}", [], joins._nested
    monkeypatch.setattr(joins, "_nested", lambda *given: loops.append(given) or nested(*given))
    shown = db.sql(text).fetchall()
    assert bool(loops) == plans_loop
    monkeypatch.setattr(joins, "_is_loop_hopeless", lambda *_: False)
    assert db.sql(text.replace("SELECT", "SELECT ALL")).fetchall() == shown
    assert loops


@pytest.mark.parametrize(
    ("rest", "whole_tables"),
    [
        ("JOIN sale s ON s.indexed = c.id JOIN refund r ON r.id = s.id WHERE c.id = 7", []),
        ("LEFT JOIN sale s ON s.indexed = c.id WHERE c.id < 5", []),
        ("JOIN sale s ON s.plain = c.id WHERE c.id = 7", ["sale"]),
        ("JOIN sale s ON s.indexed = c.id", ["customer", "sale"]),
    ],
)
def test_a_whole_table_is_planned_only_if_it_may_be_read(db, monkeypatch, rest, whole_tables):
    text, planned = f"EXPLAIN SELECT c.id, s.kind FROM customer c {rest}", calls_of(monkeypatch, scans, "_cheapest")
    shown = db.sql(text).fetchall()
    assert sorted({scan.table.name for scan, _ in planned if not scan.conditions}) == whole_tables
    monkeypatch.setattr(joins, "_least_rows", lambda *_: 0.0)
    assert db.sql(text.replace("SELECT", "SELECT ALL")).fetchall() == shown
