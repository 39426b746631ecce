"""A consumer gets the changes of a commit in the order of their writes, wherever the feed reads them."""

from __future__ import annotations

import random
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

import phantomdb
from phantomdb.core.storage.feed import open_feed
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.query._ext.rows.writing import read_marks
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.tables.sharding import shard_tables
from tests.simulator.local_groups import LocalGroups
from tests.support.paths import TESTS

pytestmark = pytest.mark.slow
TABLES = "".join(
    f"CREATE TABLE {name} (id int PRIMARY KEY, n int, body text); CREATE INDEX ON {name} (body) WHERE n < 0;"
    for name in "abc"
)


def changes_of(feed):
    with feed:
        return [(change.table.name, change.old, change.new) for batch in feed for change in batch.changes]


def consumed(db, name="mailer", tables=("a", "b")):
    return changes_of(db.changes(tables, consumer=name, timeout_s=0))


def marks_of(db, text):
    with closing(open_feed(db.store, ROWS_PREFIX, None)) as feed:
        db.sql(text)
        return len(read_marks(feed.next_batch()[1]))


def random_commit(db, rng, rows, steps):
    """Changes the database and its model `rows`, and returns the changes that a consumer must get."""
    changes, places = [], {}  # [table, old, new] of each; by row, the change that further writes go into
    before = dict(rows)
    with db.transaction() as txn:
        for _ in range(steps):
            table, key, n = rng.choice("abc"), rng.randrange(2 * steps), rng.randrange(100, 200)
            old, body = rows.get((table, key)), "x" * rng.choice([1, 1, 1, 3000, 9000])
            if is_undone := rng.random() < 0.1:
                txn.sql("SAVEPOINT s")
            if old is None:
                txn.sql(f"INSERT INTO {table} VALUES (?, ?, ?)", new := (key, n, body))
            elif rng.random() < 0.5:
                txn.sql(f"UPDATE {table} SET n = ? WHERE id = ?", [n, key])
                new = key, n, old[2]
            else:
                txn.sql(f"DELETE FROM {table} WHERE id = ?", [key])
                new = None
            if is_undone:
                txn.sql("ROLLBACK TO s")
                continue
            rows[table, key] = new
            if (table, key) not in places:
                changes.append(places.setdefault((table, key), [table, old, None]))
            if new is None and before.get((table, key)) is None:
                del places[table, key]
                changes.append([table, old, None])
            else:
                places[table, key][2] = new
    return [tuple(change) for change in changes if change[0] != "c"]


@pytest.mark.parametrize(("seed", "commits", "steps"), [(1, 60, 6), (2, 10, 40), (3, 2, 1500)])
def test_the_order_is_that_of_the_writes_at_once_and_after_a_restart(tmp_path: Path, seed, commits, steps) -> None:
    rng, rows = random.Random(seed), {}
    with phantomdb.open(tmp_path, retention_s=0, durability="none", memtable_bytes=1 << 20) as db:
        db.sql(TABLES)
        live = db.changes(["a", "b"], consumer="mailer", timeout_s=0)
        expected = [change for _ in range(commits) for change in random_commit(db, rng, rows, steps)]
        assert bool(db.store.engine.ingests) == (steps > 1000)  # those have spilled
        found = changes_of(live)
    with phantomdb.open(tmp_path) as db:
        db.compact()
        assert consumed(db) == found
    # A row that is deleted and inserted again may stand at either write.
    assert sorted(found, key=repr) == sorted(expected, key=repr)
    assert [one for one in found if None in one] == [one for one in expected if None in one]


def test_only_consumers_get_a_row_that_one_transaction_inserts_and_deletes(opened) -> None:
    db = opened()
    db.sql(f"{TABLES} CREATE TABLE outbox (event jsonb)")
    consumed(db, tables=None)
    plain = db.changes(timeout_s=0)
    db.sql("""INSERT INTO outbox VALUES ('{"n": 1}'); DELETE FROM outbox; INSERT INTO a (id) VALUES (1)""")
    db.sql("INSERT INTO outbox VALUES ('2'); DELETE FROM outbox")
    lasting = ("a", None, (1, None, None))
    assert [len(batch.changes) for batch in plain] == [1]
    plain.close()
    first, second = ([("outbox", None, (event,)), ("outbox", (event,), None)] for event in ({"n": 1}, 2))
    assert consumed(db, tables=None) == [*first, lasting, *second]


