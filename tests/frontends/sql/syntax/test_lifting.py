"""Statements with their values in the text: those that differ in their values alone share a plan, and answer right."""

from __future__ import annotations

import datetime
from collections.abc import Iterable, Iterator
from decimal import Decimal

import pgparse
import pytest

from phantomdb.frontends.sql import _ext as sql_text
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.frontends.sql.syntax.parse import Statement
from phantomdb.query.errors import QueryError
from phantomdb.query.result import Result
from tests.support.sql.database import sql_database

SETUP = """
CREATE TABLE item (id integer PRIMARY KEY, n integer, name text, price numeric(8, 2), day date, at timestamptz);
CREATE INDEX item_n ON item (n);
CREATE INDEX item_open ON item (n) WHERE name = 'open';
"""
NAMES = ("open", "it''s")


@pytest.fixture
def sql() -> Iterator[SqlSession]:
    with sql_database(SETUP) as session:
        for start in (1, 101):
            session.execute(
                "INSERT INTO item VALUES "
                + ", ".join(
                    f"({i}, {i % 7}, '{NAMES[i % 2]} {i}', {i}.50, '2024-01-{i % 28 + 1:02}', "
                    f"'2024-01-01 10:{i % 60:02}+01')"
                    for i in range(start, start + 100)
                )
            )
        yield session


def test_rows_come_as_they_were_written(sql: SqlSession) -> None:
    assert sql.execute("SELECT count(*), sum(n), sum(price) FROM item").fetchall() == [
        (200, sum(i % 7 for i in range(1, 201)), Decimal("20200.00"))
    ]
    assert sql.execute("SELECT * FROM item WHERE id = 103").fetchall() == [
        (
            103,
            5,
            "it's 103",
            Decimal("103.50"),
            datetime.date(2024, 1, 20),
            datetime.datetime(2024, 1, 1, 9, 43, tzinfo=datetime.UTC),
        )
    ]


@pytest.mark.slow
@pytest.mark.parametrize(
    "text, answer",
    [
        ("SELECT id FROM item WHERE id = {0}", lambda i: [(i,)]),
        ("SELECT id FROM item WHERE id = {0} OR name = 'it''s {0}' ORDER BY 1", lambda i: [(i,)]),
        ("SELECT id, {0} FROM item WHERE id = 5", lambda i: [(5, i)]),
        ("SELECT id FROM item WHERE id > -{0} ORDER BY id LIMIT {0}", lambda i: [(k,) for k in range(1, i + 1)]),
        ("SELECT id FROM item ORDER BY id LIMIT 2 OFFSET {0}", lambda i: [(i + 1,), (i + 2,)]),
        ("SELECT count(*) FROM item WHERE id IN ({0}, {0} + 1, {0} * 1000)", lambda _: [(2,)]),
        ("SELECT count(*) FROM item WHERE price BETWEEN {0} AND {0}.50", lambda _: [(1,)]),
        (
            "SELECT date '2024-01-31' + interval '{0} day'",
            lambda i: [(datetime.datetime(2024, 1, 31) + datetime.timedelta(i),)],
        ),
        (
            "SELECT n + {0}, count(*) FROM item WHERE id < 3 GROUP BY n + {0} ORDER BY 1",
            lambda i: [(i + 1, 1), (i + 2, 1)],
        ),
        ("SELECT id FROM item WHERE id = extract('day' FROM '2024-01-{0:02}'::date)", lambda i: [(i,)]),
        ("SELECT '{0}' || 'x', '{0}'::integer + 1, {0}.5", lambda i: [(f"{i}x", i + 1, Decimal(f"{i}.5"))]),
        ("SELECT id FROM item WHERE day = '2024-01-{0:02}' AND id < 28", lambda i: [(i - 1,)]),
        ("SELECT id FROM item WHERE id = (SELECT max(id) FROM item WHERE id <= {0})", lambda i: [(i,)]),
    ],
)
def test_texts_that_differ_in_literals_give_their_own_rows(sql: SqlSession, text: str, answer: object) -> None:
    assert callable(answer)
    for value in (2, 3, 5, 11, 4, 2):
        assert sql.execute(text.format(value)).fetchall() == answer(value)
        assert sql.run_with(text.format(value), [], lambda rows: rows.fetchmany(300)) == answer(value)


