"""Answers that PostgreSQL 15 gave, one of each kind that was once another here; tests/postgresql asks at random."""

from __future__ import annotations

import datetime
import math
from collections.abc import Iterator
from decimal import Decimal
from typing import Any

import pytest

import phantomdb
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.errors import NumericValueOutOfRange, SyntaxFailure
from tests.support.sql.database import sql_database


@pytest.fixture(scope="module")
def sql() -> Iterator[SqlSession]:
    with sql_database("") as session:
        yield session


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        # DISTINCT inside an aggregate sorts its values
        (
            (
                "SELECT array_agg(DISTINCT x), string_agg(DISTINCT x, ',') "
                "FROM (VALUES ('b'), ('a'), (NULL), ('c'), ('a')) v(x)"
            ),
            [(["a", "b", "c", None], "a,b,c")],
        ),
        (
            "SELECT jsonb_agg(DISTINCT x), jsonb_agg(DISTINCT x ORDER BY x DESC) FROM (VALUES (2), (1), (2)) v(x)",
            [([1, 2], [2, 1])],
        ),
        # jsonb: a document [] before all others; names of the same number by their letters
        (
            """SELECT x::text AS shown FROM (VALUES ('{"b": 1}'::jsonb), ('{"aa": 1}'), ('null'), ('[]'), ('[[]]'),
        ('{}')) v(x) ORDER BY x""",
            [("[]",), ("null",), ("[[]]",), ("{}",), ('{"aa": 1}',), ('{"b": 1}',)],
        ),
        # FILTER comes before the arguments, beside OVER too
        ("SELECT sum(10 / x) FILTER (WHERE x <> 0) OVER () FROM (VALUES (0), (5)) v(x)", [(2,), (2,)]),
        # a text beside a value of a declared length may be longer, and a number more exact
        (
            """SELECT v IN ('abcd', 'abc'), CASE WHEN v = 'abcd' THEN v ELSE 'abcdef' END, n IN ('1.55')
        FROM (VALUES ('abc'::varchar(3), 1.6::numeric(3, 1))) t(v, n)""",
            [(True, "abcdef", False)],
        ),
        (
            """SELECT sum(t::int) FILTER (WHERE t ~ '^[0-9]+$'),
               array_agg(DISTINCT t::int) FILTER (WHERE t ~ '^[0-9]+$'),
               percentile_disc(0.5) WITHIN GROUP (ORDER BY t::int) FILTER (WHERE t ~ '^[0-9]+$')
        FROM (VALUES ('12'), ('x'), ('3')) v(t)""",
            [(15, [3, 12], 3)],
        ),
        # declared lengths that differ leave none
        (
            "SELECT x::varchar(3) FROM (VALUES (12345)) v(x) UNION ALL SELECT 'abcdef'::varchar(8)",
            [("123",), ("abcdef",)],
        ),
        # a number in an interval with fields has the unit of the last one, and what is smaller is cut off
        (
            """SELECT (interval '12' hour)::text, (interval '1' month - interval '60' day)::text,
        (interval '1-2' year to month)::text,
        (interval '1 12' day to hour)::text, (interval '2:30' minute to second)::text,
        (interval '1 day 2:30' hour)::text,
        (interval '-1.5' hour)::text""",
            [
                (
                    "12:00:00",
                    "1 mon -60 days",
                    "1 year 2 mons",
                    "1 day 12:00:00",
                    "00:02:30",
                    "1 day 02:00:00",
                    "-01:00:00",
                )
            ],
        ),
        ("SELECT x::interval hour::text FROM (VALUES ('1 day 02:30')) v(x)", [("1 day 02:00:00",)]),
        # moments whose seconds have some digits are rounded
        (
            """SELECT (x::timestamp(0))::text, (x::timestamptz(1))::text, (x::time(3))::text,
        current_timestamp(0) = now()::timestamptz(0) FROM (VALUES (timestamp '2024-01-02 03:04:05.56789')) v(x)""",
            [("2024-01-02 03:04:06", "2024-01-02 03:04:05.6+00", "03:04:05.568", True)],
        ),
        (
            "SELECT (x::timestamp(0))::text FROM (VALUES (timestamp '1999-12-31 23:59:58.5')) v(x)",
            [("1999-12-31 23:59:58",)],
        ),
        # the column of these functions is called value; the name of the table means it, too
        (
            """SELECT value, e.value, e ->> 'a', to_jsonb(e) FROM jsonb_array_elements('[{"a": 1}]') AS e""",
            [({"a": 1}, {"a": 1}, "1", {"a": 1})],
        ),
        ("SELECT value, t FROM jsonb_array_elements_text('[5]') AS t", [("5", "5")]),
        # members of documents as typed columns
        (
            """SELECT id, r.* FROM (VALUES (1, '[{"a": 1, "b": ["x", null], "c": {}}, {"a": "2"}]'::jsonb), (2, '[]'))
        d(id, j), jsonb_to_recordset(j) AS r(a int, b text[], c jsonb) ORDER BY a""",
            [(1, 1, ["x", None], {}), (1, 2, None, None)],
        ),
        (
            'SELECT * FROM jsonb_to_record(\'{"a": 1.5, "b": "2024-01-01"}\') AS r(a numeric, b date, c text)',
            [(Decimal("1.5"), datetime.date(2024, 1, 1), None)],
        ),
        ("SELECT (v).a, (v).b FROM (VALUES (1, 'x')) v(a, b)", [(1, "x")]),
        (
            "SELECT 5 = ANY (ARRAY[1, 5]), x = ANY (a), x <> ALL (a || 7) FROM (VALUES (1, '{1,2}'::int[])) v(x, a)",
            [(True, True, False)],
        ),
        (
            (
                "SELECT avg(x)::text "
                "FROM (VALUES (interval '1 mon'), ('1 day 02:03:04'), ('-3 mons 4 days'), ('1 us')) v(x)"
            ),
            [("-14 days +06:30:46",)],
        ),
        # windows over what only Python computes, or what is random
        (
            """SELECT count(*) OVER (PARTITION BY to_jsonb(x), random() > 2 ORDER BY random() > 2)
        FROM (VALUES (true), (true)) v(x)""",
            [(2,), (2,)],
        ),
    ],
)
def test_queries_give_postgresqls_answers(sql: SqlSession, text: str, expected: list[tuple[Any, ...]]) -> None:
    assert sql.execute(text).fetchall() == expected


