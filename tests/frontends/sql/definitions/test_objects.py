"""DROP, RENAME, SET SCHEMA, COMMENT and the system tables treat every kind of object alike."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple, get_args

import pytest

import phantomdb
from phantomdb.core.errors import PhantomError
from phantomdb.query.catalog.kinds import KINDS
from phantomdb.query.catalog.objects import CatalogObject, SchemaObject


class Sample(NamedTuple):
    """An object named s.it, and a statement that makes something named `user_` depend on it."""

    keyword: str
    create: str
    use: str
    arguments: str = ""


SAMPLES = {
    "Table": Sample("TABLE", "CREATE TABLE s.it (a int)", "CREATE VIEW user_ AS TABLE s.it"),
    "View": Sample(
        "VIEW", "CREATE VIEW s.it AS SELECT 1 a", "CREATE FUNCTION user_(s.it) RETURNS int LANGUAGE sql AS 'SELECT 1'"
    ),
    "Sequence": Sample("SEQUENCE", "CREATE SEQUENCE s.it", "CREATE VIEW user_ AS SELECT nextval('s.it')"),
    "Function": Sample(
        "FUNCTION",
        "CREATE FUNCTION s.it() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN 1; END'",
        "CREATE TABLE other (a int CONSTRAINT user_ CHECK (a > s.it()))",
        "()",
    ),
    "Enumeration": Sample("TYPE", "CREATE TYPE s.it AS ENUM ('a')", "CREATE DOMAIN user_ AS s.it"),
    "Composite": Sample("TYPE", "CREATE TYPE s.it AS (a int)", "CREATE TABLE other (id int, user_ s.it[])"),
    "Collation": Sample(
        "COLLATION", 'CREATE COLLATION s.it FROM "de-x-icu"', "CREATE TABLE other (id int, user_ text COLLATE s.it)"
    ),
    "UserRange": Sample(
        "TYPE",
        "CREATE TYPE s.it AS RANGE (subtype = time)",
        "CREATE VIEW user_ AS SELECT isempty(s.it('10:00', '11:00'))",
    ),
    "SearchConfiguration": Sample(
        "TEXT SEARCH CONFIGURATION",
        "CREATE TEXT SEARCH CONFIGURATION s.it (COPY = simple)",
        "CREATE VIEW user_ AS SELECT to_tsvector('s.it', 'a')",
    ),
    "Domain": Sample(
        "DOMAIN", "CREATE DOMAIN s.it AS int", "CREATE FUNCTION user_(s.it) RETURNS int LANGUAGE sql AS 'SELECT 1'"
    ),
}
DEPENDENTS = """SELECT pg_describe_object(classid, objid, objsubid) FROM pg_depend
    WHERE deptype = 'n' AND pg_describe_object(refclassid, refobjid, 0) ~ '\\m(it|_it)\\M'"""


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as opened:
        opened.sql("CREATE SCHEMA s; CREATE SCHEMA t")
        yield opened


@pytest.fixture(params=SAMPLES)
def sample(request: pytest.FixtureRequest, db: phantomdb.Database) -> Sample:
    chosen = SAMPLES[request.param]
    db.sql(f"{chosen.create}; {chosen.use}")
    return chosen


def refusal(db: phantomdb.Database, text: str) -> PhantomError:
    with pytest.raises(PhantomError) as raised:
        db.sql(text)
    return raised.value


def column(db: phantomdb.Database, text: str) -> list[object]:
    return [row[0] for row in db.sql(text)]


def test_every_class_has_a_kind_and_a_sample() -> None:
    assert set(KINDS) == set(get_args(CatalogObject))
    # An operator cannot be renamed or moved, and so has tests of its own.
    assert {*SAMPLES, "Operator"} == {class_.__name__ for class_ in get_args(SchemaObject)}


@pytest.mark.slow
def test_drop_names_what_depends_on_the_object_and_cascade_drops_it(db: phantomdb.Database, sample: Sample) -> None:
    drop = f"DROP {sample.keyword} s.it{sample.arguments}"
    assert any("user_" in str(text) for text in column(db, DEPENDENTS))
    for text in (drop, "DROP SCHEMA s"):
        error = refusal(db, text)
        assert error.sqlstate == "2BP01" and "user_" in str(error)
    db.sql(f"{drop} CASCADE")
    assert not any(
        "user_" in str(text)
        for text in column(db, "SELECT pg_describe_object(classid, objid, objsubid) FROM pg_depend")
    )
    assert refusal(db, drop).sqlstate in ("42P01", "42704", "42883")
    for missing in ("s.it", "nowhere.it"):
        db.sql(f"DROP {sample.keyword} IF EXISTS {missing}{sample.arguments}")
    db.sql("DROP SCHEMA s")


@pytest.mark.slow
def test_an_object_keeps_its_comment_and_users_under_a_new_name(db: phantomdb.Database, sample: Sample) -> None:
    keyword, arguments = sample.keyword, sample.arguments
    db.sql(f"COMMENT ON {keyword} s.it{arguments} IS 'noted'")
    db.sql(f"ALTER {keyword} s.it{arguments} RENAME TO moved; ALTER {keyword} s.moved{arguments} SET SCHEMA t")
    (described,) = column(
        db, "SELECT pg_describe_object(classoid, objoid, 0) FROM pg_description WHERE description = 'noted'"
    )
    assert "moved" in str(described)
    db.sql(f"DROP SCHEMA s; ALTER {keyword} t.moved{arguments} OWNER TO postgres")
    assert "user_" in str(refusal(db, f"DROP {keyword} t.moved{arguments}"))
    db.sql(f"CREATE SCHEMA s; {sample.create}; ALTER {keyword} t.moved{arguments} RENAME TO it")
    assert refusal(db, f"ALTER {keyword} t.it{arguments} SET SCHEMA s").sqlstate in ("42P07", "42710", "42723")


def test_types_that_depend_on_each_other_are_dropped_together(db: phantomdb.Database) -> None:
    db.sql("CREATE TYPE mood AS ENUM ('a'); CREATE DOMAIN feeling AS mood; CREATE TYPE pair AS (a mood)")
    db.sql("DROP TYPE mood, pair, feeling")
    assert column(db, "SELECT typname FROM pg_type WHERE typnamespace = 'public'::regnamespace") == []


def test_cascade_spares_a_view_that_does_not_read_the_column(db: phantomdb.Database) -> None:
    db.sql("""CREATE TYPE mood AS ENUM ('a'); CREATE TABLE person (id int, mood mood) PARTITION BY LIST (id);
        CREATE TABLE first PARTITION OF person FOR VALUES IN (1); INSERT INTO person VALUES (1, 'a');
        CREATE VIEW ids AS SELECT id FROM person; CREATE VIEW moods AS SELECT mood FROM person;
        DROP TYPE mood CASCADE""")
    assert list(db.sql("SELECT * FROM ids, first")) == [(1, 1)]
    assert refusal(db, "TABLE moods").sqlstate == "42P01"


def test_functions_and_other_types_follow_the_fields_of_a_composite_type(db: phantomdb.Database) -> None:
    db.sql("""CREATE TYPE spec AS (name text, tries int); CREATE TYPE job AS (id int, spec spec);
        CREATE FUNCTION total(specs spec[]) RETURNS bigint LANGUAGE plpgsql
            AS 'BEGIN RETURN (SELECT sum(tries) FROM unnest(specs)); END';
        CREATE FUNCTION specs() RETURNS SETOF spec LANGUAGE plpgsql
            AS $$DECLARE one spec; BEGIN one.tries := 3; RETURN NEXT one; END$$;
        SELECT total(ARRAY[('a', 2)::spec]), specs(); CREATE VIEW tries AS SELECT tries FROM specs()""")
    change = "ALTER TYPE spec ALTER ATTRIBUTE tries TYPE smallint, DROP ATTRIBUTE name, ADD ATTRIBUTE note text"
    assert "view tries" in str(refusal(db, change))
    db.sql(f"DROP VIEW tries; {change}")
    assert list(db.sql("SELECT total(ARRAY[(2, 'a')::spec]), * FROM specs()")) == [(2, 3, None)]
    assert column(db, "SELECT pg_typeof(((NULL::job).spec).tries)::text") == ["smallint"]
