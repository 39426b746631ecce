"""CREATE DATABASE ... TEMPLATE: the copy has all of the template, and refers to nothing in it."""

from __future__ import annotations

import re
from collections.abc import Iterator
from inspect import get_annotations

import pytest
from msgspec import Struct

import phantomdb
from phantomdb.core.errors import PhantomError
from phantomdb.query.catalog import objects
from phantomdb.query.catalog.kinds import KINDS
from phantomdb.query.catalog.templates import ID_FIELDS, PAIR_FIELDS

SETUP = """
    CREATE TYPE mood AS ENUM ('sad', 'glad'); CREATE TYPE pair AS (a integer, b mood);
    CREATE DOMAIN positive AS integer CHECK (VALUE > 0);
    CREATE SCHEMA other; CREATE SEQUENCE other.ticket; ALTER SEQUENCE other.ticket RESTART 100;
    CREATE FUNCTION doubled(n positive) RETURNS integer LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN 2 * n; END';
    CREATE TABLE item (id serial PRIMARY KEY, name text UNIQUE, size positive, mood mood, both_ pair, note text,
                       ticket bigint DEFAULT nextval('other.ticket'));
    CREATE INDEX ON item (doubled(size));
    CREATE TABLE log (name text);
    CREATE FUNCTION logged() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN INSERT INTO log VALUES (NEW.name); RETURN NEW; END';
    CREATE TRIGGER logs AFTER INSERT ON item FOR EACH ROW EXECUTE FUNCTION logged();
    CREATE TABLE other.sale (item integer REFERENCES item ON DELETE CASCADE, year integer) PARTITION BY LIST (year);
    CREATE TABLE other.old PARTITION OF other.sale FOR VALUES IN (1999); CREATE INDEX ON other.sale (item);
    CREATE VIEW sold AS SELECT name, doubled(size), sale.tableoid::regclass::text AS part,
        (SELECT last_value FROM other.ticket) FROM item JOIN other.sale ON item = id;
    CREATE VIEW own WITH (security_invoker) AS SELECT name FROM sold;
    INSERT INTO item (name, size, mood, both_, note) VALUES ('a', 1, 'glad', (1, 'sad'), repeat('x', 10000));
    INSERT INTO other.sale VALUES (1, 1999);
    CREATE MATERIALIZED VIEW counted AS SELECT count(*) FROM item;
    ALTER TABLE item ENABLE ROW LEVEL SECURITY; GRANT SELECT ON item, log TO clerk;
    CREATE POLICY seen ON item USING (name IN (SELECT name FROM log WHERE name <> 'a'));
    ANALYZE
"""
ADD = "INSERT INTO item (name, size, mood) VALUES ('b', 2, 'sad') RETURNING id, ticket"


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE DATABASE model; CREATE ROLE clerk")
        with db.session("model") as model:
            model.sql(SETUP)
        yield db


def state_of(session: phantomdb.Database, text: str) -> str:
    with pytest.raises(PhantomError) as caught:
        session.sql(text)
    return caught.value.sqlstate


@pytest.mark.slow
def test_the_copy_works_after_its_template_is_dropped(db: phantomdb.Database) -> None:
    db.sql("CREATE DATABASE own TEMPLATE model")
    db.sql("DROP DATABASE model")
    with db.session("own") as own, db.session("own", role="clerk") as clerk:
        assert own.sql(ADD).fetchone() == (2, 101)
        assert own.sql("SELECT * FROM sold").fetchall() == [("a", 2, "other.old", 101)]
        assert own.sql("SELECT name FROM own UNION ALL SELECT name FROM log").fetchall() == [("a",), ("a",), ("b",)]
        assert own.sql("SELECT length(note), (both_).b FROM item WHERE doubled(size) = 2").fetchone() == (10000, "sad")
        assert clerk.sql("SELECT name FROM item").fetchall() == [("b",)]
        assert state_of(own, ADD) == "23505"
        assert state_of(own, "UPDATE item SET size = 0") == "23514"
        assert state_of(own, "DROP TYPE mood") == state_of(own, "DROP DOMAIN positive") == "2BP01"
        own.sql("ALTER TYPE mood ADD VALUE 'calm'; UPDATE item SET mood = 'calm'; REFRESH MATERIALIZED VIEW counted")
        assert own.sql("SELECT * FROM counted").scalar() == 2
        own.sql("DELETE FROM item")
        assert own.sql("SELECT count(*) FROM other.old").scalar() == 0
    db.verify()


