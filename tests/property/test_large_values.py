"""Random changes of a table with large values, against a model. Every reader sees the model's rows, and the store has
exactly their large values: after rollbacks, changes of the definition, reopening and restoring, with or without groups.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any, NamedTuple

import pyarrow as pa
import pytest

import phantomdb
from phantomdb.backups.places import Folder
from phantomdb.backups.writer import Writer
from phantomdb.query.errors import CheckViolation, UniqueViolation
from phantomdb.query.tables.agreement import check_tables
from phantomdb.query.tables.changes import RowBatch, watch_rows
from phantomdb.query.tables.sharding import shard_tables
from tests.simulator.local_groups import LocalGroups
from tests.support.backups import restored
from tests.support.tables.copied import session_of
from tests.support.tables.large_values import LARGE_BYTES, stored_values
from tests.support.tables.placement import keys_by_place, table_of

pytestmark = [pytest.mark.slow, pytest.mark.own_store("has groups, and writes an archive")]

STEPS, KEYS = 120, 12
COLUMNS = "id, tenant, n, a, b"
LEVELS = ["SERIALIZABLE", "REPEATABLE READ", "READ COMMITTED"]
DEFINITIONS = [  # none of them changes a row
    "ALTER TABLE t ALTER n TYPE bigint USING n + 0",
    "ALTER TABLE t ALTER a TYPE text USING a || ''",
    "ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (id)",
    "ALTER TABLE t PARTITION BY HASH (id)",
    "ALTER TABLE t PARTITION BY HASH (tenant)",
    "CREATE INDEX IF NOT EXISTS of_hash ON t (md5(a))",
    "CREATE INDEX IF NOT EXISTS of_value ON t (b)",
    "CREATE INDEX IF NOT EXISTS of_counter ON t (n)",
    "DROP INDEX IF EXISTS of_hash, of_value, of_counter",
    "CREATE OR REPLACE TRIGGER early BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION same()",
    "CREATE OR REPLACE TRIGGER late AFTER UPDATE OR DELETE ON t FOR EACH ROW EXECUTE FUNCTION same()",
    "DROP TRIGGER IF EXISTS early ON t; DROP TRIGGER IF EXISTS late ON t",
]


class Row(NamedTuple):
    id: int
    tenant: int
    n: int
    a: str | None
    b: str | None


Rows = dict[int, Row]


def count_of_large(rows: Rows) -> int:
    return sum(len(value or "") > LARGE_BYTES for row in rows.values() for value in (row.a, row.b))


def assert_has(db: phantomdb.Database, rows: Rows) -> None:
    assert db.sql(f"SELECT {COLUMNS} FROM t ORDER BY id").fetchall() == sorted(rows.values())
    assert dict(stored_values(db)) == ({table_of(db, "t").id: count} if (count := count_of_large(rows)) else {})
    db.session().run_statement(check_tables)


class Run:
    """`rows`: as the session sees them. `saved`: as they were at BEGIN and at each savepoint."""

    def __init__(self, folder: Path, seed: int, is_sharded: bool) -> None:
        self.folder, self.choose, self.is_sharded = folder, random.Random(seed), is_sharded
        self.rows: Rows = {}
        self.saved: list[Rows] = []
        self.cursor: list[Row] | None = None  # what it has yet to give
        self.place, self.backed_up = Folder(str(folder / "archive")), list[tuple[int, Rows]]()
        self.open()
        self.run(f"""CREATE TABLE t (id int PRIMARY KEY, tenant int, n int CHECK (n >= 0), a text, b text)
                {"PARTITION BY HASH (id)" * is_sharded};
            CREATE FUNCTION same() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END'""")
        self.follow()

    def open(self) -> None:
        self.stack = ExitStack()
        threshold = self.choose.choice([4096, 32768])
        self.db = self.stack.enter_context(
            phantomdb.open(
                self.folder / "db", durability="none", memtable_bytes=1 << 20, value_threshold_bytes=threshold
            )
        )
        self.groups = self.stack.enter_context(closing(LocalGroups(self.db.store, 2))) if self.is_sharded else None
        if self.is_sharded:
            shard_tables(self.db.queries.tables)
        self.sql = session_of(self.db, None)

    def follow(self) -> None:
        """Starts the readers of commits."""
        self.writer = self.stack.enter_context(closing(Writer(self.db.store, self.place)))
        if self.writer.needs_base:
            self.writer.add_base()
        self.db.kv.put(b"later", b"")  # than the base
        self.past, self.fed = [(self.db.timestamp, dict(self.rows))], [dict(self.rows), dict(self.rows)]
        self.feed_ts = self.db.timestamp

    def run(self, text: str, *parameters: object) -> list[Any]:
        result = self.sql.execute(text, list(parameters))
        return result.fetchall() if text.startswith(("SELECT", "FETCH")) or "RETURNING" in text else []

    def value(self) -> str | None:
        """Many have the same size, so that only their bytes tell them apart."""
        size = self.choose.choice([None, 0, 5, LARGE_BYTES, LARGE_BYTES + 1, 9000, 9000, 9000, 40_000])
        return None if size is None else (str(self.choose.randrange(10, 14)) * size)[:size]

    def new_row(self, key: int) -> Row:
        return Row(key, self.choose.randrange(3), 0, self.value(), self.value())

    def some(self) -> tuple[str, list[Row]]:
        """A condition, and the rows that meet it."""
        key, rows = self.choose.randrange(KEYS), sorted(self.rows.values())
        conditions: dict[str, Callable[[Row], bool]] = {
            f"id = {key}": lambda row: row.id == key,
            f"id >= {key}": lambda row: row.id >= key,
            f"n = {key % 2}": lambda row: row.n == key % 2,
            "length(a) > 8500": lambda row: len(row.a or "") > 8500,
        }
        condition = self.choose.choice(list(conditions))
        return condition, list(filter(conditions[condition], rows))

    def refused(self, error: type[Exception], text: str, *parameters: object) -> None:
        if self.saved:
            self.run("SAVEPOINT attempt")
        with pytest.raises(error):
            self.run(text, *parameters)
        if self.saved:
            self.run("ROLLBACK TO attempt; RELEASE attempt")

    # ---- changes

    def upsert(self) -> None:
        for key in self.choose.sample(range(KEYS), 3):
            new, old = self.new_row(key), self.rows.get(key)
            self.run("INSERT INTO t VALUES ($1, $2, $3, $4, $5) ON CONFLICT (id) DO UPDATE SET a = excluded.a", *new)
            self.rows[key] = new if old is None else old._replace(a=new.a)

    def update(self) -> None:
        value = self.value()
        changes: dict[str, Callable[[Row], Row]] = {
            "n = n + 1": lambda row: row._replace(n=row.n + 1),
            "a = $1": lambda row: row._replace(a=value),
            "b = $1, n = n + 1": lambda row: row._replace(b=value, n=row.n + 1),
            "a = b, b = a": lambda row: row._replace(a=row.b, b=row.a),
            "a = a || 'x', b = b": lambda row: row._replace(a=None if row.a is None else row.a + "x"),
            "tenant = tenant + 1": lambda row: row._replace(tenant=row.tenant + 1),
            "id = id + 1": lambda row: row._replace(id=row.id + 1),
            "id = id - 1, a = $1": lambda row: row._replace(id=row.id - 1, a=value),
            "id = 11 - id": lambda row: row._replace(id=11 - row.id),
            "n = 7 - id": lambda row: row._replace(n=7 - row.id),
        }
        change, (condition, old) = self.choose.choice(list(changes)), self.some()
        returning = self.choose.choice(["", f" RETURNING {COLUMNS}"])
        text, parameters = f"UPDATE t SET {change} WHERE {condition}{returning}", [value] * ("$1" in change)
        new, others = list(map(changes[change], old)), {key: row for key, row in self.rows.items() if row not in old}
        if any(row.n < 0 for row in new):
            self.refused(CheckViolation, text, *parameters)
        elif any(row.id in others for row in new):
            self.refused(UniqueViolation, text, *parameters)
        else:
            assert sorted(self.run(text, *parameters)) == (sorted(new) if returning else [])
            self.rows = others | {row.id: row for row in new}

    def merge(self) -> None:
        new = self.new_row(self.choose.randrange(KEYS))
        self.run(
            """MERGE INTO t USING (SELECT $1::int AS id) s ON t.id = s.id
            WHEN MATCHED AND n > 1 THEN DELETE WHEN MATCHED THEN UPDATE SET b = $5
            WHEN NOT MATCHED THEN INSERT VALUES ($1, $2, $3, $4, $5)""",
            *new,
        )
        if (old := self.rows.pop(new.id, None)) is None or old.n <= 1:
            self.rows[new.id] = new if old is None else old._replace(b=new.b)

    def delete(self) -> None:
        (condition, old), returning = self.some(), self.choose.choice(["", f" RETURNING {COLUMNS}"])
        assert sorted(self.run(f"DELETE FROM t WHERE {condition}{returning}")) == (old if returning else [])
        self.rows = {key: row for key, row in self.rows.items() if row not in old}

    def refill(self) -> None:
        if self.cursor is None:
            self.run("TRUNCATE t")
            self.rows = {}
        if not self.saved:
            self.note_commit()
            self.rows = {key: self.new_row(key) for key in range(KEYS)}
            self.db.load("t", pa.Table.from_pylist([row._asdict() for row in self.rows.values()]))

    def define(self) -> None:
        if self.cursor is None:
            self.run(self.choose.choice(DEFINITIONS))

    # ---- transactions

    def begin(self) -> None:
        self.run(
            f"SAVEPOINT s{len(self.saved)}" if self.saved else f"BEGIN ISOLATION LEVEL {self.choose.choice(LEVELS)}"
        )
        self.saved.append(dict(self.rows))

    def end(self) -> None:
        if self.cursor is not None:
            assert self.run("FETCH ALL FROM c") == self.cursor
            self.run("CLOSE c")
            self.cursor = None
        if not self.saved:
            return
        if (level := self.choose.randrange(-2, len(self.saved))) > 0:
            self.run(f"ROLLBACK TO s{level}")
            self.rows, self.saved = dict(self.saved[level]), self.saved[: level + 1]
        else:
            self.run("COMMIT" if level else "ROLLBACK")
            self.rows, self.saved = self.rows if level else self.saved[0], []

    # ---- readers

    def read(self) -> None:
        condition, rows = self.some()
        self.run(f"SET phantomdb.executor = '{self.choose.choice(['row', 'vector'])}'")
        assert self.run(f"SELECT {COLUMNS} FROM t WHERE {condition} ORDER BY id") == rows
        assert self.run("SELECT coalesce(sum(n), 0) FROM t") == [(sum(row.n for row in self.rows.values()),)]
        self.run("RESET phantomdb.executor")
        if self.cursor is not None:
            assert self.run("FETCH 2 FROM c") == self.cursor[:2]
            del self.cursor[:2]
        elif self.saved and self.choose.random() < 0.5:
            self.run(f"DECLARE c NO SCROLL CURSOR FOR SELECT {COLUMNS} FROM t ORDER BY id")
            self.cursor = sorted(self.rows.values())

    def read_past(self) -> None:
        timestamp, rows = self.choose.choice(self.past)
        if self.choose.random() < 0.3:
            self.db.compact()
        found = self.db.sql(f"SELECT {COLUMNS} FROM t AS OF SYSTEM TIME {timestamp} ORDER BY id").fetchall()
        assert found == sorted(rows.values())

    def read_feeds(self) -> None:
        """Both give the last committed rows."""
        for with_old, rows in enumerate(self.fed):
            batches = watch_rows(self.db.queries.tables, None, self.feed_ts, with_old=bool(with_old), timeout_s=0)
            apply(batches, rows, with_old=bool(with_old))
            assert rows == self.past[-1][1]
        self.feed_ts = self.past[-1][0]

    def back_up(self) -> None:
        self.db.kv.put(b"later", b"")  # with groups, db.timestamp is after the last commit
        self.writer.add_changes()
        if self.choose.random() < 0.3:
            self.writer.add_base()
        self.backed_up.append(self.past[-1])

    def reopen(self) -> None:
        if not self.saved:
            self.finish()
            self.stack.close()
            self.open()
            self.follow()

    def note_commit(self) -> None:
        if not self.saved and self.rows != self.past[-1][1]:
            self.past.append((self.db.timestamp, dict(self.rows)))

    def step(self) -> None:
        weights = {self.upsert: 6, self.update: 14, self.merge: 2, self.delete: 2, self.refill: 1, self.define: 3.0}
        weights |= {self.begin: 3, self.end: 4, self.read: 4, self.read_past: 1, self.back_up: 1, self.reopen: 0.5}
        self.choose.choices(list(weights), list(weights.values()))[0]()
        self.note_commit()
        if not self.saved and self.choose.random() < 0.3:
            self.verify()

    def verify(self) -> None:
        assert_has(self.db, self.rows)
        if self.groups is not None:
            table = table_of(self.db, "t")
            rows = keys_by_place(self.groups, table.id)
            for group, keys in keys_by_place(self.groups, table.large_values_id or 0).items():
                assert {key[:-2] for key in keys} <= set(rows[group])

    def finish(self) -> None:
        while self.saved:
            self.end()
        self.note_commit()
        self.verify()
        self.read_feeds()
        self.back_up()
        self.writer.seal()


def apply(batches: Iterator[RowBatch], rows: Rows, *, with_old: bool) -> None:
    for batch in batches:
        for change in batch.changes:
            if change.key is None:
                rows.clear()
                continue
            key: Any = change.key[0]
            old, new = rows.pop(key, None), change.new
            assert not with_old or change.old == old
            if new is not None:
                rows[key] = Row._make(new)


@pytest.mark.parametrize("is_sharded", [False, True], ids=["alone", "sharded"])
@pytest.mark.seeds(3, failed=[6, 11])
def test_no_large_value_is_lost_or_left_behind(tmp_path: Path, seed: int, is_sharded: bool) -> None:
    run = Run(tmp_path, seed, is_sharded)
    try:
        for _ in range(STEPS):
            run.step()
        run.finish()
        run.db.checkpoint(tmp_path / "copy")
        run.run("DROP TABLE t")
        assert not stored_values(run.db)
    finally:
        run.stack.close()
    with phantomdb.open(tmp_path / "copy") as copy:
        assert_has(copy, run.rows)
    for timestamp, rows in run.choose.sample(run.backed_up, min(2, len(run.backed_up))):
        with restored(run.place, timestamp) as copy:
            assert_has(copy, rows)
