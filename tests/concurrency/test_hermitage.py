"""Hermitage's anomalies (Kleppmann; names by Adya) as schedules written by hand, in SQL, at all isolation levels.

Two or three sessions take turns on `test (id, value)` with the rows (1, 10) and (2, 20). A schedule says what each read
gives and whether each commit goes through. `serializable` must refuse whatever no serial order allows; `snapshot` must
refuse dirty and lost writes and may let write skew through, and `read committed` more, which is shown as well: a level
that refused everything would pass otherwise. At `read committed` each commit goes through, and a write may wait for
another transaction. docs/data/transactions.md has the table of results, and a test compares it.

Each schedule runs with reads through the fast way (an index range or a key in one call), the row executor and the
vector executor: what is read by each must be validated at commit, predicates that found nothing included.
"""

from __future__ import annotations

import re
import threading
from collections.abc import Callable, Iterator

import pytest

import phantomdb
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.core.storage.transactions import Isolation
from phantomdb.frontends.sql.frontend import SqlSession
from tests.support.paths import ROOT
from tests.support.waiting import lock_waiters, until

pytestmark = pytest.mark.variants("sharded")

ONE = "SELECT value FROM test WHERE id = 1"
TWO = "SELECT value FROM test WHERE id = 2"
BOTH = "SELECT id, value FROM test WHERE id >= 1 AND id <= 2 ORDER BY id"
ALL = "SELECT id, value FROM test WHERE id >= 0 ORDER BY id"
AT_20 = "SELECT id, value FROM test WHERE value = 20"
HIGH = "SELECT id, value FROM test WHERE value >= 30 AND value < 50"
READS = [ONE, TWO, BOTH, ALL, AT_20, HIGH]
START = [(1, 10), (2, 20)]
WAYS = ("fast", "row", "vector")
LEVELS: tuple[Isolation, ...] = ("serializable", "snapshot", "read committed")


class Actor:
    """One session with an open transaction."""

    def __init__(self, session: SqlSession) -> None:
        self.session = session
        self._is_refused = False  # a change at REPEATABLE READ has met a conflict

    def __call__(self, text: str) -> list[tuple[int, ...]]:
        if self._is_refused:
            return []
        try:
            result = self.session.execute(text)
        except RetryableConflict:
            assert self.session.session.isolation == "snapshot" and not text.startswith("SELECT")
            self._is_refused = True
            return []
        return result.fetchall() if result.has_rows else []

    def value(self, number: int) -> int:
        ((value,),) = self(ONE if number == 1 else TWO)
        return value

    def put(self, number: int, value: int) -> None:
        self(f"UPDATE test SET value = {value} WHERE id = {number}")

    def later(self, text: str) -> Callable[[], None]:
        """Runs a statement that may have to wait for another transaction; what is given back waits for its end."""
        failures: list[Exception] = []

        def run() -> None:
            try:
                self(text)
            except Exception as error:
                failures.append(error)

        thread = threading.Thread(target=run)
        thread.start()
        locks = self.session.session.engine.store.term.locks
        until(lambda: lock_waiters(locks) or not thread.is_alive())

        def join() -> None:
            thread.join(120)
            assert not thread.is_alive() and not failures, failures

        return join

    def commits(self) -> bool:
        """Whether the commit goes through; else it was refused as a conflict, which leaves nothing open."""
        try:
            self.session.execute("COMMIT")
        except RetryableConflict:
            assert not self.session.session.in_transaction
            return False
        return not self._is_refused

    def roll_back(self) -> None:
        self.session.execute("ROLLBACK")


class Stage:
    """A database with the table, and as many sessions as a schedule needs."""

    def __init__(self, db: phantomdb.Database, level: Isolation, way: str) -> None:
        self.db, self.level, self.way = db, level, way
        self.sessions: list[SqlSession] = []
        with_index = "CREATE INDEX ON test (value);" if way == "fast" else ""
        self.observer = self.session()
        self.observer.execute(
            "CREATE TABLE test (id integer PRIMARY KEY, value integer NOT NULL);"
            + with_index
            + "INSERT INTO test VALUES (1, 10), (2, 20)"
        )

    def session(self) -> SqlSession:
        session = SqlSession(self.db.session())
        self.sessions.append(session)
        return session

    def actors(self, count: int) -> list[Actor]:
        found = []
        for _ in range(count):
            session = self.session()
            if self.way == "fast":
                for text in READS * 3:  # the first runs prepare the fast way
                    session.execute(text)
                usual, session._execute = session._execute, None  # type: ignore[assignment]
                for text in READS:
                    session.execute(text)
                session._execute = usual  # type: ignore[method-assign]
            else:
                session.execute(f"SET phantomdb.executor = '{self.way}'")
            session.execute(f"BEGIN ISOLATION LEVEL {self.level}")
            session.execute("SELECT 1")
            found.append(Actor(session))
        return found

    def rows(self) -> list[tuple[int, ...]]:
        return self.observer.execute(ALL).fetchall()

    def close(self) -> None:
        for session in self.sessions[1:]:
            session.session.close()
        self.observer.execute("DROP TABLE test")
        self.observer.session.close()


