"""Statements as people and libraries write them: parameters without blanks, slices, long lists, parts of columns."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

import phantomdb
from phantomdb.core.errors import PhantomError
from phantomdb.query.errors import FeatureNotSupported, ProgramLimitExceeded, QueryError, UndefinedColumn

pytestmark = pytest.mark.variants("sharded")


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as db:
        db.sql('CREATE TABLE t (id integer PRIMARY KEY, n integer, tags text[], meta jsonb, "order id" integer)')
        db.sql("""INSERT INTO t VALUES (1, 2, '{a,b,c}', '{"k": 1}'), (2, 4, '{d}', '{}')""")
        yield db


@pytest.mark.parametrize(
    ("text", "parameters", "row"),
    [
        ("?||?||?", ["a", "b", "c"], ("abc",)),
        ("tags[1]||?||'z'", ["y"], ("ayz",)),
        ("?*?-?, n=-?, ?<?", [2, 3, 1, 2, 1, 2], (5, False, True)),
        ("meta?'k', meta??, meta?|?, meta?&?", ["k", ["k", "x"], ["k", "x"]], (True, True, True, False)),
        ("meta@?'$.k', meta->>?||?", ["k", "!"], (True, "1!")),
        ("tags[:n], tags[ :n-1], tags[:1]", (), (["a", "b"], ["a"], ["a"])),
        ("tags[:n], :other", {"other": 1}, (["a", "b"], 1)),
        ("tags[:n], '[:n]'", {"n": 3}, ("c", "[:n]")),
        ("tags[:a::int::int], tags[:a + :a], tags[1:n]", {"a": 1}, ("a", "b", ["a", "b"])),
        ("ARRAY[:a, :b], ARRAY[[:a]]", {"a": 1, "b": 2}, ([1, 2], [[1]])),
        ("ARRAY[:1, :2]", [1, 2], ([1, 2],)),
        ("'a' -- why\n 'b'\n-- and\n  -- more\n'c', e'\\t' -- tab\n'\\t'", (), ("abc", "\t\t")),
    ],
)
def test_each_spelling_gives_its_value(
    db: phantomdb.Database, text: str, parameters: Any, row: tuple[Any, ...]
) -> None:
    assert db.sql(f"SELECT {text} FROM t WHERE id = 1", parameters).fetchall() == [row]


def test_distinct_is_ordered_by_an_expression_with_equal_parameters(db: phantomdb.Database) -> None:
    text = "SELECT DISTINCT n % ? FROM t ORDER BY n % ?"
    assert db.sql(text, [3, 3]).fetchall() == [(1,), (2,)]
    assert db.sql("SELECT DISTINCT ON (n % ?) id FROM t ORDER BY n % ?, id", [2, 2]).fetchall() == [(1,)]
    with pytest.raises(QueryError, match="must appear in select list"):
        db.sql(text, [3, 2])


@pytest.mark.slow
@pytest.mark.parametrize("style", ["?", "${}", ":p{}"])
def test_a_long_list_of_parameters_is_one_value(db: phantomdb.Database, style: str) -> None:
    values = [*range(2, 5000), None, 0]
    marks = [style.format(number) for number in range(1, len(values) + 1)]
    parameters = {f"p{n}": value for n, value in enumerate(values, 1)} if ":" in style else values
    listed, last = ", ".join(marks[:-1]), marks[-1]
    assert db.sql(f"SELECT id FROM t WHERE id IN ({listed}) AND n > {last}", parameters).fetchall() == [(2,)]
    assert db.sql(f"SELECT id FROM t WHERE id NOT IN ({listed}) AND n > {last}", parameters).fetchall() == []
    assert not db.queries.has_vector
    text = f"DELETE FROM t WHERE id IN ({listed}) AND wrong > {last}"
    with pytest.raises(UndefinedColumn) as caught:
        db.sql(text, parameters)
    assert caught.value.position == text.index("wrong") + 1


def test_insert_fills_parts_of_columns(db: phantomdb.Database) -> None:
    db.sql("INSERT INTO t (id, tags[1], meta['a'], tags[2], meta['b']) VALUES (3, 'x', '1', ?, 'true')", ["y"])
    db.sql("INSERT INTO t (id, tags[1:2]) SELECT 4, tags[2:3] FROM t WHERE id = 1")
    assert db.sql("SELECT tags, meta FROM t WHERE id > 2 ORDER BY id").fetchall() == [
        (["x", "y"], {"a": 1, "b": True}),
        (["b", "c"], None),
    ]
    for columns, values, message in (
        ("tags, tags[1]", "'{}', 'a'", "more than once"),
        ("tags[1]", "DEFAULT", "DEFAULT"),
    ):
        with pytest.raises(QueryError, match=message):
            db.sql(f"INSERT INTO t (id, {columns}) VALUES (5, {values})")


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(
    "value",
    [
        "format('%2000000000s', 'a')",
        "format('%*s', 2000000000, 'a')",
        "replace(repeat('a', 100000), 'a', repeat('b', 100000))",
        "concat_ws(repeat('a', 20000000){})".format(", 1" * 60),
        "array_to_string(array_fill(1, ARRAY[100000]), repeat('b', 100000))",
    ],
)
def test_no_function_makes_a_text_beyond_the_limit(db: phantomdb.Database, value: str) -> None:
    with pytest.raises(ProgramLimitExceeded):
        db.sql(f"SELECT length({value})")


def test_a_name_in_other_capitals_gets_a_hint(db: phantomdb.Database) -> None:
    with pytest.raises(UndefinedColumn, match=r'did you mean "order id"\?$'):
        db.sql('SELECT "Order ID" FROM t')


def test_the_names_that_the_manual_uses_exist(db: phantomdb.Database) -> None:
    assert db["t"].count_documents({}) == 2
    with pytest.raises(PhantomError, match="reader"):
        db.session(role="reader").frontend("sql").execute("DELETE FROM t")
    with pytest.raises(PhantomError, match='"guest" does not exist'):
        db.session(role="guest").sql("SELECT * FROM t")


def test_introspection_shows_the_schema_of_now(db: phantomdb.Database) -> None:
    def names() -> list[str]:
        data = db.graphql('{ __type(name: "T") { fields { name } } }').data
        return [field["name"] for field in data["__type"]["fields"]]

    assert "title" not in names()
    db.sql("ALTER TABLE t ADD COLUMN title text")
    assert "title" in names()


@pytest.mark.slow
@pytest.mark.parametrize(
    "name", "collection enforced snapshot groups rows range filter over first next time zone values exclude".split()
)
def test_words_of_our_own_syntax_are_names_too(db: phantomdb.Database, name: str) -> None:
    table = "other" if name in ("time", "values") else name
    for statement in (
        "CREATE SCHEMA {1}",
        "CREATE TABLE {1} (id int PRIMARY KEY, {0} jsonb NOT NULL, a int[], CHECK (a IS NULL OR {0} ? 'k'))",
        "CREATE TABLE flags (id int UNIQUE REFERENCES {1}, {0} bool CHECK (id IS NULL OR NOT {0}))",
        "ALTER TABLE flags DROP {0}, ADD {0} bool",
        "CREATE UNIQUE INDEX some_flags ON flags (id) WHERE NOT {0}",
        "CREATE TABLE copied AS SELECT id IS NOT NULL AS there, NOT {0} AS level FROM flags",
        "ALTER TABLE {1} ADD CONSTRAINT {1}_key UNIQUE ({0})",
        "COMMENT ON TABLE {1} IS 'a name'",
        """INSERT INTO {1} VALUES (1, '{{"k": 1}}', '{{7,8}}')""",
    ):
        db.sql(statement.format(name, table))
    text = "SELECT {0} ? 'k', o.{0} ?| ? FROM {1} o WHERE ({0} ? ?)"
    assert db.sql(text.format(name, table), [["x"], "k"]).fetchall() == [(True, False)]
    assert db.sql(f"SELECT (ARRAY[7, 8])[{name}:2] FROM (SELECT 2 AS {name}) o").fetchall() == [([8],)]
    assert db.sql("SELECT level snapshot FROM copied").names == ("snapshot",)
    db.sql(f"DROP TABLE {table} CASCADE")


@pytest.mark.parametrize(
    ("text", "parameters", "rows"),
    [
        ("n FROM t ORDER BY id FETCH FIRST ? ROWS ONLY", [1], [(2,)]),
        ("n FROM t ORDER BY id OFFSET :n ROWS FETCH NEXT :n ROWS ONLY", {"n": 1}, [(4,)]),
        ("sum(n) OVER (ORDER BY id ROWS ? PRECEDING) FROM t", [1], [(2,), (6,)]),
        ("sum(n) OVER (ORDER BY id GROUPS :n - (1) PRECEDING) FROM t", {"n": 1}, [(2,), (4,)]),
        ("extract(hour FROM timestamptz '2030-01-01 0:00Z' AT TIME ZONE ?)", ["Asia/Tokyo"], [(9,)]),
    ],
)
def test_a_parameter_follows_words_that_may_be_names(
    db: phantomdb.Database, text: str, parameters: Any, rows: list[Any]
) -> None:
    assert db.sql(f"SELECT {text}", parameters).fetchall() == rows


@pytest.mark.parametrize(
    "columns",
    [
        "x int CHECK (x > 0), a decimal(3) REFERENCES p NOT ENFORCED",
        "x int NOT NULL ENFORCED, a decimal(3) CHECK (a > 0) CONSTRAINT k REFERENCES p (id) NOT ENFORCED",
        "x int CONSTRAINT u UNIQUE REFERENCES t CHECK (c.x > 0), a decimal REFERENCES p NOT NULL NOT ENFORCED",
        "x int, a decimal, CONSTRAINT enforced FOREIGN KEY (a) REFERENCES p NOT ENFORCED",
    ],
)
def test_not_enforced_belongs_to_its_own_reference(db: phantomdb.Database, columns: str) -> None:
    db.sql(f"CREATE TABLE p (id decimal(3) PRIMARY KEY); CREATE TABLE c ({columns})")
    assert db.sql("INSERT INTO c VALUES (1, 5)").row_count == 1
    with pytest.raises(FeatureNotSupported):
        db.sql("ALTER TABLE c ALTER CONSTRAINT k NOT ENFORCED")
