"""Declared references: made, shown, followed both ways, gone with their tables; older catalogs open."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.catalog.codec import decode, encode
from phantomdb.query.catalog.objects import Table
from phantomdb.query.catalog.references import path_of, relations
from phantomdb.query.errors import QueryError
from tests.support.sql.database import sql_database

pytestmark = pytest.mark.variants("sharded", "workers")

TABLES = """
CREATE TABLE town (id integer PRIMARY KEY, zip text UNIQUE, name text, boss integer REFERENCES town);
CREATE COLLECTION people;
CREATE TABLE visit (day date, person text, town integer REFERENCES town ON DELETE CASCADE,
                    FOREIGN KEY (person) REFERENCES people NOT ENFORCED);
ALTER TABLE people ADD CONSTRAINT home FOREIGN KEY (address.zip) REFERENCES town (zip) NOT ENFORCED;
ALTER TABLE people ADD FOREIGN KEY (friend) REFERENCES people (_id) NOT ENFORCED;
ALTER TABLE town ADD FOREIGN KEY (name) REFERENCES people (address.town) NOT ENFORCED;
"""


@pytest.fixture
def sql() -> Iterator[SqlSession]:
    with sql_database(TABLES) as session:
        yield session


def found(sql: SqlSession, name: str) -> set[tuple[str, str, str, bool, bool]]:
    """(name, from, to, is it enforced, is there one at most)"""
    catalog = sql.session.catalog
    table = catalog.find_table("main", "public", name)
    assert table is not None
    return {
        (
            item.name,
            f"{item.table.name}.{'.'.join(map(str, path_of(item.table, item.places[0])))}",
            f"{item.target.name}.{'.'.join(map(str, path_of(item.target, item.target_places[0])))}",
            item.is_enforced,
            item.is_unique,
        )
        for item in relations(catalog, table)
    }


def test_references_are_found_from_both_ends(sql: SqlSession) -> None:
    home = ("home", "people.address.zip", "town.zip", False, True)
    friend = ("people_friend_fkey", "people.friend", "people._id", False, True)
    person = ("visit_person_fkey", "visit.person", "people._id", False, True)
    name = ("town_name_fkey", "town.name", "people.address.town", False, False)
    assert found(sql, "people") == {home, friend, person, name}
    assert found(sql, "town") == {
        home,
        name,
        ("town_boss_fkey", "town.boss", "town.id", True, True),
        ("visit_town_fkey", "visit.town", "town.id", True, True),
    }
    sql.execute("INSERT INTO visit (person) VALUES ('nobody')")  # nobody asks
    assert sql.execute(
        "SELECT constraint_name FROM information_schema.table_constraints WHERE enforced = 'NO' "
        "ORDER BY constraint_name"
    ).fetchall() == [(item[0],) for item in (home, friend, name, person)]


def test_references_are_dropped_with_what_they_name(sql: SqlSession) -> None:
    sql.execute("ALTER TABLE town RENAME COLUMN zip TO code; ALTER TABLE people RENAME CONSTRAINT home TO house")
    assert ("house", "people.address.zip", "town.code", False, True) in found(sql, "people")
    sql.execute("ALTER TABLE town DROP COLUMN code; ALTER TABLE people DROP CONSTRAINT people_friend_fkey")
    assert {item[0] for item in found(sql, "people")} == {"visit_person_fkey", "town_name_fkey"}
    sql.execute("DROP TABLE people")
    assert {item[0] for item in found(sql, "town")} == {"town_boss_fkey", "visit_town_fkey"}


def test_tables_stored_without_references_are_decoded(sql: SqlSession) -> None:
    table = sql.session.catalog.find_table("main", "public", "visit")
    assert table is not None and decode(encode(table), Table) == table
    assert b"references" not in encode(Table(1, 2, "old", (), (0,), (), 1))  # as it was written then


@pytest.mark.parametrize(
    ("text", "sqlstate"),
    [
        ("ALTER TABLE people ADD FOREIGN KEY (a.b) REFERENCES town", "0A000"),
        ("ALTER TABLE people ADD FOREIGN KEY (a, b) REFERENCES town NOT ENFORCED", "42830"),
        ("ALTER TABLE visit ADD FOREIGN KEY (nothing) REFERENCES town NOT ENFORCED", "42703"),
        ("ALTER TABLE visit ADD FOREIGN KEY (person) REFERENCES town (name.x) NOT ENFORCED", "42703"),
        ("ALTER TABLE town ADD FOREIGN KEY (name) REFERENCES visit NOT ENFORCED", "42704"),
        ("ALTER TABLE people ADD CONSTRAINT home FOREIGN KEY (x) REFERENCES town NOT ENFORCED", "42710"),
        ("ALTER TABLE people ADD FOREIGN KEY (x) REFERENCES town ON DELETE CASCADE NOT ENFORCED", "42601"),
    ],
)
def test_wrong_references_have_their_sqlstates(sql: SqlSession, text: str, sqlstate: str) -> None:
    with pytest.raises(QueryError) as caught:
        sql.execute(text)
    assert caught.value.sqlstate == sqlstate
