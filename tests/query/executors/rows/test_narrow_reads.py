"""Queries that name few rows in a roundabout way read few, and answer as they do when nothing narrows them."""

import random
import re
from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.query.planning import optimizer

TABLES = """
CREATE TYPE size AS ENUM ('small', 'medium', 'large');
CREATE TABLE shop (id int PRIMARY KEY, mail text UNIQUE, parent int);
CREATE TABLE sale (id int PRIMARY KEY, shop int, n int, at timestamptz, size size, price numeric, weight float8);
INSERT INTO shop SELECT n, n || '@x', n / 2 FROM generate_series(1, 1000) n;
INSERT INTO sale SELECT n, nullif(n % 1000, 3), n % 5, to_timestamp(n / 3), (enum_range(NULL::size))[n % 4],
    round(n % 700, n % 3), CASE n % 900 WHEN 1 THEN 'NaN' ELSE (n % 900)::float8 END FROM generate_series(1, 6000) n;
CREATE INDEX ON sale (shop, n, id); CREATE INDEX ON sale (at); CREATE INDEX ON sale (size, id);
CREATE INDEX ON sale ((shop * 7 % 999) DESC); CREATE INDEX ON sale (n, (-weight));
CREATE INDEX ON shop (upper(mail)); CREATE INDEX ON shop (mail COLLATE "de-x-icu");
CREATE INDEX ON sale (price); CREATE INDEX ON sale (weight); CREATE INDEX ON shop (parent); ANALYZE
"""
BOTH = "(SELECT id, shop, 'sale' AS kind FROM sale UNION ALL SELECT id, parent, 'shop' FROM shop) x"
NARROW = [
    "SELECT id FROM sale WHERE (shop, n, id) > (900, 0, 2900) ORDER BY shop, n, id LIMIT 9",
    "SELECT id FROM sale WHERE (size, id) >= ('medium', 5990) ORDER BY size, id LIMIT 9",
    "SELECT id FROM sale WHERE (weight, id) > (899, 3000) ORDER BY weight, id LIMIT 9",
    "SELECT id FROM sale WHERE (at, id) < (to_timestamp(99), 298) ORDER BY at DESC, id DESC LIMIT 9",
    "SELECT id FROM sale WHERE at > 'epoch' AND (at, id) > (to_timestamp(1900), 0) ORDER BY at, id LIMIT 9",
    "SELECT id FROM sale WHERE price > 600 OR price = 600 AND id > 3000 ORDER BY price, id LIMIT 9 OFFSET 2",
    "SELECT id FROM sale WHERE id > 5000 OR id > 5003 OR shop = 4 ORDER BY id LIMIT 20",  # the branches overlap
    """SELECT s.id, mail FROM sale s JOIN shop p ON p.id = shop WHERE (size, s.id) > ('large', 3000)
        ORDER BY size, s.id LIMIT 9""",
    "SELECT id FROM sale WHERE n = 3 ORDER BY n, id LIMIT 5",
    f"SELECT id FROM {BOTH} ORDER BY id LIMIT 9",
    f"SELECT shop FROM {BOTH} ORDER BY shop DESC LIMIT 20",
    f"SELECT max(id) FROM {BOTH}",
    *[f"SELECT id FROM sale ORDER BY shop * 7 % 999 {way}, id LIMIT 9" for way in ("", "DESC", "DESC NULLS LAST")],
    "SELECT id FROM sale WHERE n = 1 ORDER BY -weight DESC, id DESC LIMIT 9",
    "SELECT p.id FROM shop p JOIN sale s ON s.id = p.id ORDER BY upper(mail) LIMIT 9",
    'SELECT id FROM shop ORDER BY mail COLLATE "de-x-icu" LIMIT 9',
    f"SELECT * FROM {BOTH} WHERE id = 77 ORDER BY kind",
    f"SELECT * FROM {BOTH} WHERE kind = 'shop' AND id > 995 ORDER BY id",
    f"SELECT x.* FROM shop p JOIN {BOTH} ON shop = p.id WHERE mail = '7@x' ORDER BY 1, 3",
    f"""SELECT p.id, y.id FROM shop p, LATERAL (SELECT id FROM {BOTH} WHERE id > p.id ORDER BY id LIMIT 3) y
        WHERE p.id < 4 ORDER BY 1, 2""",
    "SELECT id FROM sale UNION SELECT id FROM shop UNION VALUES (3), (-1) ORDER BY 1 LIMIT 9",
    "SELECT * FROM (SELECT id FROM sale INTERSECT SELECT id FROM shop) x WHERE id = 77",
    """SELECT * FROM (SELECT shop, id, rank() OVER (PARTITION BY shop ORDER BY id) r FROM sale) x
        WHERE shop = 7 AND id > 2000 ORDER BY id""",
    "SELECT * FROM (SELECT DISTINCT ON (shop) shop, id FROM sale ORDER BY shop, id) x WHERE shop IN (7, 8) AND id > 7",
    "SELECT * FROM (SELECT DISTINCT shop, n FROM sale) x WHERE shop = 7",
    "SELECT p.id, s.id FROM shop p FULL JOIN sale s ON shop = p.id WHERE p.id = 3",
    "SELECT p.id, s.id FROM shop p FULL JOIN sale s ON shop = p.id WHERE s.id = 3",
    "SELECT id FROM sale WHERE (5 IS NULL OR id = 5) AND (NULL IS NULL OR n = NULL)",
    "SELECT id FROM sale WHERE 1 = 0 OR id = NULL OR id = 5",
    "SELECT id FROM sale WHERE NOT (id > 3) ORDER BY id",
    "SELECT id FROM sale WHERE NOT (weight <= 899) ORDER BY id",
    "SELECT id FROM sale WHERE NOT (shop IS NOT NULL) ORDER BY id",
    "SELECT * FROM (SELECT id, n FROM sale) x WHERE id = (SELECT id FROM shop WHERE mail = '7@x')",
    "SELECT mail FROM sale s LEFT JOIN shop p ON p.id = shop WHERE s.id = ANY (ARRAY(SELECT max(id) FROM shop))",
    "SELECT count(*) FROM sale WHERE 1 = 0",
    "SELECT count(*) FROM (SELECT * FROM sale ORDER BY n LIMIT 0) x",
    "SELECT id FROM sale WHERE (shop, id) IN (VALUES (5, 5), (5, 5), (6, 7), (NULL, 3))",
    "SELECT id FROM sale WHERE (shop, at) IN (SELECT shop, max(at) FROM sale WHERE shop < 3 GROUP BY 1) ORDER BY id",
    "SELECT id FROM sale WHERE EXISTS (SELECT 1 FROM shop WHERE id = shop AND mail = '7@x' LIMIT 1) ORDER BY id",
    "SELECT id FROM sale WHERE EXISTS (SELECT FROM shop WHERE id = shop AND parent = n AND mail = '9@x') ORDER BY id",
    """SELECT id FROM sale WHERE EXISTS (SELECT FROM shop a JOIN shop b ON b.id = a.parent
        WHERE a.id = shop AND b.mail = '7@x') ORDER BY id""",
    "SELECT id FROM sale WHERE ctid IN (SELECT ctid FROM sale WHERE shop = 7) AND id > 7 ORDER BY id",
    r"""SELECT id FROM sale WHERE ctid = ANY ((SELECT ARRAY[ctid, ctid, NULL, '', ctid || '\x00',
        repeat('x', 99999)::bytea] FROM sale WHERE id = 7)::bytea[])""",
    "SELECT id FROM sale WHERE 7 IN (id, shop) ORDER BY id",
    "SELECT id FROM sale WHERE (shop = 7) = true ORDER BY id",
    "SELECT id FROM sale WHERE size IN ('small', 'large', 'small', NULL) ORDER BY id DESC LIMIT 9",
    "SELECT id FROM sale WHERE price > ANY ('{698,700}') ORDER BY id",
    "SELECT id FROM sale WHERE id = (SELECT 7 + floor(random())::int)",
    "SELECT id FROM sale ORDER BY CASE WHEN 1 = 2 THEN n END, CASE WHEN 1 = 1 THEN at END DESC, id DESC LIMIT 9",
    "SELECT coalesce((SELECT n FROM sale WHERE id = 7), (SELECT sum(n) FROM sale))",
    "SELECT sum(n) FROM sale WHERE (SELECT parent = 0 FROM shop WHERE id = 7)",
]
# Narrowing these in the same ways would change the answer, or raise an error.
WIDE = {
    "SELECT count(*) FROM sale WHERE (shop = 7) = false": 5988,
    "SELECT count(*) FROM sale WHERE (shop = 7) IS NOT TRUE": 5994,
    "SELECT count(*) FROM sale WHERE NOT (id > 9 OR shop < 3)": 6,
    "SELECT count(*) FROM sale WHERE (shop, n) BETWEEN (7, 2) AND (9, 4)": 18,
    "SELECT count(*) FROM sale WHERE (SELECT parent = 3 FROM shop WHERE id = 7)": 6000,
    "SELECT count(*) FROM sale WHERE (id = (SELECT ceil(random() * 5000)::int)) = true": 1,
    "SELECT coalesce((SELECT n FROM sale WHERE id = 0), (SELECT sum(n) FROM sale))": 12000,
    'SELECT id FROM shop ORDER BY upper(mail) COLLATE "de-x-icu" LIMIT 1': 1,
    "SELECT s.id FROM sale s LEFT JOIN shop p ON p.id = s.id ORDER BY upper(mail) DESC, s.id LIMIT 1": 1001,
    "SELECT count(*) FROM (SELECT n FROM sale EXCEPT SELECT 0) x WHERE 8 / n > 2": 2,
    "SELECT max(b) FROM (SELECT n, count(*) OVER (PARTITION BY n) a, count(*) OVER () b FROM sale) x WHERE n = 1": 6000,
    "SELECT max(a) FROM (SELECT price, count(*) OVER (PARTITION BY price) a FROM sale) x WHERE price::text = '1.0'": 9,
    "SELECT count(*) FROM sale WHERE EXISTS (SELECT FROM shop WHERE id = shop LIMIT 0)": 0,
    "SELECT count(*) FROM sale WHERE EXISTS (SELECT FROM shop WHERE id = shop LIMIT 1 OFFSET 1)": 0,
    "SELECT count(*) FROM sale WHERE NOT (id = NULL OR id = 5)": 0,
    "SELECT count(*) FROM shop a WHERE EXISTS (SELECT FROM shop b LEFT JOIN sale s ON n = a.id WHERE b.id = 1)": 1000,
}


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(TABLES)
        yield database


