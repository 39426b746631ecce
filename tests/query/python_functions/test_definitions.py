"""Python functions in stored definitions, under roles, in GraphQL and in the DB-API."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import httpx
import pytest

import phantomdb
from phantomdb import dbapi, errors
from phantomdb.query.python_functions.versions import version_of
from phantomdb.server import application

SCHEMA = """
CREATE TABLE indexed (id int PRIMARY KEY, name text);
CREATE UNIQUE INDEX ON indexed (key_of(name));
CREATE TABLE checked (name text CHECK (key_of(name) <> ''));
CREATE TABLE filled (id int, name text DEFAULT key_of('X'));
CREATE TABLE generated (name text, key text GENERATED ALWAYS AS (key_of(name)) STORED);
CREATE TABLE triggered (name text);
CREATE FUNCTION keyed() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.name := key_of(NEW.name); RETURN NEW; END $$;
CREATE TRIGGER keyed BEFORE INSERT ON triggered FOR EACH ROW EXECUTE FUNCTION keyed();
CREATE VIEW keys AS SELECT id, key_of(name) AS key FROM indexed;
INSERT INTO indexed SELECT n, 'Name' || n FROM generate_series(1, 500) AS n"""
USES = [
    "INSERT INTO indexed VALUES (0, 'New')",
    "UPDATE indexed SET name = 'Other' WHERE id = 2",
    "DELETE FROM indexed WHERE id = 3",
    "INSERT INTO checked VALUES ('A')",
    "INSERT INTO filled (id) VALUES (1)",
    "INSERT INTO generated (name) VALUES ('A')",
    "INSERT INTO triggered VALUES ('A')",
    "SELECT * FROM keys WHERE id < 0",
]


def lowered(name: str) -> str:
    return name.lower()


def raised(name: str) -> str:
    return name.upper()


@pytest.fixture
def db(tmp_path: Path) -> Iterator[phantomdb.Database]:
    """Opened again after the definitions were made, and so without the function."""
    with phantomdb.open(tmp_path, durability="none") as first:
        first.create_function("key_of", lowered, volatility="immutable")
        first.sql(SCHEMA)
    with phantomdb.open(tmp_path, durability="none") as database:
        yield database


def plan_of(db: phantomdb.Database, text: str) -> str:
    return "\n".join(line for (line,) in db.sql(f"EXPLAIN {text}"))


def test_without_the_function_each_use_says_so_and_with_it_all_work(db):
    assert db.sql("SELECT name FROM indexed WHERE id = 1").scalar() == "Name1"
    for text in USES * 2:
        with pytest.raises(errors.UndefinedFunction, match="key_of"):
            db.sql(text)
    with pytest.raises(errors.UndefinedFunction, match="is not registered"):
        db["indexed"].insert_one({"id": 0, "name": "New"})
    db.create_function("key_of", lowered, volatility="immutable")
    for text in USES:
        db.sql(text)
    db["indexed"].insert_one({"id": -1, "name": "Document"})
    assert db.sql("SELECT f.name, g.key, t.name FROM filled f, generated g, triggered t").fetchall() == [
        ("x", "a", "a")
    ]
    assert db.verify()["index_entries"] == 501


@pytest.mark.slow
@pytest.mark.parametrize("function", [None, raised, len])
def test_verify_counts_an_index_whose_function_is_missing_or_changed_and_checks_the_others(db, function):
    db.sql("CREATE INDEX ON indexed (name)")
    if function is not None:
        db.create_function("key_of", function, returns=int if function is len else str, volatility="immutable")
    counts = db.verify()
    assert (counts["unchecked_indexes"], counts["index_entries"]) == (1, 500)
    db.create_function("key_of", lowered, volatility="immutable")
    assert "unchecked_indexes" not in db.verify()


@pytest.mark.slow
def test_the_application_of_a_server_calls_the_functions_of_its_database(db):
    db.create_function("key_of", lowered, volatility="immutable")
    db.sql("CREATE ROLE stranger")

    async def ask() -> list[httpx.Response]:
        transport = httpx.ASGITransport(application(db))
        async with httpx.AsyncClient(transport=transport, base_url="http://127.0.0.1") as client:
            return [
                await client.post("/sql", json={"sql": "SELECT key FROM keys WHERE id = 7"}),
                await client.post("/graphql", json={"query": '{ keyOf(name: "A") }'}),
                await client.post("/sql", json={"sql": "SET ROLE stranger; SELECT key_of('A')"}),
            ]

    by_sql, by_graphql, refused = [response.json() for response in asyncio.run(ask())]
    assert by_sql["rows"] == [["name7"]]
    assert by_graphql == {"data": {"keyOf": "a"}}
    assert refused["error"]["code"] == "insufficient_privilege"


def test_without_the_function_definitions_can_be_shown_and_dropped(db):
    assert db.sql("SELECT indexdef FROM pg_indexes WHERE indexname = 'indexed_key_of_idx'").scalar() == (
        "CREATE UNIQUE INDEX indexed_key_of_idx ON public.indexed USING btree (key_of(name))"
    )
    db.sql("ALTER TABLE indexed RENAME COLUMN id TO number; DROP VIEW keys; DROP INDEX indexed_key_of_idx")
    db.sql("INSERT INTO indexed VALUES (0, 'New')")


def test_an_index_serves_queries_views_and_on_conflict(db):
    db.create_function("key_of", lowered, volatility="immutable")
    db.sql("CREATE VIEW seventh AS SELECT id FROM indexed WHERE key_of(name) = 'name7'")
    for text in ("SELECT id FROM indexed WHERE key_of(name) = 'name7'", "SELECT id FROM seventh"):
        assert db.sql(text).scalar() == 7
        assert "indexed_key_of_idx" in plan_of(db, text)
    upsert = (
        "INSERT INTO indexed VALUES (0, 'NAME7') ON CONFLICT (key_of(name)) DO UPDATE SET name = 'name7' RETURNING id"
    )
    assert db.sql(upsert).scalar() == 7


@pytest.mark.slow
@pytest.mark.parametrize("reindex", ["INDEX indexed_key_of_idx", "TABLE indexed", "SCHEMA public"])
def test_an_index_of_other_code_is_not_read_or_written_until_reindex(db, reindex):
    queries = ["SELECT id FROM indexed WHERE key_of(name) = ?", "SELECT id FROM keys WHERE key = ?"] * 3
    db.create_function("key_of", lowered, volatility="immutable")
    db.sql("CREATE VIEW seventh AS SELECT id FROM indexed WHERE key_of(name) = 'name7'")
    queries.append("SELECT id FROM seventh UNION SELECT 7 WHERE ? = 'NAME7'")
    assert {db.sql(text, ["name7"]).scalar() for text in queries} == {7}
    db.create_function("key_of", raised, volatility="immutable")
    assert {db.sql(text, ["name7"]).scalar() for text in queries} == {None}
    assert {db.sql(text, ["NAME7"]).scalar() for text in queries} == {7}
    db.sql("CREATE OR REPLACE FUNCTION keyed() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NEW; END $$")
    for text in USES[:3]:
        with pytest.raises(errors.NotInThatState, match="REINDEX"):
            db.sql(text)
    for text in USES[3:]:
        db.sql(text)
    db.sql(f"REINDEX {reindex}")
    db.sql(USES[0])
    assert "indexed_key_of_idx" in plan_of(db, "SELECT id FROM indexed WHERE key_of(name) = 'NEW'")
    assert db.verify()["index_entries"] == 501


def test_a_stated_version_stands_for_the_code(db):
    db.create_function("key_of", lowered, volatility="immutable", version="1")
    db.sql("REINDEX TABLE indexed")
    db.create_function("key_of", str.lower, parameters=[str], returns=str, volatility="immutable", version="1")
    db.sql(USES[0])


def test_the_default_version_covers_closures_and_helpers():
    def adding(amount):
        return lambda number: number + amount

    def calling(helper):
        return lambda text: helper(text)

    assert version_of(adding(1)) == version_of(adding(1)) != version_of(adding(2))
    assert version_of(calling(lowered)) != version_of(calling(raised))
    assert version_of(str.lower) != version_of(str.upper)


def test_a_stored_call_refuses_a_function_of_other_types(db):
    db.create_function("key_of", len, parameters=[str], returns=int, volatility="immutable")
    for text in ("SELECT * FROM keys", "INSERT INTO checked VALUES ('a')"):
        with pytest.raises(errors.DatatypeMismatch, match="had other types"):
            db.sql(text)


@pytest.mark.parametrize("volatility", ["volatile", "stable"])
def test_an_index_needs_an_immutable_function(db, volatility):
    db.create_function("key_of", lowered, volatility=volatility)
    with pytest.raises(errors.InvalidObjectDefinition, match="IMMUTABLE"):
        db.sql("CREATE INDEX ON checked (key_of(name))")
    with pytest.raises(errors.NotInThatState):
        db.sql(USES[0])


def test_a_volatile_default_fills_each_row_of_a_new_column(db):
    numbers = iter(range(10))
    db.create_function("next_number", lambda: next(numbers), returns=int)
    db.sql("INSERT INTO filled VALUES (1, 'a'), (2, 'b'); ALTER TABLE filled ADD number int DEFAULT next_number()")
    assert db.sql("SELECT count(DISTINCT number) FROM filled").scalar() == 2


# -------------------------------------------------------------------- roles


def test_only_the_admin_and_the_given_roles_may_call(db):
    db.create_function("key_of", lowered, volatility="immutable", roles=["staff"])
    db.sql("CREATE ROLE staff; CREATE ROLE ada IN ROLE staff; CREATE ROLE guest; GRANT SELECT ON keys TO PUBLIC")
    db.sql("CREATE FUNCTION plain(a text) RETURNS text LANGUAGE plpgsql AS $$ BEGIN RETURN key_of(a); END $$")
    db.sql("CREATE FUNCTION mighty(a text) RETURNS text LANGUAGE sql SECURITY DEFINER AS 'SELECT key_of(a)'")
    db.sql("GRANT EXECUTE ON FUNCTION plain, mighty TO PUBLIC")
    db.create_function("upper", lowered)
    texts = ["SELECT key_of('NAME1')", "SELECT key FROM keys WHERE id = 1", "SELECT plain('NAME1')"]
    with db.session(role="ada") as ada:
        assert {one.sql(text).scalar() for one in (db, ada) for text in texts} == {"name1"}
        for role in ("guest", "reader", "writer"):
            with db.session(role=role) as other:
                for text in texts:
                    with pytest.raises(errors.InsufficientPrivilege, match="key_of"):
                        other.sql(text)
                assert other.sql("SELECT mighty('A'), upper('a')").fetchall() == [("a", "A")]
        db.sql("REVOKE staff FROM ada")
        with pytest.raises(errors.InsufficientPrivilege):
            ada.sql(texts[0])


# -------------------------------------------------------------------- GraphQL


class Word(NamedTuple):
    position: int
    word: str


def words(text: str, separator: str = " ") -> Iterator[Word]:
    return (Word(*item) for item in enumerate(text.split(separator)))


def test_functions_are_fields_for_the_roles_that_may_call_them(db):
    assert db.graphql('{ keyOf(name: "A") }').errors
    db.create_function("key_of", lowered, volatility="immutable", roles=["reader"])
    db.create_function("words", words, volatility="stable")
    db.create_function("send", raised)
    db.create_function("anything", lambda value: [value], volatility="stable")
    query = (
        '{ keyOf(name: "A") words(text: "a b c", where: {position: {gt: 0}}, limit: 1) { word } anything(value: 1) }'
    )
    assert db.graphql(query).data == {"keyOf": "a", "words": [{"word": "b"}], "anything": [1]}
    assert db.graphql('mutation { send(name: "a") }').data == {"send": "A"}
    assert db.graphql("{ keys(where: {id: {eq: 1}}) { key } }").data == {"keys": [{"key": "name1"}]}
    with db.session(role="reader") as reader:
        assert reader.graphql('{ keyOf(name: "A") }').data == {"keyOf": "a"}
        assert "Cannot query field 'words'" in reader.graphql('{ words(text: "a") { word } }').errors[0]["message"]
    db.create_function("key_of", raised, volatility="immutable")
    assert db.graphql(query).data["keyOf"] == "A"


# -------------------------------------------------------------------- as in sqlite3


def test_the_db_api_has_the_functions_of_sqlite3():
    class Sum:
        total = 0

        def step(self, value):
            self.total += value or 0

        def finalize(self):
            return self.total

    connection = dbapi.connect(":memory:")
    connection.execute("CREATE TABLE t (n int); INSERT INTO t VALUES (1), (2), (NULL)")
    connection.create_function("shown", 1, repr)
    connection.create_function("shown", -1, lambda *values: len(values))
    connection.create_function("low", 1, lowered, deterministic=True)
    connection.create_aggregate("my_sum", 1, Sum)
    assert connection.execute("SELECT shown(NULL), shown(1, 2), low('A'), my_sum(n) FROM t").fetchall() == [
        ("None", 2, "a", 3)
    ]
    assert connection.execute("SELECT my_sum(n) FROM t WHERE false").fetchall() == [(None,)]
    connection.create_function("shown", 1, None)
    assert connection.execute("SELECT shown(5)").fetchall() == [(1,)]
    with pytest.raises(dbapi.DatabaseError, match="low raised AttributeError"):
        connection.execute("SELECT low(NULL)")
    connection.close()
