"""Any history of writes and queries: a column copy gives the answers of the row executor."""

from __future__ import annotations

import contextlib
import datetime
import random
import threading
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pyarrow as pa
import pytest

import phantomdb
from phantomdb.core.errors import PhantomError, RetryableConflict, SnapshotTooOld
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.executors.copies import changes, copy, files, lookups, making, manager, writes
from phantomdb.query.executors.copies.reading import CopyReading
from phantomdb.query.executors.rows import lookups as row_lookups
from phantomdb.query.executors.vector.connections import DuckConnection
from phantomdb.query.loading import load
from phantomdb.query.tables.rows import RowTransaction
from tests.support.shard_everything import shard_everything
from tests.support.tables.copied import ROWS, ask, by_copy, made, session_of

pytestmark = pytest.mark.slow

KEYS = 150
LOCK_TIMEOUT_S = 0.05  # all sessions have one thread, so a wait for another's definition can only time out
START = datetime.datetime(2030, 1, 1, tzinfo=datetime.UTC)
TABLE = "CREATE TABLE h (id int, tag text, a int, x numeric, at timestamptz{})"
PRIMARY_KEYS = (", PRIMARY KEY (id)", ", PRIMARY KEY (tag, id)", "")
QUERIES = (
    "SELECT * FROM h",
    "SELECT count(*) FROM h",
    "SELECT a % 3, count(*), sum(x) FROM h GROUP BY 1",
    "SELECT l.id, r.a FROM h l JOIN h r ON l.a = r.id",
    "SELECT id, a FROM h WHERE a > 40",
    "SELECT min(a), max(a), count(a), max(at) FROM h",
    "SELECT a FROM h ORDER BY a DESC LIMIT 3",
    "SELECT id FROM h WHERE a IS NULL",
)
LOOKUPS = (
    "SELECT * FROM h WHERE a = {n}",
    "SELECT id FROM h WHERE a = 1 AND id <> {n}",
    "SELECT id FROM h WHERE a >= {n}",
    "SELECT id, a FROM h WHERE tag = repeat('t', {n} % 30) AND a < 100",
)
DEFINITIONS = (
    "TRUNCATE h",
    "ALTER TABLE h ADD COLUMN more int DEFAULT {n}",
    "ALTER TABLE h DROP COLUMN more",
    "ALTER TABLE h ALTER COLUMN a TYPE bigint USING a + 1",
    "ALTER TABLE h ALTER COLUMN a TYPE int",
    "CREATE INDEX h_at ON h (at) WITH (expire_after = '1 hour')",
    "DROP INDEX h_at",
)


class Crash(Exception):
    """A step of a copy has failed."""


def takes_locks(rows: RowTransaction) -> bool:
    return rows.transaction.isolation == "read committed"


