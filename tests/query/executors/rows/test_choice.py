"""Which executor gets a query, or a part of it, where the number of rows alone would choose badly."""

import re
import uuid

import pytest

import phantomdb
from phantomdb.query.errors import InvalidTextRepresentation
from phantomdb.query.executors.rows import joins

TABLES = """
CREATE TABLE job (id bigint PRIMARY KEY, parents bigint[], n int, kind varchar(20), day int);
INSERT INTO job SELECT n, CASE WHEN n % 500 = 0 THEN ARRAY[n - 1] ELSE '{}' END, n,
    CASE WHEN n < 200 THEN 'rare' ELSE 'usual' END, n FROM generate_series(1, 20000) n;
CREATE INDEX ON job USING gin (parents); CREATE INDEX ON job (kind); CREATE INDEX ON job (day); ANALYZE
"""
CHILDREN = "ARRAY(SELECT id FROM job WHERE parents @> ARRAY[j.id])"
PAGE = f"SELECT id, {CHILDREN}, count(*) OVER () FROM job j ORDER BY id DESC LIMIT 2"
RANKS = "SELECT id, (SELECT count(*) FROM job WHERE n < j.n) AS rank FROM job j ORDER BY -n LIMIT 3 OFFSET 1"

pytestmark = [
    pytest.mark.one_worker("looks at the plans of tables that are not sharded"),
    pytest.mark.variants("sharded"),
]


@pytest.fixture(scope="module")
def db():
    with phantomdb.open(":memory:") as database:
        database.sql(TABLES)
        yield database


def explained(db, query, *parameters):
    return "\n".join(line for (line,) in db.sql(f"EXPLAIN {query}", parameters))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("query", "rows"),
    [
        (PAGE, [(20000, [], 20000), (19999, [20000], 20000)]),
        (f"SELECT {CHILDREN} FROM job j WHERE n + 1 = 500", [([500],)]),
        (f"SELECT count(*) FROM job j WHERE id < 999 AND cardinality({CHILDREN}) > 0", [(1,)]),
        ("SELECT count(*) FROM job j JOIN job c ON c.parents @> ARRAY[j.id]", [(40,)]),
        ("SELECT count(*) FROM job j JOIN job c ON c.id = j.n OR c.day = j.n + 1", [(39999,)]),
        ("SELECT count((SELECT day FROM job WHERE day > j.n ORDER BY day LIMIT 1)) FROM job j", [(19999,)]),
    ],
)
def test_an_index_is_kept_where_duckdb_would_compare_all_pairs(db, query, rows):
    assert "Executor: rows" in explained(db, query)
    assert db.sql(query).fetchall() == rows


@pytest.mark.slow
def test_members_of_jsonb_keep_a_query_in_the_row_executor_for_more_rows():
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE event (id int PRIMARY KEY, tenant int, data jsonb, kind text)")
        db.sql("INSERT INTO event SELECT n, n % 10, jsonb_build_object('a', n), n FROM generate_series(1, 40000) n")
        db.sql("CREATE INDEX ON event (tenant); ANALYZE")
        assert "Executor: rows" in explained(db, "SELECT id FROM event WHERE tenant = 3 AND data ->> 'a' = '3'")
        assert "Executor: vector" in explained(db, "SELECT id FROM event WHERE tenant = 3 AND lower(kind) = '3'")
        assert "Executor: vector" in explained(db, "SELECT id FROM event WHERE data ->> 'a' = '3'")


@pytest.mark.parametrize(
    ("value", "executor"),
    [("sum(n + day)", "rows"), ("max(lower(kind))", "vector"), ("rank() OVER (ORDER BY n)", "vector")],
)
def test_a_plain_query_with_parameters_stays_in_the_row_executor_for_more_rows(db, value, executor):
    query = f"SELECT {value} FROM job WHERE id BETWEEN "
    assert "Executor: vector" in explained(db, query + "5 AND 8005")
    plan = explained(db, f"ANALYZE {query} $1 AND $1 + 8000", 5)
    assert f"Executor: {executor}" in plan
    assert "rows by the primary key" not in plan  # DuckDB would get so many too slowly that way


@pytest.mark.parametrize(
    ("type_", "value", "condition"),
    [
        ("bigint", "n", "x < 300"),
        ("bigint", "n", "x BETWEEN 101 AND 400"),
        ("bigint", "greatest(n, 300)", "x = 300"),
        ("numeric(8, 2)", "n", "x < 300"),
        ("float8", "n", "x > 2700.5"),
        ("timestamptz", "date '2020-01-01' + n", "x < date '2020-10-27'"),
    ],
)
def test_statistics_serve_a_literal_of_a_narrower_type(type_, value, condition):
    with phantomdb.open(":memory:") as db:
        db.sql(f"CREATE TABLE t AS SELECT ({value})::{type_} AS x FROM generate_series(1, 3000) n")
        db.sql("CREATE INDEX ON t (x); ANALYZE")
        estimate = re.findall(r"estimated rows=(\d+)", explained(db, f"SELECT x FROM t WHERE {condition}"))[-1]
        assert 250 < int(estimate) < 350