# Each schedule says with its result whether the anomaly happened.
Schedule = Callable[[Stage], bool]


def dirty_write(stage: Stage) -> bool:
    """G0: writes of two transactions mixed."""
    a, b = stage.actors(2)
    a.put(1, 11)
    join = b.later("UPDATE test SET value = 12 WHERE id = 1")
    a.put(2, 21)
    assert a.commits()
    join()
    b.put(2, 22)
    expected = [(1, 12), (2, 22)] if b.commits() else [(1, 11), (2, 21)]
    return stage.rows() != expected


def aborted_read(stage: Stage) -> bool:
    """G1a: reading what is rolled back afterwards."""
    a, b = stage.actors(2)
    a.put(1, 101)
    first = b.value(1)
    a.roll_back()
    second = b.value(1)
    assert b.commits()
    return 101 in (first, second)


def intermediate_read(stage: Stage) -> bool:
    """G1b: reading what is overwritten before its transaction commits."""
    a, b = stage.actors(2)
    a.put(1, 101)
    first = b.value(1)
    a.put(1, 11)
    assert a.commits()
    second = b.value(1)
    assert b.commits()
    return 101 in (first, second)


def circular_flow(stage: Stage) -> bool:
    """G1c: each reads what the other has written."""
    a, b = stage.actors(2)
    a.put(1, 11)
    b.put(2, 22)
    seen = (a.value(2), b.value(1))
    assert a.commits()
    # nothing flowed either way: for most levels that is all; in no serial order do both miss the other's write
    assert b.commits() is (stage.level != "serializable")
    return seen != (20, 10)


def vanishing_transaction(stage: Stage) -> bool:
    """OTV: a part of what was seen of a transaction is hidden by another later."""
    a, b = stage.actors(2)
    a.put(1, 11)
    a.put(2, 19)
    join = b.later("UPDATE test SET value = 12 WHERE id = 1")
    assert a.commits()
    join()
    (c,) = stage.actors(1)
    seen = [c.value(1)]
    b.put(2, 18)
    seen.append(c.value(2))
    is_committed = b.commits()
    seen += [c.value(2), c.value(1)]
    assert c.commits()
    return seen != ([11, 19, 18, 12] if is_committed else [11, 19, 19, 11])


def predicate_preceders(stage: Stage) -> bool:
    """PMP: the same predicate finds more later."""
    a, b = stage.actors(2)
    first = a(HIGH)
    b("INSERT INTO test VALUES (3, 30)")
    assert b.commits()
    second = a(HIGH)
    assert a.commits()
    return (first, second) != ([], [])


def predicate_preceders_write(stage: Stage) -> bool:
    """PMP: a write by predicate misses rows that another has moved into it."""
    a, b = stage.actors(2)
    a("UPDATE test SET value = value + 10")
    assert b(AT_20) == [(2, 20)]
    join = b.later("DELETE FROM test WHERE value = 20")
    assert a.commits()
    join()
    expected = [(2, 30)] if b.commits() else [(1, 20), (2, 30)]
    return stage.rows() != expected


def lost_update(stage: Stage) -> bool:
    """P4: both read, both write what they computed from it."""
    a, b = stage.actors(2)
    one, other = a.value(1), b.value(1)
    a.put(1, one + 1)
    assert a.commits()
    b.put(1, other + 1)
    is_lost = b.commits()
    assert stage.rows() == [(1, 11), (2, 20)]
    return is_lost


def read_skew(stage: Stage) -> bool:
    """G-single: one row from before another transaction, one from after it."""
    a, b = stage.actors(2)
    first = a.value(1)
    b.put(1, 12)
    b.put(2, 18)
    assert b.commits()
    second = a.value(2)
    assert a.commits()
    return (first, second) != (10, 20)


def read_skew_by_predicate(stage: Stage) -> bool:
    """G-single, with predicates."""
    a, b = stage.actors(2)
    first = a(ALL)
    b("UPDATE test SET value = 42 WHERE value = 10")
    assert b.commits()
    second = a(HIGH)
    assert a.commits()
    return (first, second) != (START, [])


