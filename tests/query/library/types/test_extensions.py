"""The types of extensions and collations where PostgreSQL is no judge: errors of our own, limits, and other frontends.
tests/postgresql/scripts/ compares their SQL with PostgreSQL's."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from pathlib import Path
from random import Random

import asyncpg
import pytest
import sqlalchemy as sa
from sqlalchemy.dialects import postgresql as pg

import phantomdb
from phantomdb.query.errors import ProgramLimitExceeded, SyntaxFailure, UniqueViolation
from phantomdb.query.values import collators
from tests.support.postgresql.wire import served

SETUP = """
    CREATE EXTENSION citext; CREATE EXTENSION hstore; CREATE EXTENSION ltree;
    CREATE COLLATION blind (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
    CREATE TABLE person (login text COLLATE blind PRIMARY KEY, name text COLLATE "de-x-icu",
        mail citext UNIQUE, tags hstore);
    CREATE INDEX ON person (name);
    INSERT INTO person VALUES ('Zoe', 'Zoe', 'Zoe@x', 'a=>1'), ('adam', 'adam', 'adam@x', ''),
        ('emile', 'Émile', NULL, NULL)
"""


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as opened:
        opened.sql(SETUP)
        yield opened


@pytest.mark.parametrize("text", ["a", "a=>", '"a=>1', "a=>1 b=>2", "=>1", ",", "a=>1,,"])
def test_a_malformed_hstore_is_a_syntax_error(db: phantomdb.Database, text: str) -> None:
    with pytest.raises(SyntaxFailure):
        db.sql("SELECT ?::hstore", [text])


def test_python_passes_and_gets_a_dict_for_an_hstore(db: phantomdb.Database) -> None:
    tags = {"a": 'x"\\', "": None, "NULL": "NULL"}
    db.sql("UPDATE person SET tags = ? WHERE login = 'ADAM'", [tags])
    assert db.sql("SELECT tags FROM person WHERE tags @> ?::hstore", [tags]).fetchall() == [(tags,)]


def test_a_list_of_texts_beside_a_citext_is_compared_without_case(db: phantomdb.Database) -> None:
    assert db.sql("SELECT login FROM person WHERE mail = ANY (?)", [["ADAM@X"]]).scalar() == "adam"
    assert db.sql("SELECT login FROM person WHERE ARRAY[mail] && ?", [["ADAM@X"]]).scalar() == "adam"
    assert db.sql("SELECT 'İst'::citext = 'IST'").scalar()


def test_asyncpg_looks_the_types_up_and_passes_them_as_texts(db: phantomdb.Database) -> None:
    async def ask(port: int) -> list[object]:
        connection = await asyncpg.connect(host="127.0.0.1", port=port, user="app", database="main")
        await connection.set_builtin_type_codec("hstore", codec_name="pg_contrib.hstore")
        query = "SELECT mail, ARRAY[mail], tags, $2::ltree FROM person WHERE mail = $1"
        row = await connection.fetchrow(query, "ZOE@X", "a.b")
        await connection.close()
        return list(row)

    with served(db) as port:
        assert asyncio.run(ask(port)) == ["Zoe@x", ["Zoe@x"], {"a": "1"}, "a.b"]


def test_patterns_of_paths_take_no_exponential_time_and_no_stack(db: phantomdb.Database) -> None:
    assert not db.sql("SELECT ?::ltree ~ ?::lquery", [".".join("a" * 60), ".".join(["*", "a"] * 25) + ".b"]).scalar()
    with pytest.raises(ProgramLimitExceeded):
        db.sql("SELECT ?::ltxtquery", ["(" * 5000 + "a" + ")" * 5000])


@pytest.mark.slow
def test_indexes_of_paths_and_pairs_find_what_a_scan_finds(db: phantomdb.Database) -> None:
    random = Random(0)

    def path() -> str:
        return ".".join(random.choices("abc", k=random.choice([0, 1, 2, 3, 4])) + ["a"] * random.choice([0, 0, 0, 70]))

    def pairs() -> str:
        return ",".join(
            f"{key}=>{random.choice(['1', '2', 'NULL'])}" for key in random.sample("abcd", random.randint(0, 3))
        )

    def pattern() -> str:
        return ".".join(random.choices(["a", "b", "*", "a{1,2}", "b{,1}", "!c", "a|b", "A@"], k=random.randint(1, 4)))

    db.sql(
        "CREATE TABLE plain (id int PRIMARY KEY, p ltree, h hstore); CREATE TABLE indexed (LIKE plain INCLUDING ALL)"
    )
    db.sql("CREATE INDEX by_path ON indexed USING gist (p); CREATE INDEX by_pairs ON indexed USING gin (h)")
    for row in [[number, path(), pairs()] for number in range(300)]:
        db.sql("INSERT INTO plain VALUES (?, ?, ?)", row)
    db.sql("INSERT INTO indexed TABLE plain")
    searches = {
        "p <@ ?::ltree": path,
        "p @> ?::ltree": path,
        "p ~ ?::lquery": pattern,
        "p @ ?::ltxtquery": lambda: random.choice(["a & b", "a & !b", "a | c", "c"]),
        "h @> ?::hstore": pairs,
        "h ?| ?::text[]": lambda: random.sample("abcde", random.randint(0, 2)),
        "h ?& ?::text[]": lambda: random.sample("abcde", random.randint(0, 2)),
    }
    for written, argument in searches.items():
        condition = written.replace("?::", "$1::")
        assert "by_pa" in str(db.sql(f"EXPLAIN SELECT id FROM indexed WHERE {condition}", [argument()]).fetchall())
        for value in [argument() for _ in range(25)]:
            found = [
                db.sql(f"SELECT id FROM {of} WHERE {condition} ORDER BY id", [value]) for of in ("plain", "indexed")
            ]
            assert found[0].fetchall() == found[1].fetchall(), (condition, value)


def test_graphql_compares_and_orders_by_the_collation_of_a_column(db: phantomdb.Database) -> None:
    found = db.graphql("""{
        all: person(orderBy: {name: ASC}) { name }
        one: person(where: {login: {eq: "ZOE"}, mail: {eq: "zoe@X"}}) { name }
    }""")
    assert found.data == {"all": [{"name": "adam"}, {"name": "Émile"}, {"name": "Zoe"}], "one": [{"name": "Zoe"}]}


def test_every_way_to_a_key_takes_equal_texts_for_one(db: phantomdb.Database) -> None:
    for _ in range(4):  # later runs take the fast paths
        assert db.sql("SELECT name FROM person WHERE login = ?", ["ADAM"]).scalar() == "adam"
        assert db.sql("UPDATE person SET name = 'adam' WHERE mail = ?", ["ADAM@X"]).row_count == 1
        with pytest.raises(UniqueViolation):
            db.sql("INSERT INTO person (login) VALUES (?)", ["EMILE"])
    with pytest.raises(UniqueViolation):
        db.load("person", [{"login": "new"}, {"login": "NEW"}])
    with pytest.raises(Exception, match="duplicate key"):
        db.collection("person").insert_one({"login": "zoe"})


def test_indexes_are_built_again_for_another_version_of_icu(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    blind = {"locale": "en", "strength": 2}
    with monkeypatch.context() as older, phantomdb.open(tmp_path) as db:
        older.setattr(collators, "VERSION", "1.0")
        older.setattr(collators, "collation_key", lambda _locale: lambda text: text.lower().encode()[::-1] + b"\0")
        db.sql('CREATE TABLE word (id int PRIMARY KEY, text text COLLATE "fi-x-icu" UNIQUE)')
        db.sql("INSERT INTO word SELECT n, 'w' || n FROM generate_series(1, 300) AS n")
        db.collection("user").create_index("name", collation=blind)
        db.collection("user").insert_many([{"name": f"U{n}"} for n in range(300)])
    with phantomdb.open(tmp_path) as db:
        assert db.sql("SELECT text FROM word WHERE text > 'w97' ORDER BY text").fetchall() == [("w98",), ("w99",)]
        assert db.collection("user").count_documents({"name": "u12"}, collation=blind) == 1
        assert "name_1" in str(db.collection("user").find({"name": "u12"}, collation=blind).explain())


def test_sqlalchemy_reflects_them(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path) as db:
        db.sql(SETUP)
    engine = sa.create_engine(f"phantomdb:///{tmp_path}")
    person = sa.Table("person", sa.MetaData(), autoload_with=engine)
    assert [column.type.collation for column in (person.c.login, person.c.name)] == ["blind", "de-x-icu"]
    assert (type(person.c.mail.type), type(person.c.tags.type)) == (pg.CITEXT, pg.HSTORE)
    with engine.begin() as connection:
        connection.execute(person.update().where(person.c.mail == "ADAM@x").values(tags={"b": None}))
        assert connection.scalars(sa.select(person.c.tags).order_by(person.c.name)).all() == [
            {"b": None},
            None,
            {"a": "1"},
        ]
    engine.dispose()