def test_a_join_with_an_equality_is_left_to_duckdb(db):
    query = "SELECT count(*) FROM job j JOIN job c ON c.parents @> ARRAY[j.id] AND c.n = j.n"
    assert "Executor: vector" in explained(db, query)


def wide_join(width, link):
    """Joins `job` to itself. In `link`, {0} is the number of a table and {1} that of the one before it."""
    return "job j0 " + " ".join(f"JOIN job j{n} ON {link.format(n, n - 1)}" for n in range(1, width))


def test_a_wide_join_goes_by_its_cost(db):
    query = f"SELECT j11.id FROM {wide_join(12, 'j{0}.id = j{1}.n + 1')}"
    assert "Executor: vector" in explained(db, query)
    assert "Executor: rows" in explained(db, f"{query} WHERE j0.id = 5")
    assert db.sql(f"{query} WHERE j0.id = 5").fetchall() == [(16,)]


@pytest.mark.slow
@pytest.mark.parametrize(("width", "link"), [(100, "j{0}.id = j{1}.n"), (50, "j{0}.id = j0.n"), (20, "j{0}.n = j0.n")])
def test_the_trial_joins_grow_at_most_with_the_square_of_the_width(db, width, link, monkeypatch):
    trials, joined = [], joins.joined
    monkeypatch.setattr(joins, "joined", lambda *arguments: trials.append(1) or joined(*arguments))
    assert db.sql(f"SELECT j{width - 1}.id FROM {wide_join(width, link)} WHERE j0.id = 5").fetchall() == [(5,)]
    assert width - 1 <= len(trials) <= 5 * width**2  # sharded tables are planned several times


@pytest.mark.slow
def test_the_estimate_of_a_wide_product_stays_finite(db):
    with db.session() as session:
        session.sql("SET phantomdb.executor = row")
        assert "Executor: rows" in explained(session, f"SELECT j0.id FROM {wide_join(80, 'true')}")


def test_a_separate_page_sees_its_transaction_and_its_policies(db):
    assert "Separate Query" in explained(db, PAGE)
    with db.session() as session:
        session.sql("BEGIN; DELETE FROM job WHERE id = 20000")
        for _ in range(3):
            assert session.sql(PAGE).fetchall() == [(19999, [], 19999), (19998, [], 19999)]
        session.sql("""CREATE ROLE clerk; GRANT SELECT ON job TO clerk; ALTER TABLE job ENABLE ROW LEVEL SECURITY;
            CREATE POLICY odd ON job USING (id % 2 = 1); SET ROLE clerk""")
        assert session.sql(PAGE).fetchall() == [(19999, [], 10000), (19997, [], 10000)]
        session.sql("ROLLBACK")


def test_duckdb_computes_a_subquery_for_the_page_alone(db):
    text = explained(db, f"ANALYZE {RANKS}")
    assert "Executor: vector" in text and max(map(int, re.findall(r"actual rows=(\d+)", text))) < 100_000
    assert db.sql(RANKS).fetchall() == [(19999, 19998), (19998, 19997), (19997, 19996)]
    for query in (f"SELECT array_agg(rank) FROM ({RANKS}) r", f"SELECT ARRAY(SELECT rank FROM ({RANKS}) r)"):
        assert db.sql(query).fetchall() == [([19998, 19997, 19996],)]


def test_a_pattern_for_a_column_with_uneven_values_gets_its_own_plan(db):
    query = "SELECT sum(n) FROM job WHERE kind LIKE $1"
    assert "Executor: vector" in explained(db, query, "us%")
    assert "Executor: rows" in explained(db, query, "ra%")


def test_a_plan_that_has_given_up_does_so_sooner(db):
    def gives_up(last):
        before = db.stats()["slow_paths"].get("row_executor_gave_up", 0)
        for _ in range(3):
            assert db.sql("SELECT max(n) FROM job WHERE id BETWEEN ? AND ?", [0, last]).fetchall() == [(last,)]
        return db.stats()["slow_paths"].get("row_executor_gave_up", 0) > before

    assert [gives_up(last) for last in (9000, 20000, 10, 10, 10, 9000)] == [False, True, False, False, False, True]


def test_many_small_tables_do_not_turn_a_lookup_into_a_scan(db):
    for number in range(8):
        db.sql(f"CREATE TABLE s{number} AS SELECT 1 AS id")
    joins = " ".join(f"LEFT JOIN s{number} ON s{number}.id = job.id" for number in range(8))
    assert "rows by the values of n" in explained(db, f"SELECT * FROM job {joins} WHERE n = 7")


def test_an_or_between_values_of_a_varchar_is_a_list(db):
    query = f"SELECT count(*) FROM job WHERE kind = 'rare' OR kind = 'usual{' ' * 20}'"
    assert "any of 2" in explained(db, query) and db.sql(query).fetchall() == [(199,)]