@pytest.mark.parametrize(
    ("expression", "type_name"),
    [
        ("min('a'::varchar(3))", "text"),
        ("max('a'::char(2))", "character(2)"),
        ("CASE WHEN true THEN 'abc'::varchar(3) ELSE 'abcdef'::varchar(8) END", "text"),
    ],
)
def test_expressions_have_postgresqls_types(sql: SqlSession, expression: str, type_name: str) -> None:
    assert str(sql.execute(f"SELECT {expression}").types[0]) == type_name


@pytest.fixture(scope="module", params=["row", "vector"])
def either(request: pytest.FixtureRequest) -> Iterator[SqlSession]:
    """By each of the executors."""
    with sql_database("""
            CREATE TABLE number (id integer PRIMARY KEY, r real, x numeric, i integer, d double precision);
            CREATE INDEX number_r ON number (r);
            INSERT INTO number VALUES (1, 0.1, 0.1, 1, 1e308), (2, 1.5, 1.5, 2, 'inf'),
                                      (3, 16777216, 16777217, 16777217, 2);
            CREATE TABLE item (id integer PRIMARY KEY, name varchar(20), tags text[]);
            INSERT INTO item VALUES (1, 'X', '{a,b}')""") as session:
        session.execute(f"SET phantomdb.executor = {request.param}")
        yield session


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "expected"),
    [
        # a real meets other numbers in double precision, in which it is not what was typed
        ("SELECT id FROM number WHERE r = 0.1", []),
        ("SELECT id FROM number WHERE r > 0.1 AND id = 1", [(1,)]),
        ("SELECT id FROM number WHERE r = x", [(2,)]),
        ("SELECT id FROM number WHERE r = i", []),
        ("SELECT id FROM number WHERE r IN (0.1, 1.5)", [(1,), (2,)]),
        ("SELECT id FROM number WHERE r = '0.1'", [(1,)]),
        ("SELECT a.id, b.id FROM number a JOIN number b ON a.r = b.x", [(2, 2)]),
        ("SELECT nullif(r, 0.1) IS NULL, r IS DISTINCT FROM 0.1 FROM number WHERE id = 1", [(False, True)]),
        # beside an array || adds an element, a text too
        (
            "SELECT tags || name, lower(name) || tags, tags || 'q'::text FROM item",
            [(["a", "b", "X"], ["x", "a", "b"], ["a", "b", "q"])],
        ),
        ("SELECT name || 5, 5 || name, name || true FROM item", [("X5", "5X", "Xtrue")]),
        # what is infinite on the way stays so, and is an error where nothing was before
        ("SELECT d + d - 1 FROM number WHERE id = 2", [(math.inf,)]),
        ("SELECT d * 2 + d - 1 FROM number WHERE id = 3", [(5.0,)]),
    ],
)
def test_both_executors_give_postgresqls_answers(
    either: SqlSession, text: str, expected: list[tuple[Any, ...]]
) -> None:
    assert either.execute(text).fetchall() == expected