def test_texts_that_differ_in_literals_share_a_plan(sql: SqlSession) -> None:
    """What HTTP runs."""

    def run(value: int) -> list[tuple[object, ...]]:
        return sql.run_with(f"SELECT id FROM item WHERE id = {value} AND n < 9", (), lambda rows: rows.fetchmany(9))

    assert [run(value) for value in (1, 2, 3)] == [[(1,)], [(2,)], [(3,)]]
    before = len(sql._plans.bound)
    assert [run(value) for value in range(4, 54)] == [[(value,)] for value in range(4, 54)]
    assert len(sql._plans.bound) == before
    with pytest.raises(QueryError) as caught:
        sql.run_with("SELECT id FROM item WHERE id = 12345678 AND n / 0 < 9", (), lambda rows: rows.fetchmany(9))
        sql.run_with("SELECT id FROM item WHERE id = 1 AND n < 'x9'", (), lambda rows: rows.fetchmany(9))
    assert caught.value.position is not None


@pytest.mark.slow
@pytest.mark.parametrize(
    "text",
    [
        "SELECT id FROM item WHERE at = '2024-01-01T09:{0:02}:00+00:00'::timestamptz ORDER BY 1",
        "SELECT id FROM item WHERE day = CAST('2024-01-{0:02}' AS date) ORDER BY 1",
        "SELECT id FROM item WHERE day = DATE '2024-01-{0:02}' ORDER BY 1",
        "SELECT a.id FROM item a JOIN item b ON b.id = a.n + 1 AND a.id = {0}",
        "SELECT max(id) FROM (SELECT id FROM item WHERE id < {0}) few",
        "WITH few AS (SELECT id FROM item WHERE id < {0}) SELECT count(*) FROM few",
        "WITH one AS (UPDATE item SET n = {0} WHERE id = 1 RETURNING n) SELECT n FROM one",
        "SELECT (SELECT max(id) FROM item WHERE id < {0})",
        "SELECT id FROM item WHERE upper(name) = upper('open {0}')",
        "SELECT count(*) FROM item WHERE at < to_timestamp(170410{0:02}00)",
        "INSERT INTO item (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET day = '2030-01-{0:02}'::date RETURNING day",
    ],
)
def test_constants_in_casts_joins_and_subqueries_share_a_plan(sql: SqlSession, text: str) -> None:
    expected = [sql.run(Statement(text.format(value))).fetchall() for value in range(2, 20)]  # run() lifts nothing
    before = len(sql._plans.bound)
    assert [sql.execute(text.format(value)).fetchall() for value in range(2, 20)] == expected
    for value in range(20, 28):
        sql.execute(text.format(value))
    assert len(sql._plans.bound) == before + 1


def typed_rows(result: Result) -> object:
    return result.types, repr(result.fetchall()) if result.has_rows else result.row_count


