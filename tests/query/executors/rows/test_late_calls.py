"""The functions of a SELECT list are called only for the rows that a LIMIT takes."""

import pytest

import phantomdb

TABLES = """
CREATE EXTENSION vector;
CREATE TABLE item (id int PRIMARY KEY, rank int, kind int, weight float8, v vector(2));
INSERT INTO item SELECT n, n * 37 % 1000, n % 50, n * 37 % 1000, ARRAY[n, 0] FROM generate_series(1, 1000) n;
CREATE INDEX by_distance ON item USING hnsw (v vector_l2_ops);
CREATE FUNCTION in_plpgsql(n int) RETURNS int STABLE LANGUAGE plpgsql AS 'BEGIN RETURN in_python(n); END';
CREATE ROLE clerk; GRANT SELECT ON item TO clerk; GRANT EXECUTE ON FUNCTION in_plpgsql TO clerk;
ALTER TABLE item ENABLE ROW LEVEL SECURITY; CREATE POLICY even ON item USING (id % 2 = 0);
ANALYZE
"""
NEAREST = "ORDER BY v <-> '[500.2,0]' LIMIT 5"
PAGES = [  # each with the most calls that it may make
    ("SELECT f(id) FROM item ORDER BY rank LIMIT 5", 5),
    ("SELECT f(id), rank FROM item ORDER BY weight DESC, id LIMIT 5", 5),
    ("SELECT f(id) + 1, f(-id) FROM item ORDER BY -rank LIMIT 5", 10),
    ("SELECT f(id) FROM item ORDER BY rank LIMIT 5 OFFSET 10", 5),
    ("SELECT f(id) FROM item ORDER BY rank FETCH FIRST 5 ROWS WITH TIES", 5),
    ("SELECT f(id) FROM item ORDER BY rank LIMIT 5 FOR UPDATE", 5),
    ("SELECT f(id) FROM item ORDER BY rank LIMIT 5 FOR UPDATE SKIP LOCKED", 5),
    ("SELECT f(id) FROM item ORDER BY weight LIMIT 5 FOR UPDATE SKIP LOCKED", 5),
    ("SELECT DISTINCT ON (kind) f(id) FROM item ORDER BY kind, rank LIMIT 3", 41),
    ("SELECT f(id) FROM item ORDER BY 1 DESC LIMIT 5", 1000),
    ("SELECT f(id), f(-id) FROM item ORDER BY 2 LIMIT 5", 1005),
    ("SELECT f(a.id) FROM item a JOIN item b ON b.id = a.rank ORDER BY b.rank LIMIT 5", 5),
    ("SELECT f(min(id)) FROM item GROUP BY kind ORDER BY sum(id) LIMIT 5", 5),
    ("SELECT (SELECT f(i.id)) FROM item i ORDER BY rank LIMIT 5", 5),
    ("SELECT f(id), row_number() OVER (ORDER BY id) FROM item ORDER BY rank LIMIT 5", 5),
    ("SELECT * FROM (SELECT f(id) FROM item ORDER BY rank LIMIT 5) page ORDER BY 1", 5),
    ("SELECT (SELECT f(id) FROM item WHERE kind = n ORDER BY rank LIMIT 1) FROM generate_series(1, 3) n", 3),
    ("WITH sorted AS (SELECT f(id) FROM item ORDER BY rank) SELECT * FROM sorted LIMIT 5", 5),
    (f"SELECT f(id) FROM item {NEAREST}", 5),
    (f"SELECT f(id), v <-> '[500.2,0]' FROM item {NEAREST} OFFSET 2", 5),
    (f"SELECT f(id) FROM item {NEAREST} FOR UPDATE", 5),
    (f"SELECT f(id) FROM item {NEAREST} FOR UPDATE SKIP LOCKED", 5),
]
FUNCTIONS = pytest.mark.parametrize("function", ["in_python", "in_plpgsql"])


@pytest.fixture(scope="module")
def calls():
    return []


@pytest.fixture(scope="module")
def db(calls):
    def in_python(n: int) -> int:
        calls.append(n)
        return n

    with phantomdb.open(":memory:") as database:
        database.create_function("in_python", in_python, volatility="stable", roles=["clerk"])
        database.sql(TABLES)
        yield database


def check(session, calls, query, function, most):
    calls.clear()
    found = session.sql(query.replace("f(", f"{function}(")).fetchall()
    assert found == session.sql(query.replace("f(", "(")).fetchall() != []
    assert 0 < len(calls) <= most


@pytest.mark.slow
@FUNCTIONS
@pytest.mark.parametrize(("query", "most"), PAGES)
def test_a_function_is_called_for_the_rows_of_the_page_alone(db, calls, function, query, most):
    check(db, calls, query, function, most)
    steps = db.sql("EXPLAIN " + query.replace("f(", f"{function}(")).fetchall()
    assert ("by_distance" in str(steps)) is ("<->" in query)


@FUNCTIONS
@pytest.mark.parametrize("order", ["ORDER BY rank LIMIT 5", NEAREST])
def test_a_function_gets_no_row_that_a_policy_hides(db, calls, function, order):
    with db.session() as session:
        session.sql("SET ROLE clerk")
        check(session, calls, f"SELECT f(id) FROM item {order}", function, 5)
    assert all(number % 2 == 0 for number in calls)


@pytest.mark.parametrize("order", ["ORDER BY rank LIMIT 5", NEAREST])
def test_a_page_with_a_function_skips_the_rows_that_another_has_locked(db, order):
    query = f"SELECT in_plpgsql(id) FROM item {order} FOR UPDATE SKIP LOCKED"
    with db.session() as one, db.session() as other:
        one.sql("BEGIN")
        pages = one.sql(query).fetchall() + other.sql(query).fetchall()
        one.sql("ROLLBACK")
    assert pages == db.sql(f"SELECT id FROM item {order.replace('LIMIT 5', 'LIMIT 10')}").fetchall()
