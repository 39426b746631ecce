"""A large value is read only when it is asked for, and written only when it changes.

tests/property/test_large_values.py has the random changes.
"""

from __future__ import annotations

import struct
import tarfile
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pyarrow as pa
import pytest

import phantomdb
from phantomdb.core._ext.storage import hash_of
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.errors import CorruptionError, RetryableConflict
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.core.storage.limits import FORMAT_OF_DEFINITIONS, FORMAT_OF_LARGE_VALUES
from phantomdb.core.storage.sharding import rules
from phantomdb.core.storage.sharding.router import ROOT
from phantomdb.query.catalog.keys import LARGE_VALUES, ROWS_PREFIX, id_prefix, id_range
from phantomdb.query.errors import CheckViolation, ForeignKeyViolation, UniqueViolation
from phantomdb.query.tables.agreement import check_tables
from phantomdb.query.tables.changes import watch_rows
from phantomdb.query.tables.layout import TableLayout
from phantomdb.query.tables.sharding import shard_tables
from tests.simulator.local_groups import LocalGroups
from tests.support.paths import TESTS
from tests.support.tables.copied import ask, session_of
from tests.support.tables.large_values import LARGE_BYTES, stored_values
from tests.support.tables.placement import keys_by_place, requests_of, table_of

pytestmark = pytest.mark.slow

A, B, C = (letter * 10_000 for letter in "abc")


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), memtable_bytes=1 << 20, retention_s=0) as database:
        yield database


def create(db: phantomdb.Database, more: str = "") -> None:
    db.sql(f"CREATE TABLE t (id int PRIMARY KEY, n int, body text{more})")
    db.sql("INSERT INTO t (id, n, body) VALUES (1, 0, $1), (2, 0, $2)", [A, B])


def keys_of(db: phantomdb.Database) -> KeySpace:
    return KeySpace(db.store.engine, ROWS_PREFIX)


def values_range(db: phantomdb.Database) -> tuple[bytes, bytes]:
    return id_range(table_of(db, "t").id + LARGE_VALUES)


def verify(db: phantomdb.Database, count: int) -> None:
    assert stored_values(db).total() == count
    db.session().run_statement(check_tables)


@pytest.mark.parametrize(
    "change",
    [
        "UPDATE t SET n = n + 1",
        "UPDATE t SET n = n + 1 RETURNING body",
        "UPDATE t SET n = n + 1, body = body || ''",
        "INSERT INTO t SELECT * FROM t ON CONFLICT (id) DO UPDATE SET n = 1, body = excluded.body",
        "CREATE TRIGGER g BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION same(); UPDATE t SET n = 1",
    ],
)
def test_a_value_that_stays_is_not_written(db: phantomdb.Database, change: str) -> None:
    create(db)
    db.sql("CREATE FUNCTION same() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END'")
    with keys_of(db).snapshot_at(0) as before:
        db.sql(change)
        assert not keys_of(db).changed_since(before.timestamp, *values_range(db))
    assert db.sql("SELECT n, body FROM t ORDER BY id").fetchall() == [(1, A), (1, B)]
    verify(db, 2)


def test_only_those_who_ask_for_a_value_notice_that_it_is_damaged(db: phantomdb.Database) -> None:
    create(db)
    db.sql("CREATE INDEX ON t (md5(body)); CREATE TABLE other (LIKE t)")
    (first, _), (second, _) = keys_of(db).scan(*values_range(db))
    keys_of(db).put(first, C.encode())
    db.sql("CREATE INDEX ON t (n); UPDATE t SET n = id")
    assert ask(db, "SELECT body FROM t WHERE n + 0 = 2", session_of(db, "row")) == [(B,)]
    keys_of(db).delete(second)
    for executor in ("row", "vector"):
        assert ask(db, "SELECT sum(n) FROM t", session_of(db, executor)) == [(3,)]
        for key in (1, 2):
            with pytest.raises(CorruptionError, match="large value"):
                ask(db, f"SELECT body FROM t WHERE id = {key}", session_of(db, executor))
    with pytest.raises(CorruptionError, match="large value"):
        verify(db, 1)
    db.sql("DROP INDEX t_md5_idx; DELETE FROM t WHERE id = 2")
    db.sql("UPDATE t SET body = $1", [A])
    verify(db, 1)
    keys_of(db).put(second, b"left behind")
    with pytest.raises(CorruptionError, match="has 2 large values, its rows have 1"):
        verify(db, 2)


def test_a_row_with_tags_is_never_taken_for_a_record(db: phantomdb.Database) -> None:
    create(db)
    layout = TableLayout(table_of(db, "t"))
    with pytest.raises(CorruptionError):
        layout.record_codec.decode(next(keys_of(db).scan(*layout.range()))[1], layout.missing)