@pytest.mark.slow
@pytest.mark.parametrize(
    "text",
    [
        "WITH r AS (VALUES ('open {0}', {0}), ('x', 3{0}000000000)) SELECT * FROM r LEFT JOIN item ON name = column1",
        "SELECT * FROM (VALUES ('ab{0}'::varchar(3), '{0}.555'::numeric(5, 2), {0}::bigint)) v",
        "SELECT id FROM item WHERE id IN (VALUES ({0}), (1)) ORDER BY id",
        "WITH r AS (SELECT name FROM item WHERE id = 1 UNION SELECT 'x{0}') SELECT * FROM r ORDER BY 1",
        "UPDATE item SET price = v.price FROM (VALUES ({0}, {0}.5), (1, 1.{0})) v (id, price) WHERE item.id = v.id",
        "MERGE INTO item USING (VALUES ({0})) v (k) ON id = k WHEN MATCHED THEN UPDATE SET n = k",
        "SELECT * FROM unnest(('{{{0},2}}'::int2[])::integer[], ('{{a{0},NULL}}')::varchar[])",
        "SELECT * FROM unnest(ARRAY[{0}, 2], ARRAY['2024-01-{0:02}']::date[])",
        "SELECT * FROM (SELECT unnest('{{{0}.50}}'::numeric[])) v",
        (
            "INSERT INTO item (id, day) SELECT {0}, '2030-01-{0:02}' ON CONFLICT (id) DO UPDATE SET day = excluded.day "
            "RETURNING day"
        ),
    ],
)
def test_constants_in_the_rows_of_a_source_share_a_plan_and_keep_their_types(sql: SqlSession, text: str) -> None:
    expected = [typed_rows(sql.run(Statement(text.format(value)))) for value in range(2, 20)]
    before = len(sql._plans.bound)
    assert [typed_rows(sql.execute(text.format(value))) for value in range(2, 20)] == expected
    for value in range(20, 28):
        sql.execute(text.format(value))
    assert len(sql._plans.bound) == before + 1


@pytest.mark.parametrize(
    ("text", "values"),
    [
        ("SELECT id FROM item WHERE id = extract('{}' FROM '2024-01-02'::date)", ["day", "month", "year"]),
        ("SELECT count(*) FROM (SELECT pg_typeof('') AS t) v WHERE t = pg_typeof('{}')", ["a", "b", "c"]),
        ("SELECT * FROM (VALUES ({})) v", ["1.5", "2.5", "10.250"]),
        ("UPDATE item SET n = 1 FROM (VALUES ({})) v WHERE id = 1 RETURNING column1", ["1.5", "2.5", "10.250"]),
        ("SELECT * FROM (VALUES ('{}'::integer[])) v", ["{1}", "{2}", "{3}", "{{4},{5}}", " { {6}}", "{7}"]),
    ],
)
def test_a_constant_whose_value_decides_its_type_keeps_that(sql: SqlSession, text: str, values: list[str]) -> None:
    for written in map(text.format, values):
        assert typed_rows(sql.execute(written)) == typed_rows(sql.run(Statement(written)))


@pytest.mark.parametrize(
    ("text", "values", "shown"),
    [
        ("SELECT ({0})::text FROM item WHERE id = {1}", ["1.0", "1.00", "1.000"], ["1.0", "1.00", "1.000"]),
        ("SELECT id::text FROM item WHERE day = DATE '2024-01-0{0}' AND id = {1}", "234", ["1", "2", "3"]),
    ],
)
def test_a_constant_keeps_its_form(sql: SqlSession, text: str, values, shown) -> None:
    assert [sql.execute(text.format(value, key)).scalar() for key, value in enumerate(values, 1)] == shown


def test_a_constant_that_never_changes_is_not_lifted(sql: SqlSession) -> None:
    for key in range(5):
        sql.execute(f"SELECT id FROM item WHERE n = 3 AND id > {key}")
    assert not [key[0] for key in sql._plans.bound if "$2" in key[0] and key[0].startswith("SELECT")]


def test_changes_with_literals_write_their_own_values(sql: SqlSession) -> None:
    for value in (3, 4, 5, 6):
        assert sql.execute(f"UPDATE item SET name = 'new {value}', n = n + {value} WHERE id = {value}").row_count == 1
        assert sql.execute(f"DELETE FROM item WHERE id = {value + 100}").row_count == 1
        assert sql.execute(f"INSERT INTO item (id, price) VALUES ({value + 1000}, -{value}.25)").row_count == 1
    assert sql.execute("SELECT id, name, n, price FROM item WHERE id IN (4, 104, 1004) ORDER BY id").fetchall() == [
        (4, "new 4", 8, Decimal("4.50")),
        (1004, None, None, Decimal("-4.25")),
    ]


