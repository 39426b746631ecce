"""The system tables between the statements of a migration: what is kept is current, and a key finds all its rows."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

import phantomdb
from phantomdb.frontends.sql import system
from phantomdb.frontends.sql.system import objects, oids
from phantomdb.frontends.sql.system.members import Member
from phantomdb.query.types import user_oids

pytestmark = pytest.mark.slow

MIGRATION = """
CREATE SCHEMA s; CREATE TYPE mood AS ENUM ('sad', 'ok'); CREATE DOMAIN code AS text DEFAULT 'x' CHECK (VALUE <> '')
CREATE TABLE s.customer (id serial PRIMARY KEY, name text NOT NULL UNIQUE, feels mood, mark code)
CREATE TABLE sale (id int GENERATED ALWAYS AS IDENTITY, buyer int REFERENCES s.customer, day date CHECK (id > 0))
CREATE VIEW best AS SELECT id, name FROM s.customer GROUP BY id; COMMENT ON COLUMN sale.day IS 'of the order'
CREATE TABLE log (at int PRIMARY KEY, buyer int REFERENCES s.customer) PARTITION BY RANGE (at)
CREATE TABLE old PARTITION OF log FOR VALUES FROM (0) TO (9) PARTITION BY RANGE (at)
CREATE TABLE oldest PARTITION OF old FOR VALUES FROM (0) TO (3); CREATE INDEX ON log (buyer)
CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END'
CREATE TRIGGER touched BEFORE UPDATE ON log FOR EACH ROW EXECUTE FUNCTION touch()
CREATE POLICY own ON sale USING (true)
ALTER TABLE s.customer RENAME CONSTRAINT customer_pkey TO first; ALTER TABLE s.customer RENAME TO client
ALTER SCHEMA s RENAME TO t; ALTER TYPE mood ADD VALUE 'glad'; ALTER DOMAIN code DROP DEFAULT
CREATE ROLE clerk; GRANT SELECT (day), INSERT ON sale TO clerk
ALTER TABLE old DETACH PARTITION oldest; ALTER TABLE sale DROP COLUMN buyer
DROP TABLE t.client CASCADE; DROP TABLE log
""".strip().splitlines()
KEYED = [name for name, table in system.all_tables().items() if table.keys]


@pytest.fixture
def database() -> Iterator[Any]:
    with phantomdb.open(":memory:") as opened:
        yield opened


def test_rows_that_were_kept_equal_rows_that_are_made_anew(database: Any) -> None:
    """All columns would make most rows anew, so those that are kept are also read alone."""
    questions = [
        "SELECT oid, relname, relnamespace, relnatts, relhasindex, relacl, relispartition, relchecks FROM pg_class",
        "SELECT attrelid, attname, atttypid, atthasdef, attnotnull, attislocal FROM pg_attribute",
        "SELECT oid, conname, conrelid, conindid, conparentid, confrelid, conkey FROM pg_constraint",
        "SELECT indexrelid, indrelid, indkey FROM pg_index",
        "SELECT oid, typname, typnamespace FROM pg_type",
        *(f"SELECT * FROM pg_{name}" for name in ("depend", "description", "inherits", "trigger", "enum", "opclass")),
    ]
    for statement in MIGRATION:
        database.sql(statement)
        kept = [database.sql(text).fetchall() for text in questions]
        objects._recent.clear()
        assert kept == [database.sql(text).fetchall() for text in questions], statement


def test_a_key_finds_all_rows_that_have_its_value(database: Any) -> None:
    for statement in MIGRATION[:11]:
        database.sql(statement)
    for name in KEYED:
        table = system.all_tables()[name]
        for column in table.keys:
            key = f"{column}::oid" if dict(table.columns)[column].names_object else column
            counted = database.sql(f"SELECT {key}, count(*) FROM {name} GROUP BY 1 ORDER BY 1").fetchall()
            for value, count in counted[:2] + counted[-25:]:
                if value:
                    assert database.sql(f"SELECT count(*) FROM {name} WHERE {key} = ?", [value]).scalar() == count, (
                        name,
                        column,
                        value,
                    )


@pytest.mark.parametrize(
    "question",
    [
        "SELECT attname FROM pg_attribute WHERE attrelid = 't1'::regclass",
        "SELECT attname FROM pg_attribute JOIN pg_class c ON c.oid = attrelid WHERE relname IN ('t1', 'other')",
        "SELECT attname FROM pg_attribute WHERE attrelid = (SELECT oid FROM pg_class WHERE relname = ANY ('{t1}'))",
        """SELECT column_name FROM information_schema.columns
        WHERE (table_schema = 'public' AND table_name = 't1') OR (table_schema = 's' AND table_name = 'other')""",
        """SELECT pg_get_constraintdef(k.oid), obj_description(k.oid) FROM pg_namespace n, pg_constraint k, pg_class c
        WHERE n.oid = relnamespace AND c.oid = conrelid AND nspname = 'public' AND relname = 't1'""",
        "SELECT conname FROM pg_constraint LEFT JOIN pg_class c ON c.oid = conrelid WHERE relname = 't1'",
        "SELECT relname FROM pg_class WHERE relname LIKE 't1\\_pkey'",
        "SELECT relname FROM pg_class WHERE relname ~ '^(t1)$'",
        "SELECT objid::regclass FROM pg_depend WHERE refobjid = 't1'::regclass AND deptype = 'a'",
    ],
)
def test_a_question_about_one_table_touches_no_other(database: Any, monkeypatch: Any, question: str) -> None:
    database.sql("".join(f"CREATE TABLE t{number} (id serial PRIMARY KEY, a text);" for number in range(12)))
    assert database.sql(question).fetchall()
    touched: set[str] = set()
    make, select = Member.__init__, objects.Selection.__init__

    def made(member: Member, catalog: Any, stored: Any, *more: Any) -> None:
        touched.add(stored.name)
        make(member, catalog, stored, *more)

    def selected(selection: objects.Selection, members: Any) -> None:
        touched.update(member.item.name for _, member in members)
        select(selection, members)

    monkeypatch.setattr(Member, "__init__", made)
    monkeypatch.setattr(objects.Selection, "__init__", selected)
    database.sql("ALTER TABLE t2 ADD b int")
    assert not touched
    assert database.sql(question).fetchall()
    assert touched <= {"t1", "t1_id_seq", "t2", "t2_id_seq"}


def test_parts_whose_hashes_collide_keep_distinct_oids(database: Any, monkeypatch: Any) -> None:
    monkeypatch.setattr(oids, "hashed_oid", lambda *_parts: user_oids.HASHED)
    question, before = "SELECT conname, oid FROM pg_constraint", {}
    for statement in ("CREATE TABLE b (n int UNIQUE)", "CREATE TABLE a (n int UNIQUE)", "ALTER TABLE b ADD m int"):
        database.sql(statement)
        now = dict(database.sql(question).fetchall())
        assert before.items() <= now.items() and len(set(now.values())) == len(now)
        before = now


def test_xmin_grows_when_the_catalog_changes(database: Any) -> None:
    question = "SELECT xmin FROM pg_namespace WHERE nspname = 'public'"
    before = database.sql(question).scalar()
    database.sql("COMMENT ON SCHEMA public IS 'ours'")
    assert database.sql(question).scalar() > before
    assert database.sql("SELECT age(?::bigint) > 0", [before]).scalar()


def test_a_view_that_was_stored_with_a_regproc_as_its_name_still_gives_the_name(
    database: Any, monkeypatch: Any
) -> None:
    with monkeypatch.context() as earlier:
        earlier.setattr("phantomdb.frontends.sql.system.table.held_as", lambda type_: type_)
        database.sql("CREATE VIEW readers AS SELECT typname, typinput FROM pg_type")
    assert database.sql("SELECT typinput FROM readers WHERE typname = '_int4'").scalar() == "array_in"