def test_a_role_gets_both_or_neither_of_the_changes_of_such_a_row(opened) -> None:
    db = opened()
    db.sql(f"""{TABLES} CREATE ROLE ada REPLICATION; GRANT SELECT ON a, b TO ada;
        ALTER TABLE a ENABLE ROW LEVEL SECURITY; CREATE POLICY shared ON a USING (id IN (SELECT id FROM b))""")
    with db.session(role="ada") as ada:
        consumed(ada, tables=["a"])
        db.sql("INSERT INTO b (id) VALUES (1); INSERT INTO a (id) VALUES (2), (1); DELETE FROM a")
        assert consumed(ada, tables=["a"]) == [("a", None, (1, None, None)), ("a", (1, None, None), None)]


@pytest.mark.parametrize("clause", ["", "PARTITION BY HASH (id)"])
def test_the_commit_that_creates_a_table_keeps_its_order(clause) -> None:
    with phantomdb.open("/db", file_system=MemoryFileSystem()) as db, closing(LocalGroups(db.store, 4)):
        shard_tables(db.queries.tables)
        db.sql("SELECT pg_create_consumer('mailer')")
        db.sql(f"CREATE TABLE a (id int PRIMARY KEY) {clause}; INSERT INTO a VALUES (3), (1), (2)")
        assert [new for _, _, new in consumed(db, tables=["a"])] == [(3,), (1,), (2,)]


def test_sharded_documents_keep_their_order() -> None:
    with phantomdb.open("/db", file_system=MemoryFileSystem()) as db, closing(LocalGroups(db.store, 4)):
        shard_tables(db.queries.tables)
        notes = db.create_collection("note", shard_key={"owner": "hashed"})
        consumed(db, tables=["note"])
        notes.insert_many([{"_id": key, "owner": key % 3} for key in range(9, 0, -1)])
        assert [new[0] for _, _, new in consumed(db, tables=["note"])] == [*range(9, 0, -1)]


def test_documents_keep_their_order(opened) -> None:
    db = opened()
    notes = db.collection("note")
    notes.insert_one({"_id": 0})
    consumed(db, tables=["note"])
    notes.insert_many([{"_id": key} for key in (3, 1, 2)])
    db.close()
    assert [new[0] for _, _, new in consumed(opened(), tables=["note"])] == [3, 1, 2]


def test_only_followed_tables_that_are_written_out_of_order_get_marks(opened) -> None:
    db = opened()
    db.sql(TABLES)
    shuffled = "DELETE FROM {0}; INSERT INTO {0} (id) VALUES (3), (1), (2)".format
    assert not marks_of(db, shuffled("a"))
    with db.transaction() as txn:
        txn.sql("CREATE TEMPORARY TABLE own (id int); SELECT pg_create_consumer('mailer'); INSERT INTO own VALUES (1)")
    assert marks_of(db, shuffled("c"))  # it may yet follow any table
    consumed(db)
    assert marks_of(db, shuffled("a")) and not marks_of(db, shuffled("c"))
    assert not marks_of(db, "UPDATE a SET n = 1; INSERT INTO b (id) SELECT generate_series(1, 100)")
    db.sql("SELECT pg_drop_consumer('mailer')")
    assert not marks_of(db, shuffled("a"))


def test_marks_do_not_pass_for_removals_on_a_full_disk(opened) -> None:
    db = opened()
    db.sql(f"{TABLES} INSERT INTO a (id) VALUES (9)")
    consumed(db)
    db.store.background.reserve.remove(db.store)  # or it would correct the flag
    db.store.control.set_disk_full(True)
    with pytest.raises(phantomdb.errors.DiskFull):
        db.sql("DELETE FROM a; INSERT INTO a (id) VALUES (3), (2), (1)")


def test_the_stored_sample_has_its_order(tmp_path: Path) -> None:
    subprocess.run(["tar", "xf", TESTS / "samples/consumers-format-8.tar.xz", "-C", tmp_path], check=True)
    with phantomdb.open(tmp_path / "db") as db:
        steps = [(old and old[0], new and new[0]) for _, old, new in consumed(db, tables=["item"])]
    assert steps == [(1, 1), (None, 4), (None, 3), (None, 2), (3, None)]
