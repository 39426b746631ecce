"""No role learns a value that it was never granted, from the time before a column or table was dropped."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import phantomdb
from phantomdb.core.errors import RetryableConflict
from phantomdb.query.errors import InsufficientPrivilege, QueryError, UndefinedColumn

GRANT = "GRANT SELECT ON person TO partner"
MIGRATIONS = [
    f"ALTER TABLE person DROP card; {GRANT}",
    f"ALTER TABLE person DROP card; ALTER TABLE person ADD card text; {GRANT}",
    f"ALTER TABLE person RENAME card TO old; ALTER TABLE person DROP old; {GRANT}",
    f"ALTER TABLE person ALTER card TYPE varchar(2) USING right(card, 2); {GRANT}",
    "ALTER TABLE person DROP card; GRANT staff TO partner",
    "ALTER TABLE person DROP card; GRANT reader TO partner",
    "ALTER TABLE person DROP card; ALTER TABLE person OWNER TO partner",
]
INSERT = "INSERT INTO person VALUES (1, 'Ada', '4111')"


@pytest.fixture
def db(tmp_path: Path) -> Iterator[phantomdb.Database]:
    with phantomdb.open(tmp_path / "db") as database:
        database.sql("""
        CREATE TABLE person (id integer PRIMARY KEY, name text, card text);
        CREATE ROLE partner REPLICATION; GRANT SELECT (id, name) ON person TO partner;
        CREATE ROLE staff REPLICATION; GRANT SELECT ON person TO staff""")
        yield database


def backlog(db: phantomdb.Database, role: str, changes: list[str], tables: list[str] | None) -> list[Any]:
    """The keys and new rows that a consumer gets after these changes."""
    with db.session(role=role) as session:
        session.changes(tables, consumer=role).close()
        for change in changes:
            db.sql(change)
        with session.changes(tables, consumer=role, timeout_s=0) as feed:
            return [(one.key, one.values(one.new)) for batch in feed for one in batch.changes if one.new]


def moment(db: phantomdb.Database) -> str:
    return db.sql("SELECT clock_timestamp()").scalar().isoformat()


@pytest.mark.parametrize("migration", MIGRATIONS)
def test_a_backlog_lacks_a_lost_column_that_was_never_granted(db: phantomdb.Database, migration: str) -> None:
    rows = backlog(db, "partner", [INSERT, migration], ["person"])
    assert rows[0] == ((1,), {"id": 1, "name": "Ada"}) and "4111" not in str(rows)


@pytest.mark.slow
def test_a_client_gets_such_a_backlog_too(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE pay (id integer PRIMARY KEY, card text)")  # it has no grants at the time of its row
    changes = ["INSERT INTO pay VALUES (1, '4111')", "ALTER TABLE pay DROP card; GRANT SELECT ON pay TO partner"]
    with phantomdb.connect(phantomdb.url(db, "phantomdb")) as remote, remote.session(role="partner") as partner:
        partner.changes(None, consumer="partner").close()
        for change in changes:
            db.sql(change)
        with partner.changes(None, consumer="partner") as feed:
            [change] = next(feed).changes
        assert change.values(change.new) == {"id": 1}


def test_a_backlog_keeps_a_dropped_column_that_was_granted(db: phantomdb.Database) -> None:
    rows = backlog(db, "staff", [INSERT, "ALTER TABLE person DROP card"], ["person"])
    assert rows == [((1,), {"id": 1, "name": "Ada", "card": "4111"})]


def test_a_backlog_lacks_a_dropped_table_that_was_never_granted(db: phantomdb.Database) -> None:
    assert backlog(db, "partner", [INSERT, "DROP TABLE person; GRANT staff TO partner"], None) == []


@pytest.mark.parametrize("change", ["DROP card", "DROP CONSTRAINT pay_pkey"])
def test_a_backlog_lacks_an_earlier_key_that_was_never_granted(db: phantomdb.Database, change: str) -> None:
    db.sql("CREATE TABLE pay (card text PRIMARY KEY, id integer)")
    migration = f"ALTER TABLE pay {change}; ALTER TABLE pay ADD PRIMARY KEY (id); GRANT SELECT (id) ON pay TO partner"
    assert backlog(db, "partner", ["INSERT INTO pay VALUES ('4111', 7)", migration], None) == [((7,), {"id": 7})]


@pytest.mark.parametrize("migration", MIGRATIONS)
def test_as_of_lacks_a_lost_column_that_was_never_granted(db: phantomdb.Database, migration: str) -> None:
    db.sql(INSERT)
    then = moment(db)
    db.sql(migration)
    past = f"person AS OF SYSTEM TIME '{then}'"
    with db.session(role="staff") as staff, db.session(role="partner") as partner:
        assert staff.sql(f"SELECT card FROM {past}").scalar() == "4111"
        assert partner.sql(f"SELECT * FROM {past}").fetchall() == [(1, "Ada")]
        with pytest.raises(UndefinedColumn):
            partner.sql(f"SELECT card FROM {past}")
        assert "4111" not in outcome(partner, f"SELECT person::text, to_json(person) FROM {past}")
        assert b"4111" not in partner.graphql(f'{{ person(asOf: "{then}") {{ id card }} }}').json


def outcome(session: Any, text: str) -> str:
    try:
        return str(session.sql(text).fetchall())
    except QueryError as error:
        return f"{error} {error.detail}"


@pytest.mark.parametrize("migration", [*MIGRATIONS, "DROP TABLE person; GRANT staff TO partner"])
def test_a_snapshot_does_not_get_a_lost_column_by_newer_rights(db: phantomdb.Database, migration: str) -> None:
    db.sql(INSERT)
    with db.session(role="partner") as partner:
        partner.sql("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1 FROM pg_class")
        db.sql(migration)
        with pytest.raises(RetryableConflict):
            partner.sql("SELECT card FROM person")


def test_rows_that_a_policy_hid_stay_hidden_in_the_past_once_row_security_is_off(db: phantomdb.Database) -> None:
    db.sql(f"{INSERT}; ALTER TABLE person ENABLE ROW LEVEL SECURITY")
    then = moment(db)
    db.sql("DELETE FROM person; ALTER TABLE person DISABLE ROW LEVEL SECURITY")
    text = f"SELECT card FROM person AS OF SYSTEM TIME '{then}' WHERE id = 1"
    with db.session(role="reader") as reader:
        with pytest.raises(InsufficientPrivilege, match="REPLICATION"):
            reader.sql(text).fetchall()
        assert b"REPLICATION" in reader.graphql(f'{{ person(asOf: "{then}") {{ card }} }}').json
        db.sql("ALTER ROLE reader REPLICATION")
        assert reader.sql(text).scalar() == "4111"


def test_live_queries_and_errors_have_nothing_of_a_dropped_column(db: phantomdb.Database) -> None:
    db.sql(f"{INSERT}; ALTER TABLE person ADD CHECK (name <> ''); GRANT UPDATE (name) ON person TO partner")
    with db.session(role="partner") as partner, partner.live("SELECT id, name FROM person") as live:
        assert "4111" not in outcome(partner, "UPDATE person SET name = ''")
        next(live)
        db.sql(f"{MIGRATIONS[0]}; UPDATE person SET name = 'Bo'")
        assert "4111" not in str(next(live))
        assert "Failing row" in (text := outcome(partner, "UPDATE person SET name = ''")) and "4111" not in text
