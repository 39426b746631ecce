"""Types that share their storage with another one keep their own rules. The expected values are PostgreSQL 15's."""

from __future__ import annotations

import io
from collections.abc import Iterator
from pathlib import Path

import pytest

import phantomdb
from phantomdb.query.errors import QueryError


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as db:
        db.sql("""CREATE TYPE state AS ENUM ('open', 'closed'); CREATE TYPE door AS ENUM ('closed', 'open');
            CREATE DOMAIN amount AS int CHECK (VALUE >= 0);
            CREATE TABLE ticket (state state PRIMARY KEY, price amount); INSERT INTO ticket VALUES ('open', 1)""")
        yield db


@pytest.mark.parametrize(
    ("type_", "given", "stored"),
    [
        ("oid", "-1", "4294967295"),
        ("name", "é" * 40, "é" * 31),
        ('"char"', "\\101", "A"),
        ("regclass", "ticket", "ticket"),
    ],
)
def test_constants_parameters_and_files_are_read_alike(
    db: phantomdb.Database, type_: str, given: str, stored: str
) -> None:
    db.sql(f"CREATE TABLE t (x {type_}); INSERT INTO t VALUES ('{given}')")
    for _ in range(3):
        db.sql("INSERT INTO t VALUES (?)", [given])
    db.sql("COPY t FROM ? (FORMAT csv)", [io.BytesIO(given.encode())])
    assert db.sql("SELECT x::text FROM t").fetchall() == [(stored,)] * 5


@pytest.mark.parametrize(
    ("statement", "code"),
    [
        ("SELECT 5000000000::oid", "22003"),
        ("SELECT (price + 5000000000)::oid FROM ticket", "22003"),
        ('SELECT 300::"char"', "22003"),
        ("SELECT 'open'::state UNION SELECT 'open'::door", "42846"),
        ("CREATE TABLE gate (door door REFERENCES ticket)", "42804"),
        ("PREPARE p (amount) AS SELECT $1; EXECUTE p (-1)", "23514"),
        ("""SELECT * FROM jsonb_to_record('{"a": -1}') AS r (a amount)""", "23514"),
    ],
)
def test_what_the_type_cannot_hold_is_refused(db: phantomdb.Database, statement: str, code: str) -> None:
    with pytest.raises(QueryError) as raised:
        db.sql(statement)
    assert raised.value.sqlstate == code


def test_pg_typeof_names_a_domain(db: phantomdb.Database) -> None:
    types = db.sql("SELECT pg_typeof(price), pg_typeof('{1}'::amount[]), pg_typeof(price + 1) FROM ticket")
    assert types.fetchall() == [("amount", "amount[]", "integer")]


def test_a_column_of_regclass_shows_the_current_name(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path / "db") as db:
        db.sql("CREATE TABLE a (); CREATE TABLE audited (name regclass PRIMARY KEY)")
        assert db.sql("INSERT INTO audited VALUES ('a') RETURNING name").scalar() == "a"
        db.sql("ALTER TABLE a RENAME TO b")
    with phantomdb.open(tmp_path / "db") as db:
        found = db.sql("SELECT name, format('%s', name), relname FROM audited JOIN pg_class c ON c.oid = name")
        assert found.fetchall() == [("b", "b", "b")]
