"""A database with a locale. The orders are those of PostgreSQL 15 with ICU."""

from __future__ import annotations

import tarfile
from collections.abc import Iterator
from pathlib import Path

import pytest

import phantomdb
from phantomdb.embedded.sessions import ProgramSession

ENGLISH, CODE_POINTS = ["adam", "Émile", "Zoe"], ["Zoe", "adam", "Émile"]


@pytest.fixture(scope="module")
def shop() -> Iterator[ProgramSession]:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE DATABASE shop LC_COLLATE 'en_US.UTF-8' TEMPLATE template0")
        session = db.session("shop")
        session.sql("""
            CREATE TABLE person (name varchar(9) PRIMARY KEY, code text COLLATE "C", doc jsonb);
            INSERT INTO person SELECT n, n, jsonb_build_object('n', n) FROM unnest('{Zoe,adam,Émile}'::text[]) n""")
        yield session


@pytest.mark.slow
@pytest.mark.parametrize("executor", ["row", "vector"])
def test_texts_without_a_collation_have_the_databases(shop: ProgramSession, executor: str) -> None:
    shop.sql(f"SET phantomdb.executor = {executor}")
    for keys, order in [
        (["name", "doc ->> 'n'", 'code COLLATE "default"', "ROW(doc ->> 'n')", "ARRAY[name]"], ENGLISH),
        (["code", "name || code", 'name COLLATE "C"', "name USING ~<~"], CODE_POINTS),
    ]:
        for key in keys:
            assert [name for (name,) in shop.sql(f"SELECT name FROM person ORDER BY {key}")] == order, key
    assert shop.sql("SELECT min(doc ->> 'n'), array_agg(DISTINCT doc ->> 'n') FROM person").fetchall() == [
        ("adam", ENGLISH)
    ]
    assert shop.sql("SELECT 'a' < 'B' AND 'a' < ALL (SELECT 'B') AND 'B' ~<~ 'a' AND upper('ß') = 'ß'").scalar()
    shop.sql("RESET phantomdb.executor")


def test_citext_jsonb_and_ranges_of_texts_have_it_too(shop: ProgramSession) -> None:
    shop.sql("""CREATE EXTENSION citext; CREATE TYPE span AS RANGE (subtype = text);
        CREATE TABLE login (id citext PRIMARY KEY, name text, doc jsonb);
        INSERT INTO login SELECT name, name, doc FROM person""")
    for key in ("id", "name::citext", "doc", "doc -> 'n'", "span(name, NULL)"):
        assert [name for (name,) in shop.sql(f"SELECT name FROM login ORDER BY {key}")] == ENGLISH, key
    query = """SELECT max(id) FROM login WHERE id < 'F' AND doc < '{"n": "F"}' AND span('a', 'F') @> name"""
    assert shop.sql(query).scalar() == shop.sql("SELECT name FROM login WHERE id = 'éMILE'").scalar() == "Émile"


def test_the_fields_of_a_collection_have_one_order_in_all_languages(shop: ProgramSession) -> None:
    notes = shop.collection("note")
    notes.insert_many([{"k": name} for name in ENGLISH])
    notes.create_index("k")
    assert [note["k"] for note in notes.find().sort("k")] == CODE_POINTS
    assert [k for (k,) in shop.sql("SELECT k FROM note WHERE k >= 'Z' GROUP BY k ORDER BY k")] == CODE_POINTS
    answer = shop.graphql('{ note(where: {k: {gte: "Z"}}, orderBy: {k: ASC}) { k } }')
    assert [note["k"] for note in answer.data["note"]] == CODE_POINTS
    notes.insert_many([{"k": str(number)} for number in range(500)])
    for rest in ("WHERE k = 'Zoe'", "WHERE k LIKE 'Zo%'", "WHERE k > 'Z' ORDER BY k LIMIT 1"):
        assert "k_1" in str(shop.sql(f"EXPLAIN SELECT k FROM note {rest}").fetchall()), rest