def answer(db: phantomdb.Database, query: str, executor: str) -> list[tuple[object, ...]]:
    with db.session() as session:
        session.sql(f"SET phantomdb.executor = '{executor}'")
        return session.sql(f"{query} -- {executor}").fetchall()


@pytest.mark.slow
@pytest.mark.parametrize("query", NARROW)
def test_few_rows_are_read(db: phantomdb.Database, query: str, monkeypatch: pytest.MonkeyPatch) -> None:
    plan = "\n".join(line for (line,) in db.sql(f"EXPLAIN ANALYZE {query}"))
    assert "Executor: rows" in plan, plan
    assert sum(map(int, re.findall(r"Scan on .*actual rows=(\d+)", plan))) < 70, plan
    assert not re.search(r"Filter: .*( OR |NOT|ctid|1 = 0|'sale')", plan), (
        plan
    )  # the rows that it drops are not counted
    narrowed = db.sql(query).fetchall()
    monkeypatch.setattr(optimizer, "RULES", ())
    assert narrowed == answer(db, query, "vector") != []


@pytest.mark.slow
@pytest.mark.parametrize("query", WIDE)
def test_all_rows_that_decide_the_answer_are_read(db: phantomdb.Database, query: str) -> None:
    assert answer(db, query, "row") == [(WIDE[query],)]


