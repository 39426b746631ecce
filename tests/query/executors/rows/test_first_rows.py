"""A page costs its own rows, whatever the size of its tables, and has the rows that reading everything gives."""

import random
import re
from unittest import mock

import pytest

import phantomdb
from phantomdb.query.executors.rows import scans

pytestmark = pytest.mark.variants("sharded")

TABLES = """
CREATE COLLATION caseless (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
CREATE TABLE author (id int PRIMARY KEY, name text, land int);
CREATE TABLE topic (id int PRIMARY KEY, name text);
CREATE TABLE post (id int PRIMARY KEY, author bigint, topic int, created int, day int, score float8, price numeric,
    tag text COLLATE caseless);
CREATE TABLE comment (id int PRIMARY KEY, post int);
INSERT INTO author SELECT n, 'a' || n * 37 % 1000, n % 500 FROM generate_series(1, 2000) n;
INSERT INTO topic SELECT n, 't' || n FROM generate_series(0, 9) n;
INSERT INTO post SELECT n, nullif(n * 7 % 2100, 0), n % 10, n * 7919 % 8000, nullif(n / 8, 3),
    CASE n / 8 WHEN 5 THEN 'NaN' WHEN 0 THEN CASE n % 2 WHEN 0 THEN '-0' ELSE '0' END::float8 ELSE n / 8 END,
    round(n / 8, n % 3), CASE n % 2 WHEN 0 THEN 'T' ELSE 't' END || n / 8 FROM generate_series(1, 8000) n;
INSERT INTO comment SELECT n, 1 + n / 3 * 11 % 8000 FROM generate_series(1, 16000) n;
CREATE INDEX ON author (land); CREATE INDEX ON comment (post); CREATE INDEX ON post (author);
CREATE INDEX ON post (created); CREATE INDEX ON post (day); CREATE INDEX ON post (score); CREATE INDEX ON post (price);
CREATE INDEX ON post (tag); ANALYZE
"""
WITH_AUTHOR = "SELECT p.id, a.name FROM post p JOIN author a ON a.id = p.author"
NEWEST = "ORDER BY p.created DESC LIMIT 20"
PAGES = [
    f"{WITH_AUTHOR} {NEWEST}",
    f"{WITH_AUTHOR} {NEWEST} OFFSET 40",
    f"{WITH_AUTHOR} WHERE a.land = 7 {NEWEST}",
    f"{WITH_AUTHOR} LEFT JOIN topic t ON t.id = p.topic {NEWEST}",
    f"SELECT p.id, t.name FROM topic t JOIN post p ON p.topic = t.id JOIN author a ON a.id = p.author {NEWEST}",
    *[
        f"{WITH_AUTHOR} ORDER BY p.{column} {direction}, a.name, p.id LIMIT 60"
        for column in ("day", "score", "price", "tag")
        for direction in ("ASC", "DESC")
    ],
    "SELECT id FROM post ORDER BY day NULLS FIRST, -id LIMIT 20",
    *[  # an index has the first key, and the tables before the last join have all keys
        f"SELECT p.id, x.id FROM post p {join} ORDER BY p.day DESC, {key} LIMIT 20"
        for join, key in (
            ("LEFT JOIN LATERAL (SELECT max(id) AS id FROM comment WHERE post = p.id) x ON true", "p.created"),
            (", LATERAL (SELECT max(id) AS id FROM comment WHERE post = p.id) x", "p.created DESC"),
            ("LEFT JOIN author x ON x.id = p.author", "p.created"),
            ("LEFT JOIN author x ON x.id = p.author WHERE p.topic < 8", "p.created"),
            ("JOIN author x ON x.id = p.author", "p.created"),
            ("JOIN author x ON x.id = p.author WHERE p.topic < 8", "p.created"),
            ("JOIN author a ON a.id = p.author LEFT JOIN topic x ON x.id = p.topic", "p.created"),
            ("LEFT JOIN author a ON a.id = p.author LEFT JOIN topic x ON x.id = p.topic", "a.name, p.id"),
        )
    ],
    *[
        f"SELECT count(*), min(id) FROM post GROUP BY {column} ORDER BY {column} {direction} LIMIT 10"
        for column in ("day", "score", "price", "tag")
        for direction in ("ASC", "DESC")
    ],
    "SELECT day, topic % 2, sum(id) FROM post GROUP BY 1, 2 HAVING sum(id) > 99 ORDER BY 1, 2 DESC LIMIT 20",
    f"SELECT p.id, count(c.id) FROM post p LEFT JOIN comment c ON c.post = p.id GROUP BY p.id {NEWEST}",
    f"SELECT DISTINCT p.id, p.created FROM post p JOIN comment c ON c.post = p.id {NEWEST}",
    "SELECT * FROM (SELECT id, sum(day) FROM post GROUP BY id ORDER BY id DESC) v ORDER BY id DESC LIMIT 20",
    "SELECT * FROM (SELECT day, created FROM post ORDER BY 1, 2) v ORDER BY 1, 2 LIMIT 20",
    "SELECT id, n FROM post LEFT JOIN (SELECT post, count(*) n FROM comment GROUP BY 1) c ON post = id WHERE id = 12",
    f"SELECT id, n FROM post p LEFT JOIN (SELECT post, count(*) n FROM comment GROUP BY 1) c ON post = id {NEWEST}",
    """SELECT id, n FROM author JOIN (SELECT author, sum(n) n FROM post
        JOIN (SELECT post, count(*) n FROM comment GROUP BY 1) c ON post = id GROUP BY 1) p ON author = id
        WHERE id = 7""",
    "SELECT post, count(*) FROM comment GROUP BY 1 HAVING post < 30 AND count(*) > 2 ORDER BY 1",
    "SELECT DISTINCT ON (day) day, id FROM post ORDER BY day, created LIMIT 5",
    f"SELECT id, (SELECT count(*) FROM comment WHERE post = p.id) FROM post p {NEWEST}",
    f"SELECT id FROM post p WHERE EXISTS (SELECT FROM comment WHERE post = p.id) {NEWEST}",
    f"SELECT id FROM post p WHERE NOT EXISTS (SELECT FROM comment WHERE post = p.id) {NEWEST}",
    f"SELECT id FROM post p WHERE author IN (SELECT id FROM author WHERE land > 9) {NEWEST}",
    f"SELECT id FROM post p WHERE author IN (SELECT id FROM author WHERE land = 7) {NEWEST}",
    f"SELECT id FROM post p WHERE EXISTS (SELECT FROM author WHERE id = p.author AND land = 7) {NEWEST}",
    f"SELECT id FROM comment WHERE post IN (SELECT id FROM post p {NEWEST}) ORDER BY id",
    # the subquery gives a value several times, and NULL
    "SELECT id FROM comment WHERE post IN (SELECT day FROM post WHERE id < 50) ORDER BY id",
    f"WITH all_posts AS ({WITH_AUTHOR} ORDER BY p.id) SELECT * FROM all_posts LIMIT 20",
    """SELECT a.id, p.posts FROM author a LEFT JOIN LATERAL (SELECT array_agg(id ORDER BY id) AS posts
        FROM (SELECT id FROM post WHERE author = a.id ORDER BY id LIMIT 3) three) p ON true ORDER BY a.id LIMIT 20""",
    *[
        f"SELECT id, {call} FROM post ORDER BY {order} LIMIT 20"
        for call, order in (
            ("row_number() OVER (ORDER BY id)", "id"),
            ("row_number() OVER (ORDER BY created DESC)", "2"),
            ("lead(day, 3) OVER (ORDER BY id), lag(day, -5) OVER (ORDER BY id)", "id"),
            ("sum(id) OVER (ORDER BY day), rank() OVER (ORDER BY day)", "day, id"),
            ("count(*) OVER (ORDER BY score DESC)", "score DESC, id"),
            ("count(*) OVER (PARTITION BY tag)", "tag, id"),
            ("last_value(created) OVER (ORDER BY id ROWS BETWEEN 2 PRECEDING AND 4 FOLLOWING)", "id"),
            ("ntile(3) OVER (PARTITION BY day ORDER BY created)", "day DESC, created"),
        )
    ],
    *[
        f"SELECT * FROM (SELECT id, {rank}() OVER (ORDER BY {key}) n FROM post) p WHERE {bound} ORDER BY id"
        for rank, key in (("row_number", "created"), ("rank", "day DESC"), ("dense_rank", "price"))
        for bound in ("n <= 20", "9 = n", "n BETWEEN 5 AND 12 AND id % 2 = 0")
    ],
    # the window reads on in the middle of an outer row's partners
    """SELECT * FROM (SELECT a.id, p.id, sum(p.id + a.id) OVER (ORDER BY a.id) n FROM author a
        JOIN post p ON p.author = a.id) w WHERE n % 5 = 0 ORDER BY 1, 2 LIMIT 9""",
    *[
        f"SELECT * FROM (SELECT id FROM post ORDER BY {key} FETCH FIRST 3 ROWS WITH TIES) p ORDER BY id"
        for key in ("day DESC", "score DESC", "price OFFSET 7", "tag", "day, topic % 2")
    ],
    """WITH w AS NOT MATERIALIZED (SELECT * FROM post), v AS NOT MATERIALIZED (SELECT id, day FROM w)
        SELECT b.id FROM v a JOIN v b ON b.day = a.id WHERE a.id = (SELECT day FROM w WHERE id = 99) ORDER BY 1""",
    # the sort starts again for each topic, in the middle of a group
    """SELECT t.id, p.id FROM topic t, LATERAL (SELECT id FROM post WHERE day > t.id ORDER BY day, created LIMIT 3) p
        WHERE t.id < 4 ORDER BY 1, 2""",
]