def test_a_partial_index_is_used_for_its_own_value(sql: SqlSession) -> None:
    for _ in range(4):
        shown = "\n".join(row[0] for row in sql.execute("EXPLAIN SELECT id FROM item WHERE n = 3 AND name = 'open'"))
        assert "item_open" in shown
        assert sql.execute("SELECT id FROM item WHERE n = 3 AND name = 'open'").fetchall() == []


@pytest.mark.parametrize(
    ("definition", "is_kept"),
    [
        ("CREATE TABLE spare (id serial PRIMARY KEY); TRUNCATE spare; CREATE VIEW seen AS TABLE spare", True),
        ("CREATE VIEW seen AS TABLE item", False),
        ("CREATE INDEX ON item (id) WHERE n = 3", False),
        ("CREATE INDEX CONCURRENTLY ON item (id) WHERE n = 3", False),
        ("DO 'BEGIN CREATE INDEX ON item (id) WHERE n = 3; END'", False),
        ("CREATE FUNCTION one() RETURNS int RETURN 1", False),
    ],
)
def test_constants_are_lifted_anew_only_after_a_definition_that_may_need_them(
    sql: SqlSession, definition: str, is_kept: bool
) -> None:
    for value in range(3):
        sql.execute(f"SELECT id FROM item WHERE n = {value}")
    sql.execute(definition)
    general = sql.generalized("SELECT id FROM item WHERE n = 3")
    assert (general is not None) is (is_kept and sql.session.engine.shortcuts.are_on)


@pytest.mark.parametrize(
    ("source", "is_kept"),
    [
        ("item", True),
        ("public.item", True),
        ("outer_view", True),
        ("other.seen", True),
        ("items()", True),
        ("tag", False),
    ],
)
def test_a_constant_stays_for_the_partial_indexes_of_only_the_tables_that_are_read(
    sql: SqlSession, source: str, is_kept: bool
) -> None:
    sql.execute("""
        CREATE SCHEMA other; CREATE VIEW other.seen AS TABLE item; CREATE VIEW outer_view AS TABLE other.seen;
        CREATE FUNCTION items() RETURNS SETOF item STABLE LANGUAGE sql AS 'TABLE item';
        CREATE TABLE tag (n integer, name text)""")
    for value in range(3):
        general = sql.generalized(f"SELECT n FROM {source} WHERE n = {value} AND name = 'w{value}'")
    assert (general is None or "'w2'" in general.text) is is_kept


def test_constants_are_lifted_anew_after_a_table_has_taken_the_name_of_another(sql: SqlSession) -> None:
    sql.execute("CREATE TABLE tag (name text); CREATE TABLE next_tag (name text PRIMARY KEY)")
    for value in range(20):
        general = sql.generalized(f"SELECT name FROM tag WHERE name ~ '^w{value}'")
    assert general is not None
    sql.execute("ALTER TABLE tag RENAME TO old_tag; ALTER TABLE next_tag RENAME TO tag")
    assert not any(sql.generalized(f"SELECT name FROM tag WHERE name ~ '^w{value}'") for value in range(20))


def test_errors_have_their_place_in_the_text(sql: SqlSession) -> None:
    for value in (10, 200, 3000):
        text = f"SELECT id FROM item WHERE id = {value} AND name = 'ä' AND nosuch = {value}"
        with pytest.raises(QueryError) as caught:
            sql.execute(text)
        assert caught.value.position == text.index("nosuch") + 1
    for value in ("x", "yy"):
        with pytest.raises(QueryError) as caught:
            sql.execute(f"SELECT id FROM item WHERE id = '{value}'")
        assert caught.value.sqlstate == "22P02"


