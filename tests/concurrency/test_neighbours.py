"""Two transactions in one thread do not wait for each other, and what one has locked stays safe."""

from __future__ import annotations

import itertools
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from typing import Any

import pytest

import phantomdb
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.locks.table import LockTable, is_timeout
from tests.support.blocks import outside
from tests.support.server.relays import Served

pytestmark = pytest.mark.one_worker("a transaction knows only the neighbours in its own process")

SETUP = """
CREATE TABLE account (id integer PRIMARY KEY, code integer UNIQUE, balance integer);
CREATE TABLE entry (id integer PRIMARY KEY, account integer REFERENCES account);
INSERT INTO account VALUES (1, 101, 10), (2, 102, 20);
"""
OPTIMISTIC, READ_COMMITTED = "serializable", "read committed"
ROW = "SELECT balance FROM account WHERE id = 1"
FOR_UPDATE, FOR_SHARE = f"{ROW} FOR UPDATE", f"{ROW} FOR SHARE"
RAISE = "UPDATE account SET balance = balance + 1 WHERE id = 1"
CHILD = "INSERT INTO entry VALUES (1, 1)"
LOCK = "LOCK TABLE account"


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as made:
        made.sql(SETUP)
        yield made
        assert made.verify()


def begin(db: Any, isolation: str, *texts: str) -> Any:
    """A transaction in which every wait fails."""
    transaction = db.transaction(isolation=isolation)
    for text in ("SET lock_timeout = 1", *texts):
        transaction.sql(text)
    return transaction


def failure_of(action: Any, *arguments: str) -> str:
    with pytest.raises(RetryableConflict) as caught:
        action(*arguments)
    return "wait" if is_timeout(caught.value) else "conflict"


@pytest.mark.slow
@pytest.mark.parametrize("levels", list(itertools.product([OPTIMISTIC, READ_COMMITTED], repeat=2)))
@pytest.mark.parametrize(
    ("held", "asked"),
    [
        (FOR_SHARE, FOR_UPDATE),
        (CHILD, FOR_UPDATE),
        (FOR_UPDATE, CHILD),
        (FOR_UPDATE, f"{ROW} FOR KEY SHARE"),
        (FOR_UPDATE, LOCK),
        (RAISE, LOCK),
        (LOCK, FOR_SHARE),
        (LOCK, FOR_UPDATE),
        (LOCK, f"{LOCK} IN ROW EXCLUSIVE MODE"),
    ],
)
def test_the_second_goes_on_and_commits_after_the_first(
    db: Any, levels: tuple[str, str], held: str, asked: str
) -> None:
    first = begin(db, levels[0], held)
    second = begin(db, levels[1], asked)
    first.rollback()
    second.sql(RAISE)
    second.commit()
    assert db.sql(ROW).fetchall() == [(11,)]


@pytest.mark.slow
@pytest.mark.parametrize("level", [OPTIMISTIC, READ_COMMITTED])
@pytest.mark.parametrize(
    ("held", "asked"),
    [
        (FOR_UPDATE, [RAISE]),
        (FOR_UPDATE, [CHILD]),
        (FOR_UPDATE, ["ALTER TABLE account ADD note text"]),
        (FOR_UPDATE, ["TRUNCATE account, entry"]),
        (FOR_SHARE, [FOR_UPDATE, RAISE]),
        (LOCK, [FOR_UPDATE, RAISE]),
    ],
)
def test_a_commit_that_would_break_the_lock_fails(db: Any, level: str, held: str, asked: list[str]) -> None:
    first = begin(db, OPTIMISTIC, held)
    assert failure_of(begin(db, level, *asked).commit) == "conflict"
    first.sql(RAISE)
    first.commit()
    assert db.sql("SELECT * FROM account WHERE id = 1").fetchall() == [(1, 101, 11)]


@pytest.mark.slow
@pytest.mark.parametrize("level", [OPTIMISTIC, "snapshot", READ_COMMITTED])
@pytest.mark.parametrize(
    ("held", "asked", "change"),
    [
        (FOR_UPDATE, RAISE, RAISE),
        (FOR_UPDATE, CHILD, "DELETE FROM account WHERE id = 1"),
        (FOR_UPDATE, LOCK, RAISE),
        (LOCK, FOR_UPDATE, RAISE),
    ],
)
def test_a_change_by_the_holder_fails_the_second(db: Any, level: str, held: str, asked: str, change: str) -> None:
    first = begin(db, OPTIMISTIC, held, change)
    second = begin(db, level, asked, ROW)
    first.commit()
    for number in range(3):
        second.sql("INSERT INTO entry VALUES (?, 2)", [10 + number])
    assert failure_of(second.commit) == "conflict"