class History:
    """Three sessions that take turns."""

    def __init__(self, folder: Path, seed: int) -> None:
        self.folder, self.random = folder, random.Random(seed)
        self.now, self.steps_to_failure = START, 0
        self.moments: list[tuple[int, Counter[Any]]] = []
        self.open()
        self.db.sql(TABLE.format(PRIMARY_KEYS[seed % 3]))
        self.load()

    def open(self) -> None:
        self.db = phantomdb.open(
            self.folder, durability="none", sweep_interval_s=0, retention_s=self.random.choice([0.0, 600.0])
        )
        self.db.queries.tables.clock = lambda: self.now
        self.sessions = [session_of(self.db, None) for _ in range(3)]

    def attempt(self, text: str, sql: SqlSession | None = None, *, is_write: bool = True) -> None:
        """Conflicts and statements that do not fit the moment are part of a history."""
        sql = sql or self.random.choice(self.sessions)
        print(self.sessions.index(sql), text)
        for other in self.sessions if is_write else ():  # one thread cannot wait for its own locks
            if (
                other is not sql
                and other.session.in_transaction
                and other.session.run_statement(takes_locks, writes=False)
            ):
                with contextlib.suppress(RetryableConflict):
                    other.execute("COMMIT")
        settings = sql.session.settings
        usual_s, settings.lock_timeout_s = settings.lock_timeout_s, LOCK_TIMEOUT_S
        try:
            sql.execute(text)
        except PhantomError:
            sql.execute("ROLLBACK")
        settings.lock_timeout_s = usual_s

    def row(self, key: int) -> tuple[int, str, int, str, datetime.datetime]:
        digits = self.random.choice(["5"] * 50 + ["0" * 18 + "1"])
        return (
            key,
            "t" * (key % 30),
            self.random.randrange(KEYS),
            f"{key}.{digits}",
            self.now - datetime.timedelta(minutes=self.random.randrange(60)),
        )

    def write(self) -> None:
        key, count = self.random.randrange(KEYS), self.random.choice([1, 1, 3, 10, 70])
        where = f"WHERE id BETWEEN {key} AND {key + count - 1}"
        values = ", ".join(f"'{value}'" for value in self.row(key))
        self.attempt(
            self.random.choice(
                [
                    f"UPDATE h SET a = {self.random.choice([key, count, 'NULL'])} {where}",
                    f"DELETE FROM h WHERE id = {key}",
                    f"UPDATE h SET id = id + {KEYS} WHERE id = {key}",
                    f"UPDATE h SET at = '{self.now}' {where}",
                    f"UPDATE h SET x = x + 1, a = a + {self.random.randrange(2)} WHERE id = {key}",
                    f"UPDATE h SET tag = tag || 'u' WHERE id = {key}",
                    f"INSERT INTO h (id, tag, a, x, at) VALUES ({values}) ON CONFLICT DO NOTHING",
                ]
            )
        )

    def control(self) -> None:
        level = self.random.choice(["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
        self.attempt(
            self.random.choice(
                [f"BEGIN ISOLATION LEVEL {level}; SAVEPOINT s"] * 2 + ["COMMIT", "COMMIT", "ROLLBACK", "ROLLBACK TO s"]
            ),
            is_write=False,
        )

    def define(self) -> None:
        self.attempt(self.random.choice(DEFINITIONS).format(n=self.random.randrange(9)))

    def load(self) -> None:
        for sql in self.sessions:
            self.attempt("COMMIT", sql, is_write=False)
        self.db.sql(self.random.choice(["TRUNCATE h", "DELETE FROM h"]))
        columns = zip(*map(self.row, range(KEYS)), strict=True)
        self.db.load("h", pa.table(dict(zip(("id", "tag", "a", "x", "at"), columns, strict=True))))

    def look_up(self) -> None:
        self.compare([text.format(n=self.random.randrange(KEYS)) for text in LOOKUPS], None)

    def compare(self, texts: Sequence[str] = QUERIES, tried: str | None = "vector") -> None:
        sql, text = self.random.choice(self.sessions), self.random.choice(texts)
        print(self.sessions.index(sql), text)
        answers = []
        for executor in (tried, "row"):
            sql.session.settings.only_executor = executor
            answers.append(Counter(sql.execute(text).fetchall()))
        sql.session.settings.only_executor = None
        assert answers[0] == answers[1], text

    def look_back(self) -> None:
        text = "SELECT id, a FROM h"
        if not self.db.queries.tables.catalogs.as_of(0).table(self.db.queries.table_ids(["h"])[0]).indexes:
            rows = Counter(ask(self.db, text, session_of(self.db, "row")))  # with expiry they follow the clock
            with self.db.transaction() as transaction:
                self.moments.append((transaction.snapshot_timestamp, rows))
        for moment, rows in self.random.sample(self.moments[-4:], min(1, len(self.moments))):
            with contextlib.suppress(SnapshotTooOld):
                assert Counter(ask(self.db, f"{text} AS OF SYSTEM TIME {moment}")) == rows

    def pass_time(self) -> None:
        self.now += datetime.timedelta(minutes=4)

    def tend(self) -> None:
        self.db.queries.copies.tend(saves=self.random.random() < 0.3)

    def contend(self) -> None:
        for held in self.db.queries.copies.all():
            held.is_contended = True

    def compact(self) -> None:
        self.db.compact()

    def reopen(self) -> None:
        if self.random.random() < 0.5:  # as after a kill: nothing is saved, nothing flushed
            queries = self.db.queries
            queries.copies.stop()
            self.db.store.abandon()
            queries.vector.close()
            queries._temporary.cleanup()
        self.db.close()
        self.open()

    def break_a_step(self) -> None:
        self.steps_to_failure = self.random.randint(1, 4)

    def run(self, length: int) -> None:
        weights = {
            self.write: 30,
            self.compare: 30,
            self.control: 12,
            self.define: 3,
            self.load: 1,
            self.look_back: 4,
            self.pass_time: 3,
            self.tend: 5,
            self.contend: 1,
            self.compact: 1,
            self.reopen: 1,
            self.break_a_step: 1,
            self.look_up: 20,
        }
        for step in self.random.choices(list(weights), list(weights.values()), k=length):
            print(step.__name__, end=": ")  # shown if it fails
            step()


def checked_history(seed: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Counter[str]:
    """Returns how often each way was taken."""
    for owner, name, value in (
        (manager, "FEW_CHANGES", 100),
        (manager, "PENDING_CHANGES", 30),
        (copy, "STEP_KEYS", 25),
        (manager, "UNUSED_CHANGES", -70),
        (changes, "KEPT_CHANGES", 20),
        (load, "FEW_ROWS", 0),
        (making, "SMALL_BYTES", seed % 2 << 20),
        (files, "RESERVE_BYTES", 0),
        (writes, "LISTED_KEYS", 12),
        (lookups, "CHANGED_ROW_COST", 4),
        (row_lookups, "FEWEST_ROWS", 0),
        (row_lookups, "START_COST", 0),
        (row_lookups, "MATCH_COST", 1),
    ):
        monkeypatch.setattr(owner, name, value)
    history, ways = History(tmp_path / "db", seed), Counter[str]()
    scan, execute, row_keys = CopyReading.scan, DuckConnection.execute, lookups.LookupColumns.row_keys

    def counted(*arguments: Any) -> Any:
        if (stored := scan(*arguments)) is not None:
            ways["copy"] += 1
        return stored

    def looked_up(*arguments: Any) -> Any:
        ways["lookup"] += (keys := row_keys(*arguments)) is not None
        return keys

    def failing(connection: DuckConnection, text: str, *parameters: Any) -> Any:
        ways[text.split(maxsplit=1)[0]] += 1
        history.steps_to_failure -= text != "ROLLBACK"
        if history.steps_to_failure == 0 and text != "ROLLBACK":
            raise Crash
        return execute(connection, text, *parameters)

    monkeypatch.setattr(CopyReading, "scan", counted)
    monkeypatch.setattr(lookups.LookupColumns, "row_keys", looked_up)
    monkeypatch.setattr(DuckConnection, "execute", failing)
    try:
        history.run(360)
    finally:
        history.db.close()
    return ways


@pytest.mark.heavy
@pytest.mark.usefixtures("eager")
@pytest.mark.seeds(6)
def test_any_history_gives_the_answers_of_the_row_executor(
    seed: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    ways = checked_history(seed, tmp_path, monkeypatch)
    assert ways["copy"] > 30
    assert (ways["UPDATE"] and ways["DELETE"]) or seed >= 6
    assert ways["lookup"] or seed >= 6  # a history in which rows expire from the start has none


@pytest.mark.heavy
@pytest.mark.usefixtures("eager")
@pytest.mark.seeds(1, first=1)
def test_any_history_of_a_spread_table_gives_the_answers_of_the_row_executor(
    seed: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shard_everything(monkeypatch)
    assert checked_history(seed, tmp_path, monkeypatch)["copy"] > 30


BY_STATISTICS = (
    "SELECT {0} FROM g ORDER BY 1 LIMIT 1",
    "SELECT {0} FROM g ORDER BY 1 DESC NULLS LAST LIMIT 2",
    "SELECT {0} FROM g ORDER BY 1 NULLS FIRST LIMIT 2 OFFSET 2047",
    "SELECT min({0}), max({0}) FROM g",
    "SELECT {0} FROM g WHERE id >= 0 ORDER BY 1 DESC LIMIT 1",
    "SELECT count({0}) FROM g",
    "SELECT sum(v) FROM (SELECT {0} AS v FROM g ORDER BY 1 OFFSET 6000) AS rest",
    "SELECT (SELECT {0} FROM g ORDER BY 1 LIMIT 1)",
    "SELECT count(*) FROM g WHERE {0} IS NULL",
    "SELECT * FROM (SELECT {0} FROM g ORDER BY 1) AS sorted LIMIT 1",
    "SELECT count(*) FROM g WHERE {0} > 0",
    "SELECT {0}, count(*) FROM g GROUP BY 1 ORDER BY 1 LIMIT 3",
)


@pytest.mark.heavy
@pytest.mark.usefixtures("eager")
@pytest.mark.seeds(1)
@pytest.mark.own_store("counts the versions of a copy that outlives a close")
def test_statistics_of_row_groups_give_no_stale_answer(
    seed: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A few rows get extreme values and lose them again, in a copy of several row groups."""
    monkeypatch.setattr(copy, "ROW_GROUP", 2048)
    chosen, db = random.Random(seed), phantomdb.open(tmp_path / "db", durability="none")
    try:
        db.sql(
            "CREATE TABLE g (id int PRIMARY KEY, a int, p float8, z int, s text);"
            "INSERT INTO g SELECT i, 0, i / 2048, NULL, '' FROM generate_series(0, 6200) AS g(i)"
        )
        keys = [chosen.randrange(start, start + 2048) for start in (0, 2048, 4096)]
        for step in range(24):
            column, moves = chosen.choice("apz"), chosen.random() < 0.2
            for text in chosen.sample(BY_STATISTICS, 4):
                text = text.format(column)
                assert ask(db, text) == ask(db, text, session_of(db, "row")), text
            for value in (chosen.choice([-99, 99]), chosen.choice([chosen.randrange(-9, 9), 0, "NULL"])):
                db.sql(f"UPDATE g SET {column} = {value}{f', s = {step}' * moves} WHERE id = {keys[step % 3]}")
                ask(db, "SELECT count(s) FROM g")
            if chosen.random() < 0.15:
                db.close()
                db = phantomdb.open(tmp_path / "db", durability="none")
        assert by_copy(db, "SELECT count(s) FROM g") == [(6201,)] and db.queries.copies.all()[0].version > 24
    finally:
        db.close()


@pytest.mark.heavy
def test_queries_beside_writers_see_one_moment(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    """Transfers keep the sum, so a query that mixed two moments would show it."""
    monkeypatch.setattr(manager, "FEW_CHANGES", ROWS)
    monkeypatch.setattr(manager, "PENDING_CHANGES", 200)
    is_over, failures = threading.Event(), list[BaseException]()

    def transfer(seed: int) -> None:
        chosen = random.Random(seed)
        while not is_over.wait(0.001):
            one, other = chosen.sample(range(1, ROWS + 1), 2)
            text = ", s = a::text" if chosen.random() < 0.05 else ""  # such a row is deleted and inserted
            with contextlib.suppress(RetryableConflict):
                db.sql(
                    f"UPDATE t SET a = a + CASE id WHEN $1 THEN 5 ELSE -5 END{text} WHERE id IN ($1, $2)", [one, other]
                )

    def report(_: int) -> None:
        sql = session_of(db)
        for _ in range(30):
            assert ask(db, sql=sql) == [(ROWS, ROWS)]
            sql.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
            squares = ask(db, "SELECT sum(l.a * r.a) FROM t l JOIN t r USING (id)", sql)
            sql.session.settings.only_executor = "row"
            assert ask(db, "SELECT sum(a * a) FROM t", sql) == squares
            sql.session.settings.only_executor = "vector"
            sql.execute("COMMIT")

    def tend(_: int) -> None:
        while not is_over.wait(0.02):
            db.queries.copies.tend(saves=True)

    def guarded(work: Any, seed: int) -> None:
        try:
            work(seed)
        except BaseException as error:
            failures.append(error)

    threads = [
        threading.Thread(target=guarded, args=(work, seed))
        for seed, work in enumerate((report, report, report, transfer, transfer, tend))
    ]
    for thread in threads:
        thread.start()
    for position, thread in enumerate(threads):
        if position == 3:
            is_over.set()
        thread.join()
    assert not failures and db.stats()["column_copy_error"] is None
    assert by_copy(db) == [(ROWS, ROWS)] and made(db) < 20