def test_many_rows_are_all_or_none(sql: SqlSession) -> None:
    with pytest.raises(QueryError) as caught:
        sql.execute("INSERT INTO item (id) VALUES (2001), (2002), (5)")
    assert caught.value.sqlstate == "23505"
    with pytest.raises(QueryError):
        sql.execute("INSERT INTO item (id) VALUES (2001), (2002, 3)")
    assert sql.execute("SELECT count(*) FROM item WHERE id > 2000").fetchall() == [(0,)]


ESCAPED = (
    r"""E'' e'é' E'a''b' E'\'' E'\\' E'\\\'' E'\b\f\n\r\t' E'\q\8\"' E'\101' E'\x41' E'\u00e9' E'\v' E'\é'""".split()
)


@pytest.mark.slow
@pytest.mark.parametrize("constant", ESCAPED)
def test_a_text_with_escapes_has_the_value_that_the_parser_gives_it(sql: SqlSession, constant: str) -> None:
    (parsed,) = sql.execute(f"SELECT {constant}").fetchall()
    sql.execute(f"INSERT INTO item (id, name) VALUES (901, {constant}), (902, {constant})")
    for number in range(903, 907):
        sql.execute(f"INSERT INTO item (id, name) VALUES ({number}, {constant})")
    assert sql.execute("SELECT name FROM item WHERE id > 900").fetchall() == [parsed] * 6


@pytest.mark.parametrize("unterminated", ["E'", r"E'\'", "E'''", r"E'a\\\'"])
def test_an_unterminated_text_with_escapes_is_no_constant(unterminated: str) -> None:
    assert sql_text.constants(f"SELECT {unterminated}") == []


def test_rows_of_constants_beside_other_statements_are_not_parsed(sql: SqlSession, monkeypatch) -> None:
    texts, parse = [], pgparse.parse
    monkeypatch.setattr(pgparse, "parse", lambda text: texts.append(text) or parse(text))
    insert = "INSERT INTO item (id, name) VALUES (901, E'x\\n'), (902, 'y')"
    text = f"DROP TABLE IF EXISTS none; {insert}; SELECT current_query()"
    assert sql.execute(text).fetchall() == [(text,)]
    assert len(sql.notices) == 1 and texts and not any("901" in parsed for parsed in texts)
    assert sql.execute("SELECT name FROM item WHERE id > 900").fetchall() == [("x\n",), ("y",)]


def test_rows_of_constants_before_a_semicolon_are_not_parsed(sql: SqlSession, monkeypatch) -> None:
    texts, parse = [], pgparse.parse
    monkeypatch.setattr(pgparse, "parse", lambda text: texts.append(text) or parse(text))
    assert sql.execute("INSERT INTO item (id, name) VALUES (901, 'x'), (902, 'y') ;\n").row_count == 2
    assert not any("901" in parsed for parsed in texts)


@pytest.mark.parametrize(("into", "wrong"), [("item (id, lost)", "lost"), ("item (id name)", "name")])
def test_an_error_in_rows_beside_other_statements_has_its_place_and_undoes_them(sql, into, wrong) -> None:
    text = f"DELETE FROM item; INSERT INTO {into} VALUES (901, 'x'), (902, 'y')"
    with pytest.raises(QueryError) as caught:
        sql.execute(text)
    assert caught.value.position == text.index(wrong) + 1
    assert sql.execute("SELECT count(*) FROM item").fetchall() == [(200,)]


@pytest.mark.parametrize("rows", ["(901, 1), (902, 2)", "(901, 1), (902, '2')"])
def test_rows_of_constants_fire_a_trigger_for_the_statement_once(sql: SqlSession, rows: str) -> None:
    sql.execute("""CREATE TABLE log (n int);
        CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO log VALUES (1); RETURN NULL; END';
        CREATE TRIGGER once AFTER INSERT ON item EXECUTE FUNCTION note()""")
    sql.execute(f"INSERT INTO item (id, n) VALUES {rows}")
    assert sql.execute("SELECT count(*) FROM log").fetchall() == [(1,)]