def read_skew_write(stage: Stage) -> bool:
    """G-single: writes by what an old snapshot shows."""
    a, b = stage.actors(2)
    assert a.value(1) == 10
    b.put(1, 12)
    b.put(2, 18)
    assert b.commits()
    a("DELETE FROM test WHERE value = 20")
    is_mixed = a.commits()
    assert stage.rows() == [(1, 12), (2, 18)]
    return is_mixed


def write_skew(stage: Stage) -> bool:
    """G2-item: both read both rows, each writes one."""
    a, b = stage.actors(2)
    assert a(BOTH) == b(BOTH) == START
    a.put(1, 11)
    b.put(2, 21)
    assert a.commits()
    return b.commits()


def write_skew_by_key(stage: Stage) -> bool:
    """G2-item with single reads: at most one of the two rows is to become zero."""
    a, b = stage.actors(2)
    assert a.value(2) + b.value(1) == 30
    a.put(1, 0)
    b.put(2, 0)
    assert a.commits()
    return b.commits()


def phantom(stage: Stage) -> bool:
    """G2: both look for rows of a predicate, find none, and each inserts one."""
    a, b = stage.actors(2)
    assert a(HIGH) == b(HIGH) == []
    a("INSERT INTO test VALUES (3, 30)")
    b("INSERT INTO test VALUES (4, 42)")
    assert a.commits()
    return b.commits()


def read_only_anomaly(stage: Stage) -> bool:
    """G2, Fekete's: with a third that only reads, and sees the second but not the first."""
    (a,) = stage.actors(1)
    assert a(ALL) == START
    (b,) = stage.actors(1)
    b("UPDATE test SET value = value + 5 WHERE id = 2")
    assert b.commits()
    (c,) = stage.actors(1)
    assert c(ALL) == [(1, 10), (2, 25)]
    assert c.commits()
    a.put(1, 0)
    return a.commits()


NOWHERE, LOWEST, LOWER = (), ("read committed",), ("snapshot", "read committed")

# name in the table of docs/data/transactions.md -> (schedule, the levels at which it happens)
SCHEDULES: dict[str, tuple[Schedule, tuple[str, ...]]] = {
    "G0: dirty write": (dirty_write, NOWHERE),
    "G1a: aborted read": (aborted_read, NOWHERE),
    "G1b: intermediate read": (intermediate_read, NOWHERE),
    "G1c: circular flow of information": (circular_flow, NOWHERE),
    "OTV: observed transaction vanishes": (vanishing_transaction, NOWHERE),
    "PMP: predicate-many-preceders": (predicate_preceders, LOWEST),
    "PMP, for writes": (predicate_preceders_write, NOWHERE),
    "P4: lost update": (lost_update, LOWEST),
    "G-single: read skew": (read_skew, LOWEST),
    "G-single, by predicate": (read_skew_by_predicate, LOWEST),
    "G-single, for writes": (read_skew_write, LOWEST),
    "G2-item: write skew": (write_skew, LOWER),
    "G2-item, by key": (write_skew_by_key, LOWER),
    "G2: phantom": (phantom, LOWER),
    "G2: read-only anomaly": (read_only_anomaly, LOWER),
}


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as database:
        yield database


@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("name", SCHEDULES)
def test_each_level_allows_exactly_its_anomalies(db: phantomdb.Database, name: str, way: str, level: Isolation) -> None:
    schedule, levels = SCHEDULES[name]
    stage = Stage(db, level, way)
    try:
        assert schedule(stage) is (level in levels)
    finally:
        stage.close()


@pytest.mark.parametrize("way", WAYS)
def test_serializable_transactions_on_disjoint_rows_do_not_conflict(db: phantomdb.Database, way: str) -> None:
    """The other side of it: at serializable, transactions that read and write apart both go through."""
    stage = Stage(db, "serializable", way)
    a, b = stage.actors(2)
    a.put(1, a.value(1) + 1)
    b.put(2, b.value(2) + 1)
    assert a.commits()
    # the vector executor may read the whole table where the others read one row
    assert b.commits() or way == "vector"
    stage.close()


def test_the_manual_has_the_results_of_these_schedules() -> None:
    """docs/data/transactions.md says what these tests show."""
    text = (ROOT / "docs" / "data" / "transactions.md").read_text()
    rows = {name: words for name, *words in re.findall(r"^\| (.+?) \| (\w+) \| (\w+) \| (\w+) \|$", text, re.MULTILINE)}
    assert rows == {
        name: ["allowed" if level in levels else "refused" for level in LEVELS]
        for name, (_, levels) in SCHEDULES.items()
    }
