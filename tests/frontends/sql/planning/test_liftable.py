"""Constants inside expressions: texts that keep changing them share a plan, and answer as each would by its own."""

from __future__ import annotations

from collections.abc import Callable, Iterator

import pytest

from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.frontends.sql.syntax.lifting import DIFFERENT_TEXTS
from phantomdb.frontends.sql.syntax.parse import Statement
from phantomdb.query.errors import InsufficientPrivilege, QueryError
from phantomdb.query.result import Result
from tests.support.sql.database import sql_database

SETUP = """
CREATE EXTENSION vector;
CREATE TABLE item (id integer PRIMARY KEY, name text, price numeric(8, 2), day date, tags integer[], doc jsonb,
    place vector(2), code char(4));
INSERT INTO item SELECT n, 'w' || n, n, date '2024-01-01' + n, ARRAY[n, 0], jsonb_build_object('a', n, 'k' || n, 1),
    ARRAY[n, 0]::vector, 'w' || n FROM generate_series(1, 50) n;
CREATE INDEX ON item USING gin (doc);
CREATE INDEX ON item USING bm25 (name) WITH (text_config = 'english');
CREATE FUNCTION added(a integer, b numeric) RETURNS numeric LANGUAGE plpgsql AS 'BEGIN RETURN a + b; END';
CREATE FUNCTION items(below integer) RETURNS SETOF item STABLE LANGUAGE sql AS 'SELECT * FROM item WHERE id < below';
PREPARE scaled AS SELECT price * $2 FROM item WHERE id = $1;
"""


@pytest.fixture
def sql() -> Iterator[SqlSession]:
    with sql_database(SETUP) as session:
        yield session


def texts(pattern: str, count: int = 2 * DIFFERENT_TEXTS) -> list[str]:
    return [pattern.replace("§", str(number)) for number in range(1, count + 1)]


def answers(sql: SqlSession, run: Callable[[str], Result], some: list[str]) -> list[object]:
    sql.execute("BEGIN")
    results = [*map(run, some), sql.execute("SELECT sum(id), sum(price) FROM item")]
    shown: list[object] = [(one.names, list(one.types), one.has_rows and repr(one.fetchall())) for one in results]
    sql.execute("ROLLBACK")
    return shown


def own_answers(sql: SqlSession, some: list[str]) -> list[object]:
    return answers(sql, lambda text: sql.run(Statement(text)), some)  # run() lifts nothing


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(
    "pattern",
    [
        "SELECT id FROM item WHERE name = ANY (ARRAY['w§', 'w1§']) ORDER BY id",
        "SELECT id FROM item WHERE id = ANY ('{§,NULL}')",
        "SELECT typname, format_type('2§'::pg_catalog.oid, NULL), '§'::oid FROM pg_type WHERE oid = '2§'::oid",
        "SELECT count(*) FROM item WHERE id <> ALL (ARRAY[§, 3]::bigint[])",
        "SELECT id FROM item WHERE § = ANY (tags)",
        "SELECT id FROM item WHERE (name, id) > ('w§', §) ORDER BY name, id LIMIT 3",
        "SELECT id FROM item WHERE (name, id) IN (('w§', §), ('x', 1))",
        "SELECT id FROM item WHERE name IS NOT DISTINCT FROM 'w§'",
        "SELECT id FROM item WHERE day = '2024-01-01'::date + '§ days'::interval",
        """SELECT id FROM item WHERE doc @> '{"a": §}' AND doc ? 'k§' AND tags && ARRAY[§]""",
        "SELECT id FROM item WHERE to_tsvector('english', name) @@ plainto_tsquery('english', 'w§')",
        "SELECT id, name <@> 'w§' FROM item ORDER BY name <@> 'w§' LIMIT 1",
        "SELECT id, place <-> '[§,1]' FROM item ORDER BY place <-> '[§,1]'::vector LIMIT 1",
        "SELECT id FROM item ORDER BY CASE WHEN id = § THEN 0 ELSE 1 END LIMIT 1",
        "SELECT code, count(*) FILTER (WHERE id < §) FROM item GROUP BY 1 ORDER BY 1",
        "SELECT added(§, b => 0.§), set_config('app.user', '§', true), §, 'x§'",
        "SELECT id % 2, count(*) FROM item GROUP BY id HAVING max(price) - § < 2 ORDER BY id",
        "SELECT DISTINCT code, id < § FROM item ORDER BY code",
        "SELECT id FROM item WHERE 'w§' IS NULL OR name LIKE '%' || 'w§' || '%' ORDER BY id",
        "UPDATE item SET name = name || '§' WHERE id = 1 RETURNING name",
        "EXECUTE scaled(§, 1.§)",
        "SELECT price AS of_current_query FROM item WHERE id = §",
        "SELECT id FROM item WHERE day < DATE '2024-01-01' + INTERVAL '§' DAY ORDER BY id",
        "SELECT day + INTERVAL '§ hours', TIMESTAMP(0) '2024-01-01 10:00:00.§', char '§', varchar(1) '§' FROM item",
        "SELECT sum(id * §), max(day + §) FROM item",
        "SELECT id FROM item WHERE doc::text ~ 'k§\"' OR doc::text SIMILAR TO '%k1§%' ORDER BY id",
        (
            "MERGE INTO item USING (SELECT) one ON id = §0 WHEN MATCHED AND price > § THEN UPDATE SET price = § "
            "WHEN NOT MATCHED THEN INSERT (id) VALUES (§0)"
        ),
        "SELECT max(id) FROM items(§)",
        """SELECT * FROM json_to_recordset('[{"a": §}]') AS r (a integer)""",
        "UPDATE item SET price = price - 0.§, doc = jsonb_set(doc, '{b}', '§') WHERE id = 1 RETURNING price, doc",
        "UPDATE item SET price = CASE WHEN id = § THEN 1.§ END::numeric(8, 2) WHERE id IN (§, 50) RETURNING price",
        "INSERT INTO item (id, name, tags) VALUES (10§, (SELECT name FROM item WHERE id = §), ARRAY[§]) RETURNING *",
        "INSERT INTO item VALUES (1) ON CONFLICT (id) DO UPDATE SET price = 9 WHERE item.price < § RETURNING price",
    ],
)
def test_texts_that_keep_changing_a_nested_constant_share_a_plan(sql: SqlSession, pattern: str) -> None:
    some = texts(pattern)
    first = answers(sql, sql.execute_stored, some[:DIFFERENT_TEXTS])
    before = len(sql._plans.bound)
    later = answers(sql, sql.execute_stored, some[DIFFERENT_TEXTS:])
    assert len(sql._plans.bound) == before
    assert (first, later) == (own_answers(sql, some[:DIFFERENT_TEXTS]), own_answers(sql, some[DIFFERENT_TEXTS:]))