def test_an_intermediate_overflow_is_an_error(either: SqlSession) -> None:
    for expression in ("d + d - d", "1 + d * 10 - d", "id * 1e-300::float8 * 1e-300::float8 + d"):
        with pytest.raises(NumericValueOutOfRange):
            either.execute(f"SELECT {expression} FROM number WHERE id = 1").fetchall()


def test_a_series_takes_parameters(sql: SqlSession) -> None:
    first, day = datetime.datetime(2024, 5, 1), datetime.timedelta(days=1)
    assert sql.execute("SELECT generate_series(?, ?, ?)", (first, first + day, day)).fetchall() == [
        (first,),
        (first + day,),
    ]
    assert sql.execute(
        "SELECT d FROM generate_series(?, ?, interval '1 day') d WHERE d > ?", (first, first + 2 * day, first + day)
    ).fetchall() == [(first + 2 * day,)]


def test_percentile_cont_of_numerics_gives_a_float(sql: SqlSession) -> None:
    query = "SELECT percentile_cont({}) WITHIN GROUP (ORDER BY v{}) FROM (VALUES (1.25), (2.50), (0.01)) x(v)"
    assert sql.execute(query.format("0.25", "")).scalar() == pytest.approx(0.63)
    assert sql.execute(query.format("0.25", " DESC")).scalar() == pytest.approx(1.875)
    assert sql.execute(query.format("?", ""), (0.75,)).scalar() == pytest.approx(1.875)


def test_numerics_are_written_with_their_digits(either: SqlSession) -> None:
    query = """SELECT coalesce(v, 0)::text, CASE WHEN v > 1 THEN v ELSE 1.5 END::text, round(v, 1)::text,
        trunc(v, 3)::text, ARRAY[v, v]::text, round(v, -1)::text
        FROM (VALUES (0.5::numeric(8,2)), (10::numeric(8,2)), (NULL)) x(v) ORDER BY v"""
    assert either.execute(query).fetchall() == [
        ("0.50", "1.5", "0.5", "0.500", "{0.50,0.50}", "0"),
        ("10.00", "10.00", "10.0", "10.000", "{10.00,10.00}", "10"),
        ("0", "1.5", None, None, "{NULL,NULL}", None),
    ]