def test_read_committed_sees_new_commits_again_when_the_lock_is_gone(db: Any) -> None:
    for _ in range(3):  # so that it is a fast statement
        db.run(lambda transaction: transaction.sql(ROW), isolation=READ_COMMITTED)
    first = begin(db, OPTIMISTIC, FOR_UPDATE, RAISE)
    second = begin(db, READ_COMMITTED, ROW, ROW, CHILD)
    first.commit()
    assert second.sql(ROW).fetchall() == [(11,)]
    db.sql(RAISE)
    second.sql(RAISE)
    second.commit()
    assert db.sql("SELECT balance FROM account JOIN entry ON account = account.id").fetchall() == [(13,)]


@pytest.mark.parametrize("before", [ROW, FOR_SHARE, LOCK])
def test_two_requests_for_update_still_wait_for_each_other(db: Any, before: str) -> None:
    with begin(db, OPTIMISTIC, before), begin(db, OPTIMISTIC, FOR_UPDATE), begin(db, OPTIMISTIC) as third:
        assert failure_of(third.sql, FOR_UPDATE) == "wait"


@pytest.mark.parametrize(("held", "asked"), [(FOR_UPDATE, RAISE), (FOR_UPDATE, CHILD), (FOR_SHARE, FOR_UPDATE)])
def test_read_committed_waits_for_another_thread(db: Any, held: str, asked: str) -> None:
    with ThreadPoolExecutor(1) as pool, pool.submit(begin, db, OPTIMISTIC, held).result():
        with begin(db, READ_COMMITTED) as second:
            assert failure_of(second.sql, asked) == "wait"


def test_a_definition_does_not_wait_for_a_reader_of_its_thread(db: Any) -> None:
    with db.session() as reader:
        reader.sql(f"BEGIN ISOLATION LEVEL READ COMMITTED; {ROW}")
        assert failure_of(begin(db, READ_COMMITTED, "ALTER TABLE account ADD note text").commit) == "conflict"


def test_the_block_of_a_session_does_not_wait_either(db: Any) -> None:
    with begin(db, OPTIMISTIC, FOR_SHARE), db.session() as session, session.transaction():
        assert session.sql(f"SET lock_timeout = 1; {FOR_UPDATE}").fetchall() == [(10,)]


def test_what_runs_again_by_itself_does_not_wait_for_its_own_thread(db: Any) -> None:
    with begin(db, OPTIMISTIC, LOCK):
        for action in (lambda: db.sql(RAISE), lambda: db.run(lambda transaction: transaction.sql(RAISE))):
            with pytest.raises(RetryableConflict, match="of this thread"):
                outside(action)


@pytest.mark.slow
@pytest.mark.parametrize("isolation", [OPTIMISTIC, "snapshot"])
@pytest.mark.parametrize("held", [FOR_UPDATE, FOR_SHARE])
@pytest.mark.parametrize("is_single", [True, False])
def test_a_change_by_its_own_thread_fails_the_holder_as_in_the_releases(
    db: Any, isolation: str, held: str, is_single: bool
) -> None:
    holder = begin(db, isolation, held, "INSERT INTO entry VALUES (1, 2)")
    if is_single:
        db.sql(RAISE)
    else:
        db.run(lambda transaction: transaction.sql(RAISE))
    assert failure_of(holder.commit) == "conflict"
    assert db.sql(ROW).scalar() == 11


@pytest.mark.parametrize("isolation", [OPTIMISTIC, "snapshot"])
def test_its_own_thread_may_add_a_child_to_what_a_transaction_has_locked(db: Any, isolation: str) -> None:
    with begin(db, isolation, FOR_UPDATE, RAISE):
        db.sql(CHILD)
    assert db.sql("SELECT balance FROM account JOIN entry ON account = account.id").scalar() == 11


@pytest.mark.parametrize(("held", "asked"), [(FOR_SHARE, FOR_UPDATE), (CHILD, FOR_UPDATE), (FOR_UPDATE, LOCK)])
def test_the_optimistic_transactions_of_a_client_do_not_wait(held: str, asked: str) -> None:
    with closing(Served()) as served, phantomdb.connect(served.url) as client:
        client.sql(SETUP)
        first = begin(client, READ_COMMITTED, held)
        with begin(client, OPTIMISTIC, asked, RAISE):
            first.commit()
        assert client.sql(ROW).fetchall() == [(11,)]


def test_a_lock_that_is_lost_while_passing_loses_no_update(db: Any) -> None:
    first = begin(db, OPTIMISTIC, "SELECT FROM account WHERE id = 2 FOR UPDATE")
    second = begin(db, READ_COMMITTED, FOR_UPDATE, "INSERT INTO entry VALUES (1, 2)")
    db.sql(RAISE)
    first.rollback()
    second.sql("UPDATE account SET balance = 10 + 5 WHERE id = 1")
    assert failure_of(second.commit) == "conflict"


# ---------------------------------------------------------------- after BEGIN, as in DB-API

LEVELS = [OPTIMISTIC, "repeatable read", READ_COMMITTED]
ALTER = "ALTER TABLE account ADD note text"
Begun = Callable[..., Any]


