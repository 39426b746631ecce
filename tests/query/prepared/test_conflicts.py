"""Fast statements beside others: conflicts are found, and nothing is lost."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from typing import Any

import pytest

import phantomdb
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.errors import UniqueViolation
from tests.support.blocks import outside
from tests.support.query.fast import fill, opened, runs_of


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as database:
        yield database


@pytest.fixture
def runs(monkeypatch: pytest.MonkeyPatch) -> list[bool]:
    return runs_of(monkeypatch)


def warmed(db: phantomdb.Database, *statements: tuple[str, Any]) -> list[SqlSession]:
    """Two sessions in transactions, the statements known to be fast."""
    sessions = [opened(db), opened(db)]
    if not sessions[0].execute("SELECT id FROM item").fetchall():
        fill(sessions[0])
    for text, parameters in statements:
        bound = sessions[0].bind(sessions[0]._plans.statements(text)[0], parameters)
        assert bound.prepared is not None
        for sql in sessions:
            sql.execute("SELECT 1")
            sql._learn((text, *map(type, parameters)), bound, parameters)
    for sql in sessions:
        sql.execute("BEGIN")
    return sessions


@pytest.mark.parametrize("read", ["SELECT price FROM item WHERE id = ?", "SELECT price FROM item WHERE id = ? LIMIT 5"])
def test_write_skew_is_refused(db: phantomdb.Database, runs: list[bool], read: str) -> None:
    write = "UPDATE item SET price = ? WHERE id = ?"
    one, two = warmed(db, (read, (1,)), (write, (1.0, 1)))
    runs.clear()
    one.execute(read, (1,))
    one.execute(write, (0.0, 2))
    two.execute(read, (2,))
    two.execute(write, (0.0, 1))
    assert runs == [True] * 4
    one.execute("COMMIT")
    with pytest.raises(RetryableConflict):
        two.execute("COMMIT")


@pytest.mark.slow
@pytest.mark.parametrize(
    "read, parameters",
    [
        ("SELECT id FROM item WHERE id > ? ORDER BY id", (2,)),
        ("SELECT id FROM item WHERE grp = ?", (2,)),
        ("SELECT name FROM item WHERE id = ?", (10,)),
        ("SELECT qty, name FROM line JOIN item ON item.id = item_id WHERE line.id = ?", (1,)),
    ],
)
def test_phantoms_are_refused(db: phantomdb.Database, runs: list[bool], read: str, parameters: Any) -> None:
    write = "INSERT INTO heap VALUES (?, ?)"
    one, two = warmed(db, (read, parameters), (write, (1, "x")))
    runs.clear()
    one.execute(read, parameters)
    one.execute(write, (1, "x"))
    assert runs == [True, True]
    two.execute("INSERT INTO item VALUES (10, 2, NULL, 'new', 1.5, NULL, NULL)")
    two.execute("UPDATE item SET name = 'other' WHERE id = 1")
    two.execute("COMMIT")
    with pytest.raises(RetryableConflict):
        one.execute("COMMIT")


def test_the_second_of_two_inserts_of_a_key_conflicts(db: phantomdb.Database, runs: list[bool]) -> None:
    write = "INSERT INTO line VALUES (?, ?, ?)"
    one, two = warmed(db, (write, (1, 1, 1)))
    runs.clear()
    for sql in (one, two):
        sql.execute(write, (500, 1, 1))
    assert runs == [True, True]
    one.execute("COMMIT")
    with pytest.raises(RetryableConflict):
        two.execute("COMMIT")


@pytest.mark.slow
@pytest.mark.parametrize("isolation", ["serializable", "snapshot"])
def test_threads_lose_no_update(db: phantomdb.Database, isolation: Any) -> None:
    """Rows move between sessions by fast statements, each by itself; inserts of one key: one succeeds."""
    fill(opened(db))
    errors: list[BaseException] = []
    won: list[int] = []

    def work(number: int) -> None:
        try:
            sql = opened(db)
            sql.session.settings.default_isolation = isolation
            for step in range(60):
                sql.execute("UPDATE item SET price = ?, grp = ? WHERE id = ?", (float(step), number * 100 + step, 1))
                row = sql.execute("SELECT price, grp FROM item WHERE id = ?", (1,)).fetchone()
                assert row is not None and row[1] % 100 == row[0]  # of one statement
                found = sql.execute("SELECT id, grp FROM item WHERE grp >= ?", (0,)).fetchall()
                assert len({id_ for id_, _ in found}) == len(found) == 3
                try:
                    sql.execute("INSERT INTO line VALUES (?, ?, ?)", (1000 + step, number, 1))
                    won.append(step)
                except UniqueViolation:
                    pass
        except BaseException as error:
            errors.append(error)

    threads = [threading.Thread(target=work, args=(number,)) for number in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert errors == []
    assert sorted(won) == list(range(60))
    sql = opened(db)
    index = sql.execute("SELECT grp FROM item WHERE grp >= 0 AND id = 1").fetchall()
    assert index == sql.execute("SELECT grp FROM item WHERE id = 1").fetchall()


def test_a_statement_by_itself_is_run_again(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    sql, other = opened(db), opened(db)
    fill(sql)
    text = "UPDATE item SET price = ? WHERE id = ?"
    sql.execute(text, (1.0, 1))
    fast = sql._fast[text].direct
    apply, calls = fast.apply, []

    def interrupted(core: Any, parameters: Any) -> Any:
        count = apply(core, parameters)
        calls.append(count)
        other.execute("UPDATE item SET name = 'mine' WHERE id = 1")
        return count

    monkeypatch.setattr(fast, "apply", interrupted)
    assert sql.execute(text, (9.0, 1)).row_count == 1
    assert calls == [1]
    assert sql.execute("SELECT name, price FROM item WHERE id = 1").fetchall() == [("mine", 9.0)]


def test_a_fast_read_sees_the_writes_of_its_transaction(db: phantomdb.Database, runs: list[bool]) -> None:
    fill(opened(db))
    with db.transaction() as transaction:
        for _ in range(2):
            transaction.sql("UPDATE line SET qty = ? WHERE id = ?", (77, 1))
            assert transaction.sql("SELECT qty FROM line WHERE id = ?", (1,)).fetchall() == [(77,)]
            assert outside(db.sql, "SELECT qty FROM line WHERE id = ?", (1,)).fetchall() == [(10,)]
    assert True in runs
    assert db.sql("SELECT qty FROM line WHERE id = ?", (1,)).fetchall() == [(77,)]


@pytest.mark.parametrize(
    "read, parameters",
    [("SELECT b FROM pair WHERE a = ? AND b = ?", (1, "x")), ("SELECT count(*) FROM pair WHERE a = ?", (1,))],
)
def test_altering_a_table_conflicts_with_a_transaction_that_read_it(
    db: phantomdb.Database, runs: list[bool], read: str, parameters: Any
) -> None:
    write = "INSERT INTO heap VALUES (?, ?)"
    one, two = warmed(db, (read, parameters), (write, (1, "x")))
    two.execute("ROLLBACK")
    runs.clear()
    one.execute(read, parameters)
    one.execute(write, (1, "x"))
    assert runs == [True, True]
    two.execute("ALTER TABLE pair ADD COLUMN extra integer")
    with pytest.raises(RetryableConflict):
        one.execute("COMMIT")


def test_each_transaction_of_a_shared_statement_conflicts_with_a_definition(db: phantomdb.Database) -> None:
    read, write = "SELECT b FROM pair WHERE a = ? AND b = ?", "INSERT INTO heap VALUES (?, ?)"
    sessions = warmed(db, (read, (1, "x")), (write, (1, "x")))
    assert sessions[0]._fast[read] is sessions[1]._fast[read]
    for sql in sessions * 2:
        sql.execute(read, (1, "x"))
        sql.execute(write, (1, "x"))
    opened(db).execute("ALTER TABLE pair ADD COLUMN extra integer")
    for sql in sessions:
        with pytest.raises(RetryableConflict):
            sql.execute("COMMIT")


def test_a_repeated_statement_at_read_committed_sees_a_new_definition(db: phantomdb.Database) -> None:
    sql, other = opened(db), opened(db)
    fill(sql)
    read, other_read = "SELECT * FROM line WHERE id = ?", "SELECT c FROM pair WHERE a = ? AND b = 'x'"
    for _ in range(2):
        sql.execute(read, (1,))
        sql.execute(other_read, (1,))
    sql.execute("BEGIN ISOLATION LEVEL READ COMMITTED")
    sql.execute(other_read, (1,))
    other.execute("ALTER TABLE line ADD COLUMN extra integer DEFAULT 7")
    assert sql.execute(read, (1,)).fetchall() == [(1, 1, 10, 7)]
