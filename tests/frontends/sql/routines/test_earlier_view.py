"""What a STABLE function sees of its statement's writes, where PostgreSQL cannot judge: stable_beside_volatile.sql has
the rest."""

from __future__ import annotations

import io
from collections.abc import Iterator
from pathlib import Path

import pytest

import phantomdb
from phantomdb.core.storage.transactions import ISOLATIONS, Isolation
from phantomdb.query import errors as e

SCHEMA = """
CREATE TABLE wide (id integer PRIMARY KEY, n integer, filler text);
CREATE INDEX ON wide (n);
CREATE FUNCTION negated(integer) RETURNS integer LANGUAGE sql AS 'UPDATE wide SET n = -n WHERE id = $1 RETURNING id';
CREATE FUNCTION n_of(integer) RETURNS integer LANGUAGE sql STABLE AS 'SELECT n FROM wide WHERE id = $1';
CREATE FUNCTION having_n(integer) RETURNS bigint LANGUAGE sql STABLE AS 'SELECT count(*) FROM wide WHERE n = $1'"""


@pytest.fixture
def db(tmp_path: Path) -> Iterator[phantomdb.Database]:
    with phantomdb.open(tmp_path, durability="none", memtable_bytes=1 << 20) as database:
        database.sql(SCHEMA)
        yield database


@pytest.mark.slow
@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_writes_that_spill_during_the_statement_stay_hidden(db: phantomdb.Database, isolation: Isolation) -> None:
    with db.transaction(isolation=isolation) as txn:
        txn.sql("INSERT INTO wide SELECT i, i, repeat('x', 5000) FROM generate_series(1, 300) i")
        text = "SELECT min(n_of(id)), sum(having_n(id)) FROM (SELECT negated(i) FROM generate_series(1, 300) i) s(id)"
        assert txn.sql(text).fetchall() == [(1, 300)]
        assert txn.sql("SELECT max(n_of(negated(i))) FROM generate_series(1, 300) i").scalar() == -1
    assert db.sql("SELECT count(*) FROM wide WHERE n = id").scalar() == 300


def test_a_notification_of_the_function_is_sent(db: phantomdb.Database) -> None:
    db.sql("""INSERT INTO wide VALUES (1, 7); CREATE FUNCTION told(integer) RETURNS void LANGUAGE sql STABLE
        AS $$ SELECT pg_notify('news', n::text) FROM wide WHERE id = $1 $$""")
    with db.listen("news") as listener:
        db.sql("SELECT told(negated(1))")
        assert listener.next(10).payload == "7"


def test_a_check_does_not_count_the_rows_of_its_own_load(db: phantomdb.Database) -> None:
    db.sql("ALTER TABLE wide ADD CHECK (having_n(n) < 2)")
    assert db.sql("COPY wide (id, n) FROM ? (FORMAT csv)", [io.BytesIO(b"1,5\n2,5\n3,5\n")]).row_count == 3
    with pytest.raises(e.CheckViolation):  # these are three statements
        db.executemany("INSERT INTO wide VALUES (?, 6)", [[4], [5], [6]])


@pytest.mark.parametrize("has_parent", ["is_there(parent)", "parent IN (SELECT id FROM all_folders)"])
def test_a_policy_admits_no_row_by_one_of_its_own_statement(db: phantomdb.Database, has_parent: str) -> None:
    db.sql(f"""CREATE TABLE folder (id int, parent int); INSERT INTO folder VALUES (1);
        CREATE VIEW all_folders AS TABLE folder;
        CREATE FUNCTION is_there(int) RETURNS bool STABLE LANGUAGE sql AS 'SELECT $1 IN (SELECT id FROM all_folders)';
        CREATE ROLE clerk; GRANT ALL ON folder, all_folders TO clerk; GRANT EXECUTE ON FUNCTION is_there TO clerk;
        ALTER TABLE folder ENABLE ROW LEVEL SECURITY; CREATE POLICY below ON folder WITH CHECK ({has_parent});
        SET ROLE clerk""")
    with pytest.raises(e.InsufficientPrivilege):
        db.sql("INSERT INTO folder VALUES (2, 1), (3, 2)")
    db.sql("BEGIN; INSERT INTO folder VALUES (2, 1); INSERT INTO folder VALUES (4, 1), (3, 2); COMMIT; RESET ROLE")


def test_the_function_may_lock_rows(db: phantomdb.Database) -> None:
    db.sql("""INSERT INTO wide VALUES (1, 7); CREATE FUNCTION locked(integer) RETURNS integer LANGUAGE sql STABLE
        AS 'SELECT n FROM wide WHERE id = $1 FOR UPDATE'""")
    assert db.sql("SELECT locked(negated(1)), locked(1)").fetchall() == [(7, 7)]


@pytest.mark.parametrize(
    "change",
    [
        "UPDATE wide SET filler = 'done' WHERE negated(id) > 0",
        "MERGE INTO wide USING (SELECT 1) s ON negated(id) > 0 WHEN MATCHED THEN UPDATE SET filler = 'done'",
    ],
)
def test_an_update_of_a_row_that_its_query_has_changed_is_refused(db: phantomdb.Database, change: str) -> None:
    db.sql("INSERT INTO wide VALUES (1, 7)")
    with pytest.raises(phantomdb.errors.TriggeredDataChange):
        db.sql(change)
    assert db.sql("SELECT n FROM wide").scalar() == 7


def test_a_scan_between_writes_uses_an_index_over_a_function(db: phantomdb.Database) -> None:
    db.sql("""CREATE FUNCTION share(integer) RETURNS integer LANGUAGE plpgsql IMMUTABLE
            AS 'BEGIN RETURN 1000 / $1; EXCEPTION WHEN division_by_zero THEN RETURN 0; END';
        INSERT INTO wide SELECT i, i FROM generate_series(0, 200) i; CREATE INDEX by_share ON wide (share(n))""")
    text = "SELECT negated(i), (SELECT id FROM wide WHERE share(n) = 1000 / i) FROM generate_series(1, 2) i"
    assert "by_share" in str(db.sql(f"EXPLAIN {text}").fetchall())
    assert db.sql(text).fetchall() == [(1, 1), (2, 2)]
    assert db.sql("SELECT negated(3), (SELECT count(*) FROM wide WHERE share(n) + 0 < 0)").fetchall() == [(3, 2)]