@pytest.mark.slow
@pytest.mark.parametrize("isolation", ["serializable", "snapshot", "read committed"])
@pytest.mark.parametrize(("direction", "beyond"), [("ASC", ">"), ("DESC", "<")])
def test_pages_by_keys_give_each_row_once(db: phantomdb.Database, isolation: str, direction: str, beyond: str) -> None:
    order, chance = f"ORDER BY shop {direction}, n {direction}, id {direction}", random.Random(1)
    with db.transaction(isolation=isolation) as txn:
        txn.sql("DELETE FROM sale WHERE ctid IN (SELECT ctid FROM sale WHERE shop = 9 LIMIT 4)")
        txn.sql("UPDATE sale SET shop = 500 WHERE id < 300 AND shop <> 9")
        rows = txn.sql(f"SELECT shop, n, id FROM sale WHERE shop IS NOT NULL {order}").fetchall()
        query, seen = f"SELECT shop, n, id FROM sale WHERE (shop, n, id) {beyond} (?, ?, ?) {order} LIMIT ?", rows[:1]
        assert "Merge Union" in str(txn.sql(f"EXPLAIN {query}", [*seen[0], 1]).fetchall())
        while page := txn.sql(
            query + chance.choice(["", " FOR UPDATE"]), [*seen[-1], chance.randint(1, 99)]
        ).fetchall():
            seen += page
        assert seen == rows and len(rows) == 5990
        txn.rollback()