@pytest.mark.slow
@pytest.mark.parametrize(
    "pattern",
    [
        "SELECT round(1.5, §), pg_typeof('§'), date('2024-01-§')",
        "SELECT day + INTERVAL '§' DAY, price * 1.§ FROM item GROUP BY day + INTERVAL '§' DAY, price * 1.§ ORDER BY 1",
        "SELECT '{}'::json || 'x§'",
        "SELECT json_object('{{a,§}}')",
        "SELECT § = ANY ('{{§},{2}}')",
        "SELECT ARRAY[[§], ['x§']]::text[]",
        "SELECT * FROM unnest(ARRAY[§, '§.5']::float8[])",
        "SELECT DISTINCT id < § FROM item ORDER BY id < §",
        "SELECT id < §, count(*) FROM item GROUP BY id < § ORDER BY id < §",
        "SELECT id < §, NOT id < § FROM item GROUP BY 1 HAVING id < §",
        "SELECT id < § AS low, NOT id < § FROM item GROUP BY low ORDER BY low",
        "SELECT array_agg(DISTINCT id < § ORDER BY id < §) FROM item",
        "SELECT'§'",
        "SELECT § AS x, § AS x ORDER BY x",
        "SELECT id FROM item WHERE name LIKE'w§'OR name='w1§'OR id BETWEEN-§ AND.§",
        "SELECT interval '§' day, substring('abc' FROM §), 'abc'::varchar(§)",
    ],
)
def test_a_constant_that_no_parameter_can_replace_stays(sql: SqlSession, pattern: str) -> None:
    assert answers(sql, sql.execute_stored, texts(pattern)) == own_answers(sql, texts(pattern))


@pytest.mark.parametrize(
    ("setup", "pattern"),
    [
        ("", "SELECT id FROM item ORDER BY doc ->> 'k§' LIMIT 1"),
        ("", "SELECT id FROM item WHERE 'w§ ' IN (code, name)"),
        ("CREATE INDEX ON item ((doc -> 'a'))", """SELECT id FROM item WHERE doc @> '{"a": §}'"""),
        ("CREATE INDEX ON item (day) WHERE price < 9", "SELECT id FROM item WHERE price = ANY (ARRAY[§])"),
        ("CREATE INDEX ON item ((day + INTERVAL '9' DAY))", "SELECT id FROM item ORDER BY day + INTERVAL '§' DAY"),
        (
            "CREATE INDEX ON item (id) WHERE day + 1 > '2024-01-01'",
            "SELECT 1 FROM item WHERE day + 1 > DATE '2024-1-§'",
        ),
        ("CREATE SCHEMA s CREATE TABLE word (word text PRIMARY KEY)", "SELECT 1 FROM s.word WHERE word ~ '^w§'"),
        ("", "SELECT 1 FROM (SELECT name AS alias FROM item) i WHERE alias ~ '^w§'"),
        ("", "SELECT 1 FROM pg_class WHERE relname ~ '^(w§)$'"),
        ("", "SELECT '§'::regclass"),
        ("CREATE DOMAIN few AS int CHECK (VALUE < 5)", "SELECT 1 FROM item WHERE id = few '§'"),
    ],
)
def test_a_constant_that_may_choose_an_index_or_a_type_stays(sql: SqlSession, setup: str, pattern: str) -> None:
    sql.execute(setup)
    assert not any(map(sql.generalized, texts(pattern)))