def test_an_array_of_numerics_has_their_digits(sql: SqlSession) -> None:
    query = "SELECT array_agg(v ORDER BY v)::text, array_to_string(array_agg(v ORDER BY v), ';') FROM ({}) x(v)"
    assert sql.execute(query.format("VALUES (0.5::numeric(8,2)), (10::numeric(8,2)), (NULL)")).fetchall() == [
        ("{0.50,10.00,NULL}", "0.50;10.00")
    ]


@pytest.mark.parametrize(
    "text", ["SELECT '1e9999999999'::numeric", "SELECT '{\"a\": 1e9999999999}'::jsonb", "SELECT ?::numeric"]
)
def test_enormous_exponents_are_refused(sql: SqlSession, text: str) -> None:
    with pytest.raises(NumericValueOutOfRange):
        sql.execute(text, ("-1e9999999999",) if "?" in text else ()).fetchall()
    assert sql.execute("SELECT '{\"a\": 1e-9999999999}'::jsonb->'a' = '0'").scalar() is True


def test_functions_yield_rows_in_the_select_list(sql: SqlSession) -> None:
    """The rows of each row stand together, in their order."""
    assert sql.execute("SELECT k, generate_series(1, k) FROM (VALUES (1), (3), (2)) v(k)").fetchall() == [
        (1, 1),
        (3, 1),
        (3, 2),
        (3, 3),
        (2, 1),
        (2, 2),
    ]
    text = """SELECT jsonb_object_keys(j), k FROM (VALUES (1, '{"b": 1, "a": 2}'::jsonb), (2, '{}')) v(k, j)"""
    assert sql.execute(text).fetchall() == [("a", 1), ("b", 1)]
    assert sql.execute("""SELECT jsonb_each('{"a": 1}')::text""").fetchall() == [("(a,1)",)]


def test_a_window_works_without_from(sql: SqlSession) -> None:
    assert sql.execute(
        "SELECT k, (SELECT sum((SELECT k + 1)) OVER () WHERE k >= 2) FROM (VALUES (1), (2)) v(k) ORDER BY k"
    ).fetchall() == [(1, None), (2, 3)]


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(
    "other",
    [
        "round(n, 1)",
        "trunc(n, 0)",
        "round(n, -1)",
        "sum(round(n, 1)) OVER ()",
        "(SELECT sum(round(n, 1)) FROM price)",
        "(SELECT max(round(n, 1)) FROM price)",
        "round(n, 1) * 2",
        "round(n, 1) + round(n, 2)",
        "-round(n, 1)",
        "id::numeric(38, 1)",
        "sum(id::bigint) OVER ()",
        "sum(id::numeric(8, 1) * 2) OVER ()",
    ],
)
def test_numerics_of_mixed_scales_give_the_same_values_in_both_executors(other: str) -> None:
    texts = [
        f"SELECT {value} FROM price ORDER BY id"
        for value in (
            "coalesce(n, {0})",
            "CASE WHEN id = 1 THEN n ELSE {0} END",
            "least(n, {0})",
            "n + {0}",
            "n = {0}",
            "n < {0}",
            "n IN (0, {0})",
            "ARRAY[n, {0}]",
            "n / 4 - {0}",
            "n * {0}",
        )
    ]
    texts += [f"SELECT n FROM price {operator} SELECT {{0}} FROM price ORDER BY 1" for operator in ("UNION", "EXCEPT")]
    answers = []
    with phantomdb.open(":memory:") as db, db.session() as session:
        db.sql("CREATE TABLE price (id integer, n numeric); INSERT INTO price VALUES (1, 1.255), (2, 1.5), (3, 17.04)")
        for executor in ("row", "vector"):
            session.sql(f"SET phantomdb.executor = '{executor}'")
            answers.append({text: session.sql(text.format(other)).fetchall() for text in texts})
    for text in texts:
        assert answers[0][text] == answers[1][text], text