def test_the_format_rises_with_the_first_large_value(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE t (id int PRIMARY KEY, a text, b text)")
    db.sql("INSERT INTO t VALUES (1, $1, $1)", ["x" * LARGE_BYTES])
    db.collection("documents").insert_one({"body": A})
    assert db.store.format == FORMAT_OF_DEFINITIONS
    db.sql("UPDATE t SET a = a || 'x'")
    assert db.store.format == FORMAT_OF_LARGE_VALUES
    verify(db, 1)


def test_values_stay_in_their_rows_until_all_nodes_can_read_them(db: phantomdb.Database) -> None:
    db.store.allowed_format = lambda: FORMAT_OF_DEFINITIONS
    create(db)
    db.sql("UPDATE t SET n = 1; CREATE TABLE loaded (body text)")
    db.load("loaded", pa.table({"body": [A]}))
    assert db.store.format == FORMAT_OF_DEFINITIONS
    verify(db, 0)
    del db.store.allowed_format
    db.sql("UPDATE t SET n = 2 WHERE id = 1")
    verify(db, 1)
    assert db.sql("SELECT n, body FROM t ORDER BY id").fetchall() == [(2, A), (1, B)]


def test_the_sample_has_the_documented_bytes_and_can_be_changed(tmp_path: Path) -> None:
    with tarfile.open(TESTS / "samples" / "large-values-format-7.tar.xz") as archive:
        archive.extractall(tmp_path, filter="data")
    note, content = b"n" * 9000, bytes(range(256)) * 200
    with phantomdb.open(tmp_path / "db") as db:
        number = table_of(db, "file").id
        tags = [struct.pack("<BHIQ", 3, *tag, len(value), hash_of(value)) for *tag, value in [(1, note), (2, content)]]
        assert keys_of(db).get(id_prefix(number) + b"both\0") == b"".join(tags) + b"\x1c\x06\x01\x01\x04"
        assert keys_of(db).get(id_prefix(number + 2**31) + b"both\0\0\2") == content
        db.sql("UPDATE file SET name = upper(name)")
        assert db.sql("SELECT * FROM file ORDER BY name").fetchall() == [
            ("BOTH", 4, note.decode(), content),
            ("NONE", 4, "short", b""),
            ("ONE", 3, None, b"c" * 8193),
        ]
        verify(db, 3)


def test_values_of_every_kind_of_any_size_come_back(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE t (b bytea, j jsonb, a int[], d numeric, size int GENERATED ALWAYS AS (length(b)) STORED)")
    row = A.encode(), {"name": "x", "body": B}, list(range(5000)), 7**20_000
    db.sql("INSERT INTO t VALUES ($1, $2, $3, $4)", row)
    verify(db, 4)
    assert db.sql("SELECT * FROM t").fetchall() == [(*row, len(A))]
    for executor in ("row", "vector"):
        assert ask(db, "SELECT j ->> 'name', a[5000] FROM t", session_of(db, executor)) == [("x", 4999)]
    assert db.sql("SELECT pg_relation_size('t')").scalar() > 4 * LARGE_BYTES
    assert db.collection("t").find_one({"j.name": "x"}, {"b": 1, "_id": 0}) == {"b": A.encode()}
    assert db.graphql("{ t { j } }").data == {"t": [{"j": row[1]}]}


def test_a_row_with_the_longest_key_keeps_its_values(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE t (id text PRIMARY KEY, body text)")
    rows = [("k" * size, A) for size in (65_529, 65_530, 65_531)]
    for row in rows:
        db.sql("INSERT INTO t VALUES ($1, $2)", row)
    assert db.sql("SELECT * FROM t ORDER BY id").fetchall() == rows
    verify(db, 1)


def test_constraints_compare_large_values(db: phantomdb.Database) -> None:
    create(db, " UNIQUE, CHECK (n < 5)")
    db.sql("CREATE TABLE child (id int PRIMARY KEY, n int, body text REFERENCES t (body) ON UPDATE CASCADE)")
    db.sql("INSERT INTO child VALUES (1, 0, $1)", [A])
    for change, error in [
        ("UPDATE t SET body = (SELECT min(body) FROM t)", UniqueViolation),
        ("DELETE FROM t WHERE id = 1", ForeignKeyViolation),
        ("UPDATE child SET body = body || 'x'", ForeignKeyViolation),
        ("UPDATE t SET n = 5 WHERE id = 1", CheckViolation),
    ]:
        with pytest.raises(error) as caught:
            db.sql(change)
        assert "aaaa" in caught.value.detail
    db.sql("UPDATE t SET body = CASE id WHEN 1 THEN $1 ELSE $2 END, id = 3 - id", [C, A])
    assert db.sql("SELECT id, body FROM t JOIN child USING (body, id)").fetchall() == []
    assert db.sql("SELECT t.id, body FROM t JOIN child USING (body)").fetchall() == [(2, C)]
    verify(db, 3)


def test_triggers_get_the_old_and_the_new_values_also_in_a_move_between_partitions(db: phantomdb.Database) -> None:
    db.sql("""CREATE TABLE t (id int, body text) PARTITION BY RANGE (id);
        CREATE TABLE log (event text, old text, new text);
        CREATE TABLE low PARTITION OF t FOR VALUES FROM (0) TO (10); CREATE TABLE high PARTITION OF t DEFAULT;
        CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql
            AS 'BEGIN INSERT INTO log VALUES (TG_OP, OLD.body, NEW.body); RETURN NULL; END';
        CREATE TRIGGER g AFTER UPDATE OR INSERT OR DELETE ON t FOR EACH ROW EXECUTE FUNCTION note()""")
    with db.transaction():
        db.sql("INSERT INTO t VALUES (1, $1)", [A])
        db.sql("UPDATE t SET body = $1", [B])
        db.sql("UPDATE t SET id = 11")
    assert db.sql("SELECT * FROM log").fetchall() == [
        ("INSERT", None, A),
        ("UPDATE", A, B),
        ("DELETE", B, None),
        ("INSERT", None, B),
    ]
    db.sql("DROP TABLE log, low; DROP TRIGGER g ON t; ALTER TABLE t DETACH PARTITION high")
    assert db.sql("SELECT * FROM high").fetchall() == [(11, B)]
    verify(db, 1)


def test_a_delete_removes_the_values_that_its_own_trigger_has_added(db: phantomdb.Database) -> None:
    db.sql("""CREATE TABLE t (id int PRIMARY KEY, body text); INSERT INTO t VALUES (1, ''), (2, '');
        CREATE FUNCTION grow() RETURNS trigger LANGUAGE plpgsql
            AS $$BEGIN UPDATE t SET body = repeat('x', 9000); RETURN NULL; END$$;
        CREATE TRIGGER g BEFORE DELETE ON t EXECUTE FUNCTION grow(); DELETE FROM t WHERE id = 1""")
    verify(db, 1)


def test_values_go_with_their_column_table_and_database(db: phantomdb.Database) -> None:
    create(db)
    db.sql("CREATE DATABASE twin TEMPLATE main")
    assert db.session("twin").sql("SELECT body FROM t ORDER BY id").fetchall() == [(A,), (B,)]
    db.sql("DROP DATABASE twin")
    with closing(db.session()) as session:
        session.sql("CREATE TEMPORARY TABLE brief AS SELECT * FROM t")
        assert stored_values(db).total() == 4
    db.sql("ALTER TABLE t DROP body, ADD body text DEFAULT repeat('c', 10000)")
    assert db.sql("SELECT * FROM t ORDER BY id").fetchall() == [(1, 0, C), (2, 0, C)]
    verify(db, 2)
    db.sql("UPDATE t SET body = 'short'")
    verify(db, 0)


@pytest.mark.parametrize("level", ["SERIALIZABLE", "REPEATABLE READ"])
@pytest.mark.parametrize("change", ["UPDATE t SET n = 1", "DELETE FROM t"])
def test_a_change_conflicts_with_that_of_a_value_which_it_has_not_read(
    db: phantomdb.Database, level: str, change: str
) -> None:
    create(db, ", more text")
    sql = session_of(db, None)
    sql.execute(f"BEGIN ISOLATION LEVEL {level}; SELECT count(*) FROM t")
    db.sql("UPDATE t SET body = $1, more = $1", [C])
    db.compact()
    assert ask(db, "SELECT body FROM t ORDER BY id", sql) == [(A,), (B,)]
    with pytest.raises(RetryableConflict):
        sql.execute(f"{change}; COMMIT")
    verify(db, 4)


@pytest.mark.parametrize("executor", ["row", "vector"])
def test_a_cursor_keeps_the_values_of_its_moment(db: phantomdb.Database, executor: str) -> None:
    db.sql("CREATE TABLE t (id int PRIMARY KEY, body text)")
    db.sql("INSERT INTO t SELECT i, $1 FROM generate_series(1, 1200) i", [A])
    sql = session_of(db, executor)
    sql.execute("BEGIN ISOLATION LEVEL READ COMMITTED")
    sql.execute("UPDATE t SET body = $1 WHERE id % 3 = 0", [B])
    sql.execute("DECLARE c NO SCROLL CURSOR FOR SELECT id, body FROM t")
    rows = ask(db, "FETCH 1 FROM c", sql)
    db.sql("UPDATE t SET body = $1 WHERE id % 3 = 1", [C])
    sql.execute("UPDATE t SET body = $1 WHERE id % 3 <> 1", [C])
    db.compact()
    assert sorted(rows + ask(db, "FETCH ALL FROM c", sql)) == [(i, A if i % 3 else B) for i in range(1, 1201)]


def test_a_transaction_that_spills_reads_and_moves_its_own_values(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path, memtable_bytes=1 << 20, value_threshold_bytes=32768, durability="none") as db:
        db.sql("CREATE TABLE t (id int PRIMARY KEY, body text)")
        with db.transaction():
            db.sql("INSERT INTO t SELECT i, i || $1 FROM generate_series(1, 200) i", [A])
            assert list(tmp_path.glob("*.run"))
            db.sql("UPDATE t SET id = id + 1; ALTER TABLE t ALTER id TYPE numeric")
            assert db.sql("DELETE FROM t WHERE id = 8 RETURNING body").scalar() == "7" + A
        assert db.sql("SELECT count(*) FROM t WHERE body = id - 1 || $1", [A]).scalar() == 199
        verify(db, 199)


def test_groups_compute_with_their_values_and_those_of_the_transaction(db: phantomdb.Database) -> None:
    with closing(LocalGroups(db.store, 2)) as groups:
        db.sql("CREATE TABLE t (id int PRIMARY KEY, body text) PARTITION BY HASH (id)")
        db.sql("INSERT INTO t SELECT i, CASE WHEN i <= 20 THEN $1 END FROM generate_series(1, 5000) i", [A])
        shard_tables(db.queries.tables)
        db.sql("ANALYZE")
        assert ROOT not in keys_by_place(groups, table_of(db, "t").id + LARGE_VALUES)
        with db.transaction():
            db.sql("UPDATE t SET body = body || 'x' WHERE id = 1")
            assert db.sql("SELECT sum(length(body)) FROM t").scalar() == 200_001
            assert requests_of(groups, lambda: db.sql("SELECT sum(length(body)) FROM t").scalar()) == {
                "trip": 1,
                "read": 2,
            }


@pytest.mark.parametrize("executor", ["row", "vector"])
def test_a_scan_asks_the_groups_for_many_values_at_once(db: phantomdb.Database, executor: str) -> None:
    with closing(LocalGroups(db.store, 2)) as groups:
        shard_tables(db.queries.tables)
        db.sql("CREATE TABLE t (id int PRIMARY KEY, a text, b text) PARTITION BY HASH (id)")
        db.sql("INSERT INTO t SELECT i, CASE WHEN i % 5 > 0 THEN i || $1 END, $2 FROM generate_series(1, 15) i", [A, B])
        sql, found = session_of(db, executor), list[object]()
        sql.execute("SELECT * FROM t")
        db.sql("UPDATE t SET b = $1", [C])
        assert requests_of(groups, lambda: found.extend(ask(db, "SELECT * FROM t", sql)))["trip"] < 10
        assert sorted(found) == [(i, f"{i}{A}" if i % 5 else None, C) for i in range(1, 16)]


def test_a_feed_gives_values_that_a_commit_has_kept_and_no_rows_that_it_has_only_passed_through(
    db: phantomdb.Database,
) -> None:
    with closing(LocalGroups(db.store, 2)):
        shard_tables(db.queries.tables)
        db.sql("CREATE TABLE t (id int PRIMARY KEY, n int, body text) PARTITION BY HASH (id)")
        db.sql("INSERT INTO t VALUES (1, 0, $1)", [body := A * 50])  # so large that its commits go in pieces
        batches = watch_rows(db.queries.tables, timeout_s=0)
        db.sql("UPDATE t SET n = 1")
        db.sql("ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (id)")
        db.sql(f"UPDATE t SET body = '{B}'; UPDATE t SET body = '{C}'")
        assert [(change.key, change.new) for batch in batches for change in batch.changes] == [
            ((1,), (1, 1, body)),
            (None, None),
            ((1,), (1, 1, body)),
            ((1,), (1, 1, C)),
        ]


def test_a_table_that_an_earlier_release_has_sharded_keeps_values_in_its_rows(db: phantomdb.Database) -> None:
    with closing(LocalGroups(db.store, 2)) as groups:
        shard_tables(db.queries.tables)
        db.sql("CREATE TABLE t (id int PRIMARY KEY, n int, body text) PARTITION BY HASH (id)")
        number = table_of(db, "t").id + LARGE_VALUES
        KeySpace(db.store.engine, rules.PREFIX).delete(id_prefix(number))
        db.sql("INSERT INTO t VALUES (1, 0, $1)", [A])
        verify(db, 0)
        db.sql("COMMENT ON TABLE t IS 'files'; UPDATE t SET n = 1")
        assert keys_by_place(groups, number).keys() == keys_by_place(groups, table_of(db, "t").id).keys()
        verify(db, 1)