def test_a_new_index_gets_the_regular_expressions_of_its_column_back(sql: SqlSession) -> None:
    some = texts("SELECT id FROM item WHERE code ~ '^w§'")
    assert any(list(map(sql.generalized, some)))
    sql.execute("CREATE INDEX ON item (code)")
    assert not any(map(sql.generalized, some))


def test_shown_fractions_share_a_plan_with_those_of_the_same_digits(sql: SqlSession) -> None:
    fractions = [*texts("§.5", 9), "0.25", "1.50", "10.5", "2.", "1." + "1" * 40, "7.5"]
    some = [f"SELECT {one}, price * {one} FROM item WHERE id = 3" for one in fractions]
    assert answers(sql, sql.execute_stored, some) == own_answers(sql, some)
    general = [sql.generalized(text).text for text in (some[0], some[-1], some[-4])]
    assert general[0] == general[1] != general[2]


@pytest.mark.parametrize(
    "pattern",
    [
        "SELECT 1.5, 'ä' FROM item WHERE id = 99 AND day > DATE '2024-01-§'",
        "UPDATE item SET day = '2024-01-§'::date WHERE false",
        "SELECT 1 FROM item WHERE false AND id = '§00000000'::oid",
        "INSERT INTO item (id, name, day) VALUES (10§, 'ä', DATE '2024-01-§')",
        "SELECT * FROM (VALUES (0.§, DATE '2024-01-01')) v WHERE nosuch",
    ],
)
def test_an_error_has_its_code_and_position_whether_or_not_its_text_is_lifted(sql: SqlSession, pattern: str) -> None:
    def error_of(run: Callable[[str], Result]) -> object:
        with pytest.raises(QueryError) as caught:
            run(pattern.replace("§", "77"))
        return caught.value.sqlstate, caught.value.position, str(caught.value)

    assert any(list(map(sql.generalized, texts(pattern))))
    assert error_of(sql.execute) == error_of(lambda text: sql.run(Statement(text)))


def test_a_negative_oid_among_lifted_ones_stands_for_its_bits(sql: SqlSession) -> None:
    for text in texts("SELECT '§'::oid"):
        sql.execute(text)
    assert sql.generalized("SELECT '99'::oid") and not sql.generalized("SELECT '-1'::oid")
    assert sql.execute("SELECT '-1'::oid").fetchall() == [(2**32 - 1,)]


def test_a_typed_literal_is_read_with_the_settings_and_the_clock_of_its_run(sql: SqlSession) -> None:
    pattern = "SELECT * FROM (VALUES (TIMESTAMPTZ '§')) v"
    some = [pattern.replace("§", one) for one in ("2024-01-01", "01/02/2024", "13/02/2024", "now", "today")]
    for setting in ("SET DateStyle = DMY", "SET TimeZone = 'Asia/Tokyo'"):
        sql.execute(f"{setting}; BEGIN")
        assert [sql.execute(text).scalar() for text in some] == [sql.run(Statement(text)).scalar() for text in some]
        assert all(map(sql.generalized, some))
        sql.execute("COMMIT")


def test_a_nested_constant_with_few_values_has_a_plan_for_each(sql: SqlSession) -> None:
    *few, last = texts("SELECT id FROM item WHERE day > now() - '§ days'::interval", DIFFERENT_TEXTS)
    assert not any(map(sql.generalized, few * 3))
    assert sql.generalized(last)


def test_many_constants_with_few_values_each_are_lifted(sql: SqlSession) -> None:
    lists = [f"SELECT id FROM item WHERE tags = ARRAY[{', '.join(f'{bits:04b}')}]" for bits in range(16)]
    assert [sql.generalized(text) for text in lists][-1].values == [1, 1, 1, 1]


def test_calls_of_a_procedure_share_a_plan_that_follows_definitions_and_rights(sql: SqlSession, monkeypatch) -> None:
    define = "CREATE OR REPLACE PROCEDURE step(INOUT n integer) LANGUAGE plpgsql AS 'BEGIN n := n + {}; END'"
    sql.execute(f"{define.format(1)}; CREATE ROLE clerk; REVOKE ALL ON PROCEDURE step FROM PUBLIC")
    assert [sql.execute(text).scalar() for text in texts("CALL step(§)", 10)] == list(range(2, 12))
    with monkeypatch.context() as patch:
        patch.setattr(SqlSession, "binder", None)
        assert sql.execute("CALL step(50)").scalar() == 51
    sql.execute(define.format(2))
    assert sql.execute("CALL step(1)").scalar() == 3
    sql.execute("SET ROLE clerk")
    with pytest.raises(InsufficientPrivilege):
        sql.execute("CALL step(1)")