@pytest.mark.parametrize("end", ["", "LIMIT 3"])
def test_a_join_is_sorted_although_one_outer_row_was_expected(db: phantomdb.Database, end: str) -> None:
    query = "SELECT s.id FROM shop p JOIN sale s ON s.id = 9 - p.id WHERE p.id IN (1, 2, 3) AND p.id + 0 > 0"
    assert answer(db, f"{query} ORDER BY 1 {end}", "row") == [(6,), (7,), (8,)]


@pytest.mark.parametrize(
    ("condition", "counts"),
    [
        ("$1::int = 0 OR shop = $1", {7: 6, 0: 6000, None: 0, 3: 0}),
        ("shop = coalesce($1::int, shop)", {7: 6, None: 5994, 3: 0}),
        ("CASE WHEN $1::int > 0 THEN shop = $1 WHEN $1 < 0 THEN id = 9 ELSE true END", {7: 6, -7: 1, None: 6000}),
        ("NOT $1::bool OR id = 7", {True: 1, False: 6000, None: 1}),
        ("$1::bool AND id = 7 OR NOT $1 AND shop = 7", {True: 1, False: 6, None: 0}),
        ("$1::text = 'all' OR $1::text::int = 0 OR id = 7", {"1": 1, "all": 6000, "0": 6000}),
    ],
)
def test_an_optional_filter_uses_its_index(db: phantomdb.Database, condition: str, counts: dict[object, int]) -> None:
    query = f"SELECT count(price) FROM sale WHERE {condition}"
    assert "1 equal" in str(db.sql(f"EXPLAIN {query}", [next(iter(counts))]).fetchall())
    for _ in range(3):
        assert {value: db.sql(query, [value]).fetchall()[0][0] for value in counts} == counts


@pytest.mark.parametrize(
    "taking",
    [
        "UPDATE sale SET n = n WHERE (shop, id) IN (SELECT shop, id {}) RETURNING id",
        "UPDATE sale SET n = n WHERE ctid IN (SELECT ctid {}) RETURNING id",
        "WITH x AS (SELECT id {}) UPDATE sale s SET n = n WHERE EXISTS (SELECT FROM x WHERE x.id = s.id) RETURNING id",
    ],
)
def test_a_queue_finds_the_jobs_that_it_has_locked_by_their_keys(db: phantomdb.Database, taking: str) -> None:
    query = taking.format("FROM sale WHERE id > 3 ORDER BY id LIMIT 2 FOR UPDATE SKIP LOCKED")
    assert re.search("equal|by row keys", str(db.sql(f"EXPLAIN {query}").fetchall()))
    with db.session() as one, db.session() as other:
        for session, jobs in ((one, [(4,), (5,)]), (other, [(6,), (7,)])):
            session.sql("BEGIN ISOLATION LEVEL READ COMMITTED")
            assert sorted(session.sql(query).fetchall()) == jobs