@pytest.fixture(scope="module")
def db():
    with phantomdb.open(":memory:") as database:
        database.sql(TABLES)
        yield database


def answer(db, query, executor):
    with db.session() as session:
        session.sql(f"SET phantomdb.executor = '{executor}'")
        return session.sql(query).fetchall()


def rows_scanned(db, query):
    lines = [line for (line,) in db.sql(f"EXPLAIN ANALYZE {query}")]
    assert "Executor: rows" in lines, lines
    counts = [int(found[1]) for line in lines if (found := re.search(r"Scan on .*actual.* rows=(\d+)", line))]
    assert counts, lines
    return sum(counts)


@pytest.mark.slow
@pytest.mark.parametrize("query", PAGES)
def test_a_page_reads_few_rows_and_gives_the_right_ones(db, query):
    assert db.sql(query).fetchall() == answer(db, query, "vector") != []
    assert rows_scanned(db, query) < 400


def test_subqueries_of_the_select_list_run_for_the_page_alone_without_an_index(db):
    query = "SELECT id, (SELECT count(*) FROM post WHERE author = a.id) FROM author a ORDER BY name, id LIMIT 5"
    assert db.sql(query).fetchall() == answer(db, query, "vector")
    assert rows_scanned(db, query) < 2100


def test_a_page_is_sorted_before_it_is_joined_without_an_index(db):
    query = "SELECT a.id, t.name FROM author a LEFT JOIN post t0 ON t0.id = a.id, topic t WHERE t.id = t0.topic"
    query += " ORDER BY a.name, a.id LIMIT 5"
    assert db.sql(query).fetchall() == answer(db, query, "vector")
    assert rows_scanned(db, query) < 2100