def test_texts_that_differ_only_in_values_have_one_shape() -> None:
    def shape(text: str) -> str:
        lifted = sql_text.lift(text)
        assert lifted is not None
        return lifted[0]

    assert shape("SELECT a  FROM t /* 1 */ WHERE b='x''y'") == shape("SELECT a\nFROM t WHERE b='' -- 7")
    assert shape("SELECT a FROM t WHERE b = 1") != shape("SELECT a FROM t WHERE b = 1.0")
    assert shape("SELECT 1") != shape("SELECT 3000000000")
    assert shape("SELECT (-2147483648)") == shape("SELECT (1)") != shape("SELECT (2147483648)")
    assert shape("SELECT (-2147483649)") == shape("SELECT (2147483648)")
    assert sql_text.lift("SELECT 'a'\n'b'") is None  # one text over two lines
    assert sql_text.lift("SELECT E'\\x41', \"a 1\", $$1$$, x1, $1, 0x1F") == (
        "SELECT E'\\x41', \"a 1\", $$1$$, x1, $1, 0x1F",
        [],
        None,
    )


LINES = """
CREATE TABLE line (id serial PRIMARY KEY, code integer UNIQUE, parent integer REFERENCES line (code), at timestamptz,
    body bytea, note text DEFAULT 'none');
INSERT INTO line (code) VALUES (3);
CREATE VIEW shown AS SELECT id, code, parent, at, body, note FROM line;
"""
TRIGGER = """
CREATE FUNCTION counted() RETURNS trigger LANGUAGE plpgsql
    AS 'BEGIN UPDATE line SET note = note || (SELECT count(*) FROM added) WHERE id = 1; RETURN NULL; END';
CREATE TRIGGER once AFTER INSERT ON line REFERENCING NEW TABLE AS added EXECUTE FUNCTION counted();
"""
POLICY = """
CREATE ROLE clerk; GRANT ALL ON line TO clerk; GRANT ALL ON line_id_seq TO clerk;
ALTER TABLE line ENABLE ROW LEVEL SECURITY; CREATE POLICY low ON line USING (code < current_setting('app.most')::int);
SET app.most = 100; SET ROLE clerk;
"""


def lines(codes: Iterable[int], into: str = "line") -> str:
    """An INSERT whose rows refer to the last one."""
    *_, last = codes = list(codes)
    at = ["NULL", "'2024-03-01T10:00:00+01:00'::timestamptz", "'2024-03-01'::timestamptz"]
    rows = [f"(DEFAULT, {code}, {last}, {at[code % 3]}, '\\x0{code % 9}'::bytea, DEFAULT)" for code in codes]
    return f"INSERT INTO {into} VALUES {', '.join(rows)}"