def test_a_sort_compares_uuids_by_their_numbers(db, monkeypatch):
    query = "SELECT md5(nullif(id, 9)::text)::uuid FROM job WHERE id < 50"
    expected = sorted(row for row in db.sql(query).fetchall() if row != (None,))
    monkeypatch.setattr(uuid.UUID, "__lt__", None)
    assert db.sql(f"{query} ORDER BY 1").fetchall() == [*expected, (None,)]


@pytest.mark.slow
def test_a_large_join_does_not_fail_for_rows_that_have_no_partner(opened):
    db = opened()
    db.sql("""CREATE TABLE a AS SELECT id, CASE id % 2 WHEN 0 THEN '1' ELSE 'x' END AS v
            FROM generate_series(1, 20000) id;
        CREATE TABLE b AS SELECT id * 2 AS id FROM generate_series(1, 10000) id""")
    query = "SELECT count(*) FROM a JOIN b ON a.id = b.id AND v::int <= b.id"
    assert "Executor: vector" in explained(db, query)
    assert db.sql(query).scalar() == 10000
    with pytest.raises(InvalidTextRepresentation):
        db.sql(query.replace("a.id = b.id", "a.id = b.id + 1"))


@pytest.mark.parametrize(
    ("aggregate", "value"),
    [
        ("count(*) FILTER (WHERE n % 5 <> 0 AND 100 / (n % 5) > 30)", 12000),
        ("bool_and(n % 5 = 0 OR 100 / (n % 5) > 0)", True),
    ],
)
@pytest.mark.parametrize("form", ["{}", "BEGIN; DECLARE c CURSOR FOR {}; FETCH c"])
def test_a_condition_guards_the_next_one_in_a_large_table_too(db, aggregate, value, form):
    query = f"SELECT {aggregate} FROM job"
    assert "Executor: vector" in explained(db, query)
    with db.session() as session:
        assert session.sql(form.format(query)).scalar() == value


@pytest.mark.slow
def test_a_stream_does_not_fail_late_for_a_guarded_condition(db):
    query = "SELECT n + m = 20020 OR 1 / (20020 - n - m) < 9 FROM job, generate_series(1, 20) m"
    with db.session() as session:
        assert session.sql(f"BEGIN; DECLARE c CURSOR FOR {query}; MOVE ALL c").row_count == 400_000


SORTED = "(SELECT id FROM job ORDER BY n % 5, id DESC LIMIT 40)"
BELOW = "(SELECT max(n) FROM job WHERE n < x.id - 19900)"


@pytest.mark.parametrize(
    "query",
    [
        f"WITH x AS {SORTED} SELECT id, {BELOW} FROM x",
        f"SELECT * FROM {SORTED} x LEFT JOIN LATERAL {BELOW} y ON true",
        f"SELECT * FROM {SORTED} x, LATERAL (SELECT {BELOW}) y",
        f"SELECT id, row_number() OVER (), {BELOW} FROM {SORTED} x",
        f"SELECT id FROM {SORTED} x WHERE coalesce({BELOW}, 0) <= id",
        f"SELECT unnest(array_agg(greatest(id, {BELOW}))) FROM {SORTED} x",
    ],
)
def test_subqueries_leave_a_page_in_its_order(db, query):
    assert "Executor: vector" in explained(db, query)
    assert [row[0] for row in db.sql(query)] == list(range(20000, 19800, -5))


@pytest.mark.slow
def test_a_nested_page_keeps_its_order_too(db):
    page = "(SELECT id FROM job WHERE n % 5 = part AND n > 19900 ORDER BY -n)"
    query = f"SELECT (SELECT array_agg(greatest(id, {BELOW})) FROM {page} x) FROM generate_series(0, 1) part"
    assert sorted(ids for (ids,) in db.sql(query)) == [list(range(top, 19900, -5)) for top in (19996, 20000)]


@pytest.mark.parametrize("executor", ["row", "vector"])
@pytest.mark.parametrize(
    "pairs", ["a, generate_series(1, 100) WHERE", "a JOIN b ON a.id = b.id AND", "b LEFT JOIN a ON a.id = b.id AND"]
)
def test_a_random_condition_of_a_join_is_drawn_for_each_pair(db, executor, pairs):
    """Each row of `a` has a hundred pairs, so the chance that it loses all of them is 2 ** -100."""
    tables = "a AS (SELECT id FROM job WHERE id <= 50), b AS (SELECT id % 50 + 1 AS id FROM job WHERE id <= 5000)"
    with db.session() as session:
        session.sql(f"SET phantomdb.executor = {executor}")
        assert session.sql(f"WITH {tables} SELECT count(DISTINCT a.id) FROM {pairs} random() < 0.5").scalar() == 50


@pytest.mark.slow
def test_a_result_that_duckdb_would_ask_us_to_compute_stays_with_the_rows(db):
    assert "Executor: rows" in explained(db, "SELECT jsonb_build_object('id', id, 'n', n) FROM job")
    assert "Executor: vector" in explained(db, "SELECT n + 1 FROM job")
    assert "Executor: vector" in explained(db, "SELECT jsonb_build_object('sum', sum(n)) FROM job")