@pytest.mark.parametrize(
    ("grouping", "counts"),
    [
        ("HAVING false", []),
        ("GROUP BY ROLLUP (topic) HAVING topic IS NULL", [8000]),
        ("GROUP BY day HAVING day IS NULL", [8]),
        ("GROUP BY price HAVING price::text IN ('1.00', '1.0')", [8]),
        ("GROUP BY tag HAVING tag = 'T1' COLLATE \"C\"", [8]),
    ],
)
def test_a_condition_on_keys_leaves_groups_whole(db, grouping, counts):
    query = f"SELECT count(*) FROM (SELECT * FROM post ORDER BY id) p {grouping}"
    assert [count for (count,) in answer(db, query, "row")] == counts


def test_sorts_within_sorts_are_planned_in_few_ways(db):
    query = "SELECT id, day FROM post"
    for _ in range(24):
        query = f"SELECT p.id, p.day FROM post p JOIN ({query} ORDER BY 2, 1 LIMIT 3) q ON q.day <= p.day"
    assert answer(db, f"EXPLAIN {query}", "row")


@pytest.mark.slow
def test_both_executors_give_the_same_random_pages(db):
    chance = random.Random(36)
    joins = [
        "",
        "JOIN author a ON a.id = p.author",
        "LEFT JOIN author a ON a.id = p.author AND a.land < 100",
        "JOIN comment a ON a.post = p.id",
        "RIGHT JOIN author a ON a.id = p.author",
    ]
    conditions = [
        "true",
        "p.topic = 3",
        "p.day > 990",
        "p.author IN (SELECT id FROM author WHERE land < 3)",
        "p.author NOT IN (SELECT id FROM author WHERE land < 300)",
        "EXISTS (SELECT FROM comment WHERE post = p.id AND id < 90)",
        "p.id IN (SELECT post FROM comment WHERE id < 900) AND p.day IN (SELECT land FROM author WHERE id < 400)",
    ]
    for _ in range(60):
        join = chance.choice(joins)
        keys = chance.sample(["p.day", "p.created", "p.author", "p.topic", "p.id", *(["a.id"] if join else [])], 2)
        order = ", ".join(key + chance.choice(["", " DESC", " NULLS FIRST"]) for key in keys)
        distinct, more, group = chance.choice([("", "", ""), ("DISTINCT", "", ""), ("", ", count(*)", "GROUP BY 1, 2")])
        query = f"""SELECT {distinct} {", ".join(keys)}{more} FROM post p {join} WHERE {chance.choice(conditions)}
            {group} ORDER BY {order} LIMIT {chance.choice([1, 20, 70])} OFFSET {chance.choice([0, 0, 9])}"""
        assert answer(db, query, "row") == answer(db, query, "vector"), query