def outcome(setup: str, text: str) -> tuple[object, ...]:
    with sql_database(LINES + setup) as sql:
        try:
            result = sql.execute(text)
            answer: object = result.tag, result.row_count, result.names, result.has_rows and result.fetchall()
        except QueryError as error:
            answer = error.sqlstate
        return answer, sql.execute("SELECT * FROM line ORDER BY id").fetchall()


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("setup", ["", TRIGGER, POLICY], ids=["plain", "trigger", "policy"])
@pytest.mark.parametrize(
    "text",
    [
        lines(range(6, 30)),
        lines(range(6, 30)) + " RETURNING id, note, at;",
        lines(range(6, 30)) + " RETURNING (SELECT max(code) FROM line)",
        lines(range(6, 30), "shown") + " RETURNING *",
        lines(range(20)) + " RETURNING id",
        lines(range(90, 110)) + " RETURNING id",
        lines(range(20)) + " ON CONFLICT DO NOTHING RETURNING code",
        lines(range(20)) + " ON CONFLICT (code) DO UPDATE SET body = excluded.body RETURNING code, body",
        lines([*range(20), 7]) + " ON CONFLICT (code) DO UPDATE SET body = excluded.body",
        lines(range(6, 30)) + " RETURNING $1",
        lines(range(6, 30)) + " RETURNING code + 1",
        lines(range(6, 30)) + " LIMIT 2",
        lines(range(6, 30)) + ", (NULL, 31, NULL, NULL, NULL, DEFAULT)",
        lines(range(6, 30)) + ", (DEFAULT, 31, NULL, '2024-03-01 10:00'::date, NULL, DEFAULT)",
        lines(range(6, 30)) + ", (DEFAULT, 31, NULL, 'soon'::timestamptz, NULL, DEFAULT) RETURNING id",
        lines(range(6, 30)) + ", (DEFAULT, 31)",
        "INSERT INTO line (code) VALUES (4), (5) RETURNING id; INSERT INTO line (code) VALUES (6), (7) RETURNING id",
        "INSERT INTO line (parent) SELECT code FROM line UNION ALL VALUES (3), (3)",
        "INSERT INTO line (parent) VALUES (3) UNION ALL VALUES (3), (3)",
    ],
    ids=lambda text: text[-60:],
)
def test_rows_of_constants_do_what_their_whole_text_does(setup: str, text: str, monkeypatch) -> None:
    by_one_row = outcome(setup, text)
    monkeypatch.setattr(sql_text, "lift", lambda _text: None)
    assert by_one_row == outcome(setup, text)


@pytest.mark.slow
@pytest.mark.parametrize("setup", ["", TRIGGER, POLICY], ids=["plain", "trigger", "policy"])
@pytest.mark.parametrize("end", ["", "RETURNING id", "ON CONFLICT (code) DO UPDATE SET body = excluded.body"])
def test_many_rows_with_casts_and_defaults_are_not_parsed(setup: str, end: str, monkeypatch) -> None:
    with sql_database(LINES + setup) as sql:
        texts, parse = [], pgparse.parse
        monkeypatch.setattr(pgparse, "parse", lambda text: texts.append(text) or parse(text))
        assert sql.execute(f"{lines(range(50, 80))} {end}").row_count == 30
        assert texts and not any("79" in parsed for parsed in texts)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("written", "stored"),
    [("{}.5", 4.5), ("'2024-03-0{}'", datetime.date(2024, 3, 4)), ("'[{}.5]'::jsonb", [4.5])],
    ids=["fraction", "date", "json"],
)
@pytest.mark.parametrize(
    "text",
    [
        "INSERT INTO things (_id, v) VALUES ({0}, {1}), (-{0}, {1})",
        "INSERT INTO things (_id, v) VALUES ({0}, {1})",
        "INSERT INTO things (_id) VALUES (0) ON CONFLICT (_id) DO UPDATE SET v = {1}",
        "WITH changed AS (UPDATE things SET v = {1} WHERE _id = 0) SELECT 1",
    ],
)
def test_a_collection_converts_the_constants_of_a_repeated_statement(text: str, written: str, stored: object) -> None:
    with sql_database("CREATE COLLECTION things") as sql:
        sql.execute("INSERT INTO things (_id, v) VALUES (0, ?)", [stored])
        for number in range(1, 5):
            sql.execute(text.format(number, written.format(number)))
        found = sql.execute("SELECT v FROM things WHERE _id IN (0, 4) ORDER BY _id DESC").fetchall()[0][0]
        assert repr(found) == repr(stored)


def test_a_constant_is_never_a_negative_zero(sql: SqlSession) -> None:
    sql.execute("CREATE TABLE sizes (size float8); INSERT INTO sizes VALUES (-0.0), (-0.5)")
    assert sql.execute("SELECT size::text FROM sizes ORDER BY size").fetchall() == [("-0.5",), ("0",)]
