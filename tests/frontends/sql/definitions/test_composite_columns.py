"""Columns of composite types, where PhantomDB differs from PostgreSQL or has more ways in.
tests/frontends/postgres/test_messages.py compares the rest."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

import phantomdb
from phantomdb.query.errors import FeatureNotSupported, InvalidTextRepresentation

SETUP = """CREATE TYPE unit AS ENUM ('g', 'kg'); CREATE TYPE weight AS (amount numeric(4, 1), unit unit);
           CREATE TABLE item (id integer PRIMARY KEY, weight weight); INSERT INTO item VALUES (1, (10, 'g'))"""


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(SETUP)
        yield database


def test_composite_values_are_checked_on_write_and_survive_reopening(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path) as db:
        db.sql(SETUP)
        for number in (2, 3):
            db.sql("INSERT INTO item VALUES (?, ?)", [number, f"({number},kg)"])
        db.collection("item").insert_one({"id": 4, "weight": "(4,g)"})
        assert not db.graphql('mutation { insertItem(rows: [{id: 5, weight: "(5,g)"}]) { id } }').errors
        with pytest.raises(InvalidTextRepresentation):
            db.sql("INSERT INTO item VALUES (?, ?)", [6, "(6,lb)"])
        assert db.graphql('mutation { insertItem(rows: [{id: 6, weight: "heavy"}]) { id } }').errors
    with phantomdb.open(tmp_path) as db:
        for executor in ("row", "vector"):
            db.sql(f"SET phantomdb.executor = {executor}")
            assert db.sql("SELECT weight FROM item WHERE (weight).amount > 2 ORDER BY weight").fetchall() == [
                ("(3.0,kg)",),
                ("(4.0,g)",),
                ("(5.0,g)",),
                ("(10.0,g)",),
            ]


def test_the_type_of_a_field_changes_with_its_values(db: phantomdb.Database) -> None:
    with pytest.raises(InvalidTextRepresentation):
        db.sql("ALTER TYPE weight ALTER ATTRIBUTE unit TYPE text, ALTER ATTRIBUTE unit TYPE integer")
    db.sql("ALTER TYPE weight ALTER ATTRIBUTE amount TYPE integer")
    assert db.sql("SELECT weight, (weight).amount FROM item").fetchall() == [("(10,g)", 10)]


@pytest.mark.parametrize(
    "text",
    [
        "CREATE TABLE t (c item)",
        "CREATE TYPE o AS (c item[]); CREATE TABLE t (c o)",
        "CREATE TYPE o AS (at timestamptz); ALTER TABLE item ADD c o[]",
        "ALTER TYPE weight ADD ATTRIBUTE at timestamptz",
        "ALTER TYPE unit RENAME VALUE 'g' TO 'gram'",
        "CREATE INDEX ON item (((weight).unit)); ALTER TYPE weight DROP ATTRIBUTE amount",
        "CREATE VIEW v AS SELECT (weight).unit FROM item; ALTER TYPE weight RENAME ATTRIBUTE unit TO u",
    ],
)
def test_what_would_make_stored_values_wrong_is_refused(db: phantomdb.Database, text: str) -> None:
    with pytest.raises(FeatureNotSupported):
        db.sql(text)


@pytest.mark.parametrize("type_", ["weight", "unit", "inet", "timetz", "bit(3)"])
def test_a_text_column_is_checked_when_it_gets_a_type_of_its_own(db: phantomdb.Database, type_: str) -> None:
    db.sql("CREATE TABLE t (c text); INSERT INTO t VALUES ('odd')")
    with pytest.raises(phantomdb.PhantomError, match="odd|binary digit"):
        db.sql(f"ALTER TABLE t ALTER c TYPE {type_} USING c::{type_}")


def test_a_label_inside_the_default_of_a_domain_is_not_renamed() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TYPE mood AS ENUM ('a'); CREATE TYPE pair AS (m mood); CREATE DOMAIN d AS pair DEFAULT '(a)'")
        with pytest.raises(FeatureNotSupported, match="inside a composite type"):
            db.sql("ALTER TYPE mood RENAME VALUE 'a' TO 'b'")