def test_merged_branches_are_tested_after_the_other_conditions(db: phantomdb.Database) -> None:
    query = "SELECT id FROM sale WHERE n + 0 > 0 AND (id > 4999 AND 4 / n > 0 OR id < 2) ORDER BY id LIMIT 2"
    assert "Merge Union" in str(db.sql(f"EXPLAIN {query}").fetchall())
    assert db.sql(query).fetchall() == [(1,), (5001,)]


@pytest.mark.parametrize(
    "condition",
    [
        "7 IN (id, shop)",
        "(shop = 7) = true",
        "(shop > 1) = false",
        "NOT (shop > 1 OR n = 9)",
        "price > ANY ('{698,700}')",
        "(shop, n) BETWEEN (7, 2) AND (9, 4)",
        "id IN (SELECT ceil(random() * 5000)::int FROM generate_series(1, 3))",
    ],
)
def test_a_roundabout_condition_reads_by_keys(db: phantomdb.Database, condition: str) -> None:
    plan = str(db.sql(f"EXPLAIN SELECT weight FROM sale WHERE {condition}").fetchall())
    assert "Executor: rows" in plan and re.search("equal|bound", plan), plan


def test_a_parameter_chooses_the_index_that_has_the_order(db: phantomdb.Database) -> None:
    query = (
        "SELECT id FROM sale ORDER BY CASE WHEN $1 = 1 THEN at END DESC, CASE WHEN $1 = 2 THEN price END, id LIMIT 1"
    )
    assert "sale_price_idx" in str(db.sql(f"EXPLAIN {query}", [2]).fetchall())
    assert [db.sql(query, [way]).scalar() for way in (1, 2, 3) * 3] == [6000, 700, 1] * 3


@pytest.mark.parametrize(
    ("condition", "count"),
    [
        ("starts_with(mail, '77')", 11),
        ("mail ^@ (SELECT '77@')", 1),
        ("mail ^@ '7_'", 0),
        ("mail ~ '^77.@'", 10),
        ("mail ~ '^777?@'", 2),
        ("mail ~ '^778{0}@'", 1),
        ("mail ~ '^77@|888'", 2),
    ],
)
def test_the_start_of_a_text_bounds_its_index(db: phantomdb.Database, condition: str, count: int) -> None:
    query = f"SELECT count(*) FROM shop WHERE {condition}"
    assert db.sql(query).scalar() == count
    assert ("bound" in str(db.sql(f"EXPLAIN {query}").fetchall())) == ("|" not in condition)


@pytest.mark.parametrize("step", ["min(shop) FROM sale WHERE shop > x", "shop FROM sale WHERE id = x + 1"])
def test_a_recursion_that_steps_through_an_index_keeps_to_it(db: phantomdb.Database, step: str) -> None:
    query = f"""WITH RECURSIVE t (x) AS (SELECT 990 UNION ALL SELECT (SELECT {step}) FROM t WHERE x < 999)
        SELECT count(x), (SELECT sum(n) FROM sale) FROM t"""
    assert "Executor: rows" in str(db.sql(f"EXPLAIN {query}").fetchall())
    assert db.sql(query).fetchall() == [(10, 12000)]


@pytest.mark.parametrize(("column", "executor"), [("size", "rows"), ("shop", "vector")])
def test_the_row_before_is_found_by_index_in_large_groups(db: phantomdb.Database, column: str, executor: str) -> None:
    before = f"SELECT weight FROM sale b WHERE b.{column} = a.{column} AND b.id < a.id ORDER BY id DESC LIMIT 1"
    assert f"Executor: {executor}" in str(db.sql(f"EXPLAIN SELECT count(({before})) FROM sale a").fetchall())