def test_the_template_stays_as_it_was(db: phantomdb.Database) -> None:
    db.sql("CREATE DATABASE own WITH TEMPLATE = model STRATEGY file_copy")
    with db.session("own") as own:
        own.sql(ADD)
    db.sql("DROP DATABASE own")
    with db.session("model") as model:
        assert model.sql(ADD).fetchone() == (2, 101)
        assert model.sql("SELECT count(*) FROM log").scalar() == 2
    db.verify()


def test_the_open_database_is_copied_without_temporary_tables_or_further_grants(db: phantomdb.Database) -> None:
    db["person"].insert_one({"_id": 1})
    db.sql("CREATE TEMP TABLE scratch (id integer); ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO clerk")
    db.sql("CREATE DATABASE own TEMPLATE main")
    with db.session("own") as own, db.session("own", role="clerk") as clerk:
        assert own.sql("SELECT count(*) FROM person").scalar() == 1
        assert (state_of(own, "TABLE scratch"), state_of(clerk, "TABLE person")) == ("42P01", "42501")
        own.sql("CREATE TABLE later (id integer)")
        assert clerk.sql("TABLE later").fetchall() == []


def test_a_sequence_that_is_restarted_in_the_same_transaction_is_not_shared(db: phantomdb.Database) -> None:
    db.sql("CREATE SEQUENCE ticket")
    db.sql("ALTER SEQUENCE ticket RESTART 50; CREATE DATABASE own TEMPLATE main; SELECT nextval('ticket')")
    with db.session("own") as own:
        assert [one.sql("SELECT nextval('ticket')").scalar() for one in (own, own, db)] == [50, 51, 51]


def test_mistakes_have_postgresqls_codes(db: phantomdb.Database) -> None:
    assert state_of(db, "CREATE DATABASE own TEMPLATE nothing") == "3D000"
    assert state_of(db, "CREATE DATABASE model TEMPLATE main") == "42P04"
    with db.session(role="writer") as writer:
        assert state_of(writer, "CREATE DATABASE own TEMPLATE model") == "42501"
    db.sql("CREATE DATABASE empty TEMPLATE DEFAULT")


def test_each_number_in_a_definition_is_renumbered_or_known_to_be_no_id() -> None:
    """Whoever adds a field with an id must add it to ID_FIELDS, or a copy would refer to its template."""
    no_ids = """Grant.column Column.id IndexColumn.column IndexColumn.path Index.included
        ForeignKey.columns ForeignKey.target_columns Place.column Place.path TriggerStep.column TriggerStep.otherwise
        Trigger.columns Bound.modulus Bound.remainder Table.primary_key Table.record_columns Table.next_column_id
        Table.spread_by View.column_comments Sequence.start Sequence.increment Sequence.minimum Sequence.maximum
        Sequence.cache Sequence.declared_bits TableStatistics.table TableStatistics.row_count TableStatistics.bytes
        TableStatistics.columns Sequence.restart_counter Transition.space ForeignKey.set_on_delete
        Cap.size Cap.count View.defaults Table.spread_paths Function.out_positions
        Database.connection_limit RoleDefinition.connection_limit SearchConfiguration.mappings"""
    kinds = [kind for kind in vars(objects).values() if isinstance(kind, type) and issubclass(kind, Struct)]
    others = {
        f"{kind.__name__}.{name}"
        for kind in kinds
        if kind.__module__ == objects.__name__
        for name, annotation in get_annotations(kind).items()
        if re.search(r"\bint\b", annotation)
        and name not in (*ID_FIELDS.get(kind, ("id", "schema") if kind in KINDS else ()), *PAIR_FIELDS.get(kind, ()))
    }
    assert others == set(no_ids.split())