def test_the_vector_executor_does_not_round_numerics_of_mixed_scales(sql: SqlSession) -> None:
    """DuckDB would round to the smaller scale: 0.25 beside a column with 1.5 in it."""
    sql.execute("""CREATE TABLE price (id integer, n numeric); INSERT INTO price VALUES (1, 1.5), (2, NULL), (3, 7);
                   CREATE TABLE other_price (id integer, n numeric);
                   INSERT INTO other_price VALUES (1, 1.25), (2, 1.5)""")
    sql.execute("SET phantomdb.executor = 'vector'")
    try:
        assert sql.execute("""SELECT coalesce(n, 0.25), CASE WHEN n IS NULL THEN 0.25 ELSE n END, greatest(n, 1.55),
                              (ARRAY[n, 0.25])[2] FROM price ORDER BY id""").fetchall() == [
            tuple(map(Decimal, row))
            for row in [("1.5", "1.5", "1.55", "0.25"), ("0.25", "0.25", "1.55", "0.25"), ("7", "7", "7", "0.25")]
        ]
        assert sql.execute(
            "SELECT sum(n) FROM (SELECT n FROM price UNION ALL SELECT n FROM other_price) u"
        ).scalar() == Decimal("11.25")
        assert sql.execute(
            "SELECT n FROM other_price UNION ALL SELECT round(n, 1) FROM other_price ORDER BY 1"
        ).fetchall() == [(Decimal(number),) for number in ("1.25", "1.3", "1.5", "1.5")]
        assert sql.execute("SELECT id FROM other_price WHERE n IN (SELECT n - 0.2 FROM price)").fetchall() == []
        assert sql.execute("SELECT n FROM other_price EXCEPT SELECT n - 0.2 FROM price ORDER BY 1").fetchall() == [
            (Decimal("1.25"),),
            (Decimal("1.5"),),
        ]
    finally:
        sql.execute("SET phantomdb.executor = 'auto'; DROP TABLE price, other_price")


def test_a_syntax_error_stops_the_whole_text(sql: SqlSession) -> None:
    sql.execute("CREATE TABLE once (a integer)")
    with pytest.raises(SyntaxFailure):
        sql.execute("INSERT INTO once VALUES (1); SELEC 1")
    assert sql.execute("SELECT count(*) FROM once; DROP TABLE once; SELECT 5").scalar() == 5


def test_a_change_can_read_through_the_vector_executor(sql: SqlSession) -> None:
    sql.execute("CREATE TABLE few (k integer PRIMARY KEY, t text); INSERT INTO few VALUES (1, 'a'), (2, 'b')")
    assert sql.execute(
        "UPDATE few SET t = array_to_string(ARRAY(SELECT few.k + x FROM generate_series(1, 2) x), ',') RETURNING k, t"
    ).fetchall() == [(1, "2,3"), (2, "3,4")]
    sql.execute("DROP TABLE few")


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ("SELECT coalesce(n, 1E-20) FROM price WHERE id = 2", "1E-20"),
        ("SELECT least(n, abs(1E-20)) FROM price WHERE id = 3", "1E-20"),
        ("SELECT CASE WHEN id = 1 THEN 1E-20 ELSE n END FROM price WHERE id = 1", "1E-20"),
        ("SELECT count(*) FROM price WHERE n = ANY (ARRAY[1E-20])", "0"),
        ("SELECT count(*) FROM price WHERE n IN (SELECT 1E-20 + 0)", "0"),
        ("SELECT min(n) FROM (SELECT n FROM price WHERE n > 0 UNION ALL SELECT 1E-20) u", "1E-20"),
    ],
)
def test_numerics_too_wide_for_duckdb_stay_exact(sql: SqlSession, query: str, expected: str) -> None:
    """Left to itself, DuckDB would make 0 of 1E-20."""
    sql.execute("CREATE TABLE price (id integer, n numeric); INSERT INTO price VALUES (1, 0), (2, NULL), (3, 7)")
    try:
        assert sql.execute(query).scalar() == Decimal(expected)
        sql.execute("SET phantomdb.executor = 'vector'")
        assert sql.execute(query).scalar() == Decimal(expected)
    finally:
        sql.execute("SET phantomdb.executor = 'auto'; DROP TABLE price")
