"""Paths of SQL/JSON: what PostgreSQL 15 finds."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

import pytest

from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query import errors as e
from phantomdb.query.library.functions import json_paths as paths
from tests.support.sql.database import sql_database


@pytest.fixture(scope="module")
def sql() -> Iterator[SqlSession]:
    with sql_database("") as session:
        yield session


@pytest.mark.parametrize(
    ("document", "path", "expected"),
    [
        ('{"a": [1, 2, {"b": 3}], "c": "x"}', "$.a[*]", [1, 2, {"b": 3}]),
        ('{"a": [1, 2, {"b": 3}], "c": "x"}', "$.a[*] ? (@ > 1)", [2]),
        ('{"a": [1, 2, 3, 4]}', "$.a[1 to last]", [2, 3, 4]),
        ('{"a": [1, 2, 3, 4]}', "$.a[last - 1, 0]", [3, 1]),
        (
            '[1, "a", null, true, {"x": 1}, [2]]',
            "$[*].type()",
            ["number", "string", "null", "boolean", "object", "array"],
        ),
        ('{"c": 1, "aa": 3, "a": 2}', "$.*", [2, 1, 3]),
        ('{"c": 1, "aa": 3, "a": 2}', "$.**{1}", [2, 1, 3]),
        ('{"c": 1, "aa": 3, "a": 2}', "$.keyvalue().key", ["a", "c", "aa"]),
        ("[1, [2, 3]]", "$[*].size()", [1, 2]),
        ('["3.25"]', "$[*].double()", [3.25]),
        ("[1.5, -2.5]", "$.floor()", [1, -3]),
        ('{"a": {"b": [1]}}', "$.**", [{"a": {"b": [1]}}, {"b": [1]}, [1], 1]),
        ('{"a": {"b": 1}}', "$.**{1 to last}", [{"b": 1}, 1]),
        ('["abc", "x"]', '$[*] ? (@ starts with "ab")', ["abc"]),
        ('["abc", "ABD"]', '$[*] ? (@ like_regex "^ab" flag "i")', ["abc", "ABD"]),
        ('{"a": 2, "b": 3}', "$.a + $.b * 2", [8]),
        ('{"a": 2}', "2 - 3 - $.a", [-3]),
        ('{"a b": 1}', '$."a b"', [1]),
        ('[{"x": 1, "y": 2}, {"x": 3}]', "$[*] ? (exists(@.y)).x", [1]),
        ('[{"a": 1}, {"a": 2}]', "$.a", [1, 2]),
        ("5", "$[0]", [5]),
        ('{"a": 1}', "lax $.b.c", []),
        ("[1, 2]", "$[*] > 1", [True]),
        ('{"a": 1}', '$.a == "1"', [None]),
        ('{"a": null}', "$.a == null", [True]),
        ('{"a": 1}', '($.a == "x") is unknown', [True]),
        ('{"a": [1, 5]}', "$.a[*] ? (@ >= $least /* and */ && !(@ > 7))", [5]),
    ],
)
def test_each_path_finds_postgresqls_values(sql: SqlSession, document: str, path: str, expected: list[Any]) -> None:
    found = sql.execute("SELECT jsonb_path_query_array($1::jsonb, $2, '{\"least\": 2}')", [document, path]).scalar()
    assert json.loads(json.dumps(found, default=float)) == expected


@pytest.mark.parametrize(
    ("document", "path", "error"),
    [
        ('{"a": 1}', "strict $.b", e.JsonMemberNotFound),
        ('{"a": 1}', "strict $[0]", e.JsonArrayNotFound),
        ("[1]", "strict $[5]", e.InvalidJsonSubscript),
        ('{"a": "x"}', "$.a + 1", e.JsonPathFailure),
        ('["x"]', "$.abs()", e.NonNumericJsonItem),
        ("1", "$ / 0", e.DivisionByZero),
        ("1", "$.", e.SyntaxFailure),
        ("1", "$ ? (@ = 1)", e.SyntaxFailure),
        ("1", "$x", e.UndefinedObject),
        ("1", "(" * 500, e.StatementTooComplex),
    ],
)
def test_wrong_paths_raise_their_errors(sql: SqlSession, document: str, path: str, error: type[e.QueryError]) -> None:
    with pytest.raises(error):
        sql.execute("SELECT jsonb_path_query($1::jsonb, $2)", [document, path]).fetchall()


@pytest.mark.slow
def test_a_path_that_finds_too_much_is_refused(sql: SqlSession, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(paths, "MAX_WORK", 100_000)
    with pytest.raises(e.StatementTooComplex):
        sql.execute("SELECT jsonb_path_query($1::jsonb, $2)", ["[" * 60 + "]" * 60, "$" + ".**" * 20]).fetchall()


def test_path_functions_and_operators_give_postgresqls_answers(sql: SqlSession) -> None:
    assert sql.execute("""SELECT j @? '$.a[*] ? (@ > 1)', j @@ '$.a[*] > 5', j @? 'strict $.b', j @@ '$.a',
        jsonb_path_first, jsonb_path_exists(j, '$.b'), jsonb_path_match(j, 'exists($.a)')
        FROM (VALUES ('{"a": [1, 2]}'::jsonb)) v(j),
        jsonb_path_query_first(j, '$.a[1]') AS jsonb_path_first""").fetchall() == [
        (True, False, None, None, 2, False, True)
    ]
    assert sql.execute("SELECT * FROM jsonb_path_query('[1, null]', '$[*]')").fetchall()[0] == (1,)
    assert sql.execute("SELECT count(*) FROM jsonb_path_query('[1]', 'strict $.a', '{}', true)").scalar() == 0


@pytest.mark.parametrize(
    ("path", "found"),
    [("$.a.b", [1]), ("$.b.a", [2]), ("$.a.none", [None]), ("$.a.b.c", []), ("$.x.b", []), ("$.list.b", [3, 4])],
)
def test_a_path_of_names_takes_them_from_the_left(path: str, found: list[object]) -> None:
    document = {"a": {"b": 1, "none": None}, "b": {"a": 2}, "list": [{"b": 3}, {"b": 4}]}
    assert paths.find_items(document, path) == found


@pytest.mark.parametrize(
    ("document", "found"),
    [
        ({"a": {"b": 3}}, [3]),
        ({"a": {"b": [3, 4, 3]}}, [3, 3]),
        ({"a": {"b": [[3], 4]}}, [3]),
        ({"a": {"b": [[[3]]]}}, [[3]]),
        ([{"a": [{"b": 3}, [{"b": 3}], 3]}], [3, 3]),
        ({"a": {"b": "3"}}, []),
    ],
)
def test_a_lax_path_opens_one_array_at_each_step(document: object, found: list[object]) -> None:
    assert paths.find_items(document, "$.a[*].b[*] ? (@ == 3)") == found


def test_a_path_is_compiled_once(sql: SqlSession, monkeypatch: pytest.MonkeyPatch) -> None:
    texts, parse = [], paths.parse
    monkeypatch.setattr(paths, "parse", lambda text: texts.append(text) or parse(text))
    assert (
        sql.execute("SELECT count(*) FROM generate_series(1, 50) n WHERE to_jsonb(n) @? '$ ? (@ > 47)'").scalar() == 3
    )
    assert len(texts) == 1


@pytest.mark.parametrize("every", [1, 3, 1000])
def test_a_column_of_few_documents_gives_each_row_its_own_answer(sql: SqlSession, every: int) -> None:
    sql.execute(f"""CREATE TABLE sparse{every} AS
        SELECT n, CASE WHEN n % {every} = 0 THEN jsonb_build_object('a', n) END AS j FROM generate_series(1, 12) n""")
    sql.session.settings.only_executor = "vector"
    try:
        rows = sql.execute(
            f"SELECT j @? '$.a ? (@ > 6)', jsonb_path_query_array(j, '$.a') FROM sparse{every} ORDER BY n"
        )
        assert rows.fetchall() == [(None, None) if n % every else (n > 6, [n]) for n in range(1, 13)]
    finally:
        sql.session.settings.only_executor = None


def test_the_method_datetime_is_refused_by_name(sql: SqlSession) -> None:
    with pytest.raises(e.FeatureNotSupported, match="datetime"):
        sql.execute("SELECT '$.a.datetime()'::jsonpath")
    assert sql.execute("""SELECT '{"datetime": 1}'::jsonb @? '$.datetime'""").scalar()