@pytest.mark.parametrize(
    "query",
    [
        "SELECT * FROM job WHERE state = ? ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED",
        "SELECT * FROM job WHERE state = ? AND note <> 'x' ORDER BY id LIMIT 1",
        "SELECT EXISTS (SELECT * FROM job WHERE state = ? AND note <> 'x')",
    ],
)
def test_a_rare_value_is_found_by_its_index_although_the_statistics_know_only_another(query):
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE job (id int PRIMARY KEY, state text, note text); CREATE INDEX ON job (state)")
        db.sql("INSERT INTO job SELECT n, 'done', '' FROM generate_series(1, 3000) n; ANALYZE")
        assert "job_state_idx" in "\n".join(line for (line,) in db.sql(f"EXPLAIN {query}", ["new"]))


@pytest.mark.slow
@pytest.mark.parametrize(
    "level",
    [
        "SELECT v.day, v.author FROM post p JOIN ({}) v ON v.day = p.day",
        "SELECT v.day, v.author FROM post p LEFT JOIN ({}) v ON v.day = p.day",
        "SELECT v.day, v.author FROM post p JOIN ({}) v ON v.day = p.day GROUP BY 1, 2",
    ],
)
def test_planning_does_not_double_with_each_level_of_joined_views(db, level):
    query = "SELECT day, author FROM post"
    for _ in range(14):
        query = level.format(query)
    with mock.patch.object(scans, "scan", wraps=scans.scan) as scan:
        answer(db, f"EXPLAIN {query}", "row")
    assert scan.call_count < 500


@pytest.mark.parametrize(
    "source", ["SELECT random() AS x FROM topic", "UPDATE topic SET name = name RETURNING id AS x"]
)
def test_a_query_with_effects_runs_once_although_it_is_not_materialized(db, source):
    query = f"WITH w AS NOT MATERIALIZED ({source}) SELECT count(*) FROM w a JOIN w b USING (x)"
    assert db.sql(query).fetchall() == [(10,)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bound", "count"), [("n > 7990", 10), ("7990 < n", 10), ("n <= 3 OR n = 99", 4), ("m = 1", 1001)]
)
def test_only_an_upper_bound_on_a_rank_without_partitions_ends_a_window(db, bound, count):
    ranks = "row_number() OVER (ORDER BY day) n, row_number() OVER (PARTITION BY day) m"
    assert answer(db, f"SELECT count(*) FROM (SELECT {ranks} FROM post) p WHERE {bound}", "row") == [(count,)]


@pytest.mark.parametrize("condition", ["a.id = 7", "a.id < 9", "a.id IN (3, 1999)"])
@pytest.mark.parametrize("kind", ["INNER", "LEFT"])
def test_a_comparison_of_a_join_key_also_narrows_a_side_without_an_index(db, kind, condition):
    db.sql(
        "CREATE TABLE IF NOT EXISTS vote AS SELECT n, nullif(n % 1500, 0) AS author FROM generate_series(1, 15000) n"
    )
    query = f"SELECT a.id, v.n FROM author a {kind} JOIN vote v ON v.author = a.id WHERE {condition} ORDER BY 1, 2"
    assert db.sql(query).fetchall() == answer(db, query, "vector")
    assert rows_scanned(db, query) < 100