def test_definitions_go_by_the_locale(shop: ProgramSession) -> None:
    shop.sql("""
        CREATE TABLE early (a text CHECK (a < 'M')) PARTITION BY RANGE (a);
        CREATE TABLE early_1 PARTITION OF early FOR VALUES FROM ('a') TO ('M'); INSERT INTO early VALUES ('b'), ('B');
        CREATE TABLE coded (a text) PARTITION BY RANGE (a COLLATE "C");
        CREATE TABLE coded_1 PARTITION OF coded FOR VALUES FROM ('M') TO ('b'); INSERT INTO coded VALUES ('Z');
        CREATE VIEW shown AS SELECT 'a'::text AS a; CREATE OR REPLACE VIEW shown AS TABLE early""")
    assert 'COLLATE "C"' in shop.sql("SELECT pg_get_partkeydef('coded'::regclass)").scalar()
    assert "COLLATE" not in shop.sql("SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE contype = 'c'").scalar()
    assert shop.sql("SHOW lc_collate").scalar() == "en_US.UTF-8"
    assert shop.sql("SELECT datcollate FROM pg_database ORDER BY datname").fetchall() == [("C",), ("en_US.UTF-8",)]


def test_indexes_serve_the_order_and_patterns(shop: ProgramSession) -> None:
    shop.sql("""
        CREATE TABLE word (id serial PRIMARY KEY, w varchar(20));
        INSERT INTO word (w) SELECT l || n FROM unnest('{a,A,b,B}'::text[]) l, generate_series(100, 599) n;
        CREATE INDEX for_patterns ON word (w varchar_pattern_ops); CREATE INDEX for_order ON word (w); ANALYZE word""")
    for rest, index, found in [
        ("WHERE w LIKE 'a10%'", "for_patterns", {f"a10{n}" for n in range(10)}),
        ("WHERE w ~<~ 'A101'", "for_patterns", {"A100"}),
        ("WHERE w < 'A101'", "for_order", {"a100", "A100", "a101"}),
        ("ORDER BY w LIMIT 2", "for_order", {"a100", "A100"}),
    ]:
        assert index in str(shop.sql(f"EXPLAIN SELECT w FROM word {rest}").fetchall()), rest
        for _ in range(4):  # later runs have a kept plan
            assert {w for (w,) in shop.sql(f"SELECT w FROM word {rest}")} == found


@pytest.mark.parametrize(
    ("options", "last"),
    [
        ("LOCALE 'de_DE@euro'", "Z"),
        ("LOCALE_PROVIDER icu ICU_LOCALE 'de-DE' LOCALE 'C'", "Z"),
        ("LOCALE 'de_DE.utf8' LC_COLLATE 'C.UTF-8'", "ä"),
    ],
)
def test_a_locale_is_obeyed(options: str, last: str) -> None:
    with phantomdb.open(":memory:") as db:
        session = db.session()
        session.sql(f"CREATE DATABASE one {options}")
        assert not session.notices
        session.sql("CREATE DATABASE two TEMPLATE one")
        assert db.session("two").sql("SELECT greatest('ä', 'Z')").scalar() == last


@pytest.mark.parametrize(
    ("options", "allowed_format", "advice"),
    [
        ("LOCALE 'de_DE.utf8' TEMPLATE main", 6, "template0"),
        ("LOCALE 'de_DE.utf8'", 5, "finalize"),
        ("CONNECTION LIMIT 2", 5, "finalize"),
    ],
)
@pytest.mark.own_store("it sets its format")
def test_an_option_that_would_not_hold_is_refused(options: str, allowed_format: int, advice: str) -> None:
    with phantomdb.open(":memory:") as db:
        db.store.allowed_format = lambda: allowed_format
        with pytest.raises(phantomdb.PhantomError, match=advice):
            db.sql(f"CREATE DATABASE one {options}")


def test_an_unknown_locale_is_refused() -> None:
    with phantomdb.open(":memory:") as db, pytest.raises(phantomdb.errors.InvalidParameterValue, match="en_US"):
        db.sql("CREATE DATABASE one LOCALE 'German_Germany.1252'")


def test_the_stored_sample_keeps_its_locale(tmp_path: Path) -> None:
    with tarfile.open(Path(__file__).parents[3] / "samples" / "languages-format-6.tar.xz") as archive:
        archive.extractall(tmp_path, **({"filter": "data"} if hasattr(tarfile, "data_filter") else {}))
    with phantomdb.open(tmp_path / "db") as db:
        assert db.session("english").sql("SELECT min(name), min(code) FROM person").fetchall() == [("adam", "Zoe")]