@pytest.fixture
def begun(db: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Begun]:
    """Makes sessions after BEGIN. Every wait fails at once, and the threads that other tests have left do not count."""
    listed, left = threading.enumerate, set(threading.enumerate())
    monkeypatch.setattr(threading, "enumerate", lambda: list(set(listed()) - left))
    wait = LockTable._wait
    monkeypatch.setattr(LockTable, "_wait", lambda table, request, _: wait(table, request, 0))

    def make(level: str, *texts: str) -> Any:
        session = stack.enter_context(db.session())
        for text in (f"BEGIN ISOLATION LEVEL {level}", *texts):
            session.sql(text)
        return session

    with ExitStack() as stack:
        yield make


@pytest.mark.slow
@pytest.mark.parametrize("levels", list(itertools.product(LEVELS, repeat=2)))
def test_after_begin_the_second_goes_on(db: Any, begun: Begun, levels: tuple[str, str]) -> None:
    pairs = [(FOR_SHARE, FOR_UPDATE), (CHILD, FOR_UPDATE), (FOR_UPDATE, FOR_SHARE), (FOR_UPDATE, CHILD)]
    pairs += [(RAISE, LOCK), (LOCK, ROW), (LOCK, FOR_UPDATE), (ALTER, ROW)]
    for held, asked in pairs:
        first, second = begun(levels[0], held), begun(levels[1], asked)
        first.rollback()
        second.sql(RAISE)
        second.commit()
    assert db.sql(ROW).scalar() == 10 + len(pairs)


@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize(
    ("asked", "change"), [(RAISE, RAISE), (FOR_SHARE, RAISE), (CHILD, "DELETE FROM account WHERE id = 1")]
)
def test_after_begin_a_change_by_the_holder_fails_the_second(begun: Begun, level: str, asked: str, change: str) -> None:
    first = begun(OPTIMISTIC, FOR_UPDATE, change)
    second = begun(level, asked, ROW)
    first.commit()
    for number in range(3):
        second.sql("INSERT INTO entry VALUES (?, 2)", [10 + number])
    assert failure_of(second.commit) == "conflict"


def test_repeatable_read_keeps_its_snapshot_after_it_has_passed(db: Any, begun: Begun) -> None:
    first, second = begun("repeatable read", RAISE), begun("repeatable read", RAISE)
    first.rollback()
    db.sql("DELETE FROM account WHERE id = 2")
    assert [second.sql("SELECT sum(balance) FROM account").scalar() for _ in range(3)] == [31] * 3
    second.commit()


@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.own_store("a worker lends the locks of its readers to the owner")
def test_a_definition_passes_a_transaction_that_has_only_read(db: Any, begun: Begun, level: str) -> None:
    renewing, lasting = begun(READ_COMMITTED, ROW), begun("repeatable read", ROW)
    begun(level, ALTER).commit()
    assert renewing.sql("SELECT note FROM account WHERE id = 1").fetchall() == [(None,)]
    db.sql("TRUNCATE account, entry")
    assert renewing.sql(ROW).fetchall() == [] and lasting.sql(ROW).fetchall() == [(10,)]
    assert failure_of(lasting.sql, CHILD) == "conflict"


@pytest.mark.parametrize("held", [CHILD, FOR_SHARE, f"{LOCK} IN ACCESS SHARE MODE"])
def test_a_definition_waits_for_one_that_has_written_or_locked(db: Any, begun: Begun, held: str) -> None:
    begun(READ_COMMITTED, ROW, held)
    assert failure_of(db.sql, ALTER) == "wait"


@pytest.mark.parametrize("texts", list(itertools.permutations([CHILD, "CREATE TABLE other ()"])))
def test_a_transaction_does_not_both_pass_and_define(begun: Begun, texts: tuple[str, str]) -> None:
    begun(OPTIMISTIC, FOR_UPDATE)
    assert failure_of(begun, READ_COMMITTED, *texts) == "conflict"


def test_a_single_change_fails_the_serializable_holder(db: Any, begun: Begun) -> None:
    holder = begun(OPTIMISTIC, FOR_UPDATE, CHILD)
    db.sql(RAISE)
    assert failure_of(holder.commit) == "conflict"


@pytest.mark.parametrize(("held", "asked"), [(ROW, ALTER), (ALTER, ROW), (FOR_UPDATE, CHILD), (FOR_SHARE, FOR_UPDATE)])
def test_a_wait_that_may_end_or_has_a_timeout_takes_place(begun: Begun, held: str, asked: str) -> None:
    begun(READ_COMMITTED, held)
    for setting in ("lock_timeout = '5s'", "statement_timeout = '1h'"):
        assert failure_of(begun, READ_COMMITTED, f"SET {setting}", asked) == "wait"
    with ThreadPoolExecutor(1) as pool:
        pool.submit(int)
        assert failure_of(begun, READ_COMMITTED, asked) == "wait"
