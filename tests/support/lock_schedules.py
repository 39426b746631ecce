"""Locks of all kinds against each other: who waits for whom, as in PostgreSQL, and that what is locked is safe.

The tests of one server and those of a cluster both take SCHEDULES, and bring the fixtures db, client, one and two.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from typing import Any

import pytest

import phantomdb
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.locks import Owner
from phantomdb.dbapi.errors import sqlstate_of
from phantomdb.query import errors as e
from tests.support.waiting import PATIENCE_S, lock_waiters, until

SETUP = """
CREATE TABLE account (id integer PRIMARY KEY, code integer UNIQUE, balance integer);
CREATE TABLE entry (id integer PRIMARY KEY, account integer REFERENCES account, code integer REFERENCES account (code));
CREATE TABLE note (id integer PRIMARY KEY, n integer);
CREATE VIEW rich AS SELECT * FROM account WHERE balance > 10;
CREATE SEQUENCE numbers;
CREATE TYPE mood AS ENUM ('good');
CREATE SCHEMA side;
INSERT INTO account VALUES (1, 101, 10), (2, 102, 20);
"""
LEVELS = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]
WAITING_LEVELS = LEVELS[:2]


class Client:
    """A session whose single statements are at READ COMMITTED."""

    def __init__(self, db: phantomdb.Database, pool: ThreadPoolExecutor) -> None:
        self.session, self._pool, self._table = db.session(), pool, db.store.term.locks
        self("SET default_transaction_isolation = 'read committed'", "SET lock_timeout = 0")

    def __call__(self, *texts: str) -> Any:
        """The rows of the last statement, if it has any."""
        results = [self.session.sql(text) for text in texts]
        return results[-1].fetchall() if results[-1].has_rows else None

    def start(self, *texts: str) -> Future[Any]:
        """Returns when the statements have ended, or wait for a lock."""
        future = self._pool.submit(self, *texts)
        owner, pid = self.session.advisory_holder.owner, self.session.backend.number
        until(lambda: future.done() or any(owner in (one, one.session) or one.pid == pid for one in self._waiters()))
        return future

    def report_conflicts_early(self) -> None:
        """As for a client of PostgreSQL's protocol."""
        self.session.reports_conflicts_early = True

    def _waiters(self) -> list[Owner]:
        """The table lists a request only after its search for deadlocks, which may refuse or grant it at once."""
        return lock_waiters(self._table)

    def waiting(self, *texts: str) -> Future[Any]:
        future = self.start(*texts)
        assert not future.done(), future.result()
        return future

    def passes(self, *texts: str) -> Any:
        return self.start(*texts).result(0)

    def is_stopped(self, *texts: str) -> bool:
        """Whether the statements would have to wait. They leave no trace."""
        try:
            self("BEGIN", "SET LOCAL lock_timeout = 1", *texts)
        except (RetryableConflict, e.LockNotAvailable) as error:
            assert sqlstate_of(error) == "55P03"
            return True
        finally:
            self("ROLLBACK")
        return False


Clients = Callable[[], Client]


# -------------------------------------------------------------------- rows

ROW = "SELECT id FROM account WHERE id = 1 FOR "
ROW_MODES = ["KEY SHARE", "SHARE", "NO KEY UPDATE", "UPDATE"]
# statement: the place of its mode in ROW_MODES
ROW_STATEMENTS = {ROW + mode: place for place, mode in enumerate(ROW_MODES)} | {
    "INSERT INTO entry VALUES ({}, 1, NULL)": 0,
    "INSERT INTO entry VALUES ({}, NULL, 101)": 0,
    "UPDATE account SET balance = 0 WHERE id = 1": 2,
    "UPDATE account SET id = 3, code = 103 WHERE id = 1": 3,
    "DELETE FROM account WHERE id = 1": 3,
}


@pytest.mark.parametrize("level", WAITING_LEVELS)
def test_locks_and_changes_of_a_row_conflict_by_their_modes(one: Client, two: Client, level: str) -> None:
    two(f"SET default_transaction_isolation = '{level.lower()}'")
    for (first, held), (second, asked) in itertools.product(ROW_STATEMENTS.items(), repeat=2):
        one(f"BEGIN ISOLATION LEVEL {level}", first.format(1))
        assert two.is_stopped(second.format(2)) == (held + asked >= 3), (first, second)
        one("ROLLBACK")


@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize(
    ("lock", "change"),
    [
        (ROW + "KEY SHARE", "DELETE FROM account WHERE id = 1"),
        (ROW + "KEY SHARE", "UPDATE account SET code = 7 WHERE id = 1"),
        (ROW + "SHARE", "UPDATE account SET balance = 0 WHERE id = 1"),
        (ROW + "UPDATE", "INSERT INTO entry VALUES (1, 1, NULL)"),
        (ROW + "UPDATE", "TRUNCATE account CASCADE"),
        ("LOCK account IN SHARE MODE", "INSERT INTO account VALUES (3, 103, 0)"),
    ],
)
def test_what_is_locked_is_safe_from_optimistic_writers(
    db: phantomdb.Database, one: Client, two: Client, level: str, lock: str, change: str
) -> None:
    one(f"BEGIN ISOLATION LEVEL {level}", lock, "INSERT INTO note VALUES (1)")
    with pytest.raises(RetryableConflict), db.transaction() as transaction:
        transaction.sql(change)
    two("SET default_transaction_isolation = 'serializable'")
    single = two.waiting(change)
    one("COMMIT")
    single.result(PATIENCE_S)


def test_a_child_that_has_waited_finds_its_parent_gone(one: Client, two: Client) -> None:
    one("BEGIN", ROW + "UPDATE")
    child = two.waiting("INSERT INTO entry VALUES (1, 1, NULL)")
    one("DELETE FROM account WHERE id = 1", "COMMIT")
    assert isinstance(child.exception(PATIENCE_S), e.ForeignKeyViolation)


@pytest.mark.parametrize("level", WAITING_LEVELS)
def test_a_deleted_parent_stops_only_its_own_children(
    db: phantomdb.Database, one: Client, two: Client, level: str
) -> None:
    one(f"BEGIN ISOLATION LEVEL {level}", "SELECT 1 FROM note")
    two("INSERT INTO entry VALUES (1, 1, 101)")
    one("DELETE FROM account WHERE id = 2")
    two.passes("INSERT INTO entry VALUES (2, 1, 101)")
    with pytest.raises(RetryableConflict), db.transaction() as transaction:
        transaction.sql("INSERT INTO entry VALUES (3, 2, NULL)")
    one("COMMIT")


def test_a_parent_is_not_deleted_over_a_child_that_its_snapshot_lacks(one: Client, two: Client) -> None:
    one("BEGIN ISOLATION LEVEL REPEATABLE READ", "SELECT 1 FROM note")
    two("INSERT INTO entry VALUES (1, 2, NULL)")
    with pytest.raises(RetryableConflict):
        one("DELETE FROM account WHERE id = 2")


@pytest.mark.parametrize("level", LEVELS)
def test_a_child_does_not_depend_on_the_other_columns_of_its_parent(one: Client, two: Client, level: str) -> None:
    one(f"BEGIN ISOLATION LEVEL {level}", "SELECT 1 FROM note")
    two("UPDATE account SET balance = 1")
    one("INSERT INTO entry VALUES (1, 1, 101)")
    two.passes("UPDATE account SET balance = 2")
    one("COMMIT")


@pytest.mark.parametrize(("end", "sqlstate"), [("COMMIT", "40001"), ("ROLLBACK", None)])
def test_a_change_at_repeatable_read_waits_for_the_first_writer(
    one: Client, two: Client, end: str, sqlstate: str | None
) -> None:
    change = "UPDATE account SET balance = balance + 1 WHERE id = 1"
    one("BEGIN ISOLATION LEVEL REPEATABLE READ", change)
    second = two.waiting("BEGIN ISOLATION LEVEL REPEATABLE READ", change, "COMMIT")
    one(end)
    error = second.exception(PATIENCE_S)
    assert (error and sqlstate_of(error)) == sqlstate
    assert one("SELECT balance FROM account WHERE id = 1") == [(11,)]


@pytest.mark.parametrize("before", ["BEGIN", "SELECT"])
@pytest.mark.parametrize(("end", "error"), [("COMMIT", type(None)), ("ROLLBACK", e.UniqueViolation)])
def test_a_key_that_is_being_deleted_is_waited_for(
    one: Client, two: Client, before: str, end: str, error: type
) -> None:
    one("BEGIN", "DELETE FROM account WHERE id = 1")
    insert = two.waiting(before, "INSERT INTO account VALUES (1, 0, 0)")
    one(end)
    assert isinstance(insert.exception(PATIENCE_S), error)


def test_an_upsert_locks_the_row_that_its_condition_leaves_unchanged(one: Client, two: Client) -> None:
    upsert = (
        "INSERT INTO account VALUES (1, 101, 5) ON CONFLICT (id) DO UPDATE SET balance = 5 WHERE account.balance < 5"
    )
    for _ in range(3):  # also as a fast statement
        one("BEGIN", upsert)
        assert two.is_stopped(ROW + "SHARE")
        one("ROLLBACK")
    one("BEGIN", "UPDATE account SET balance = 0 WHERE id = 1")
    waiter = two.waiting("BEGIN", upsert + " RETURNING balance")
    one("COMMIT")
    assert waiter.result(PATIENCE_S) == [(5,)]


def test_a_holder_that_asks_for_more_does_not_queue_behind_its_waiter(client: Clients) -> None:
    one, two = client(), client()
    one("BEGIN", ROW + "SHARE")
    waiter = two.waiting("BEGIN", ROW + "UPDATE")
    one.passes("UPDATE account SET balance = 0 WHERE id = 1", ROW + "UPDATE", "COMMIT")
    assert waiter.result(PATIENCE_S) == [(1,)]


# -------------------------------------------------------------------- snapshots


@pytest.mark.parametrize("level", LEVELS[1:])
def test_the_snapshot_is_that_of_the_first_query(one: Client, two: Client, level: str) -> None:
    read = "SELECT balance FROM account WHERE id = 1"
    for balance in range(3):  # by the general path, and then as a fast statement
        one(f"BEGIN ISOLATION LEVEL {level}", "SET LOCAL timezone = 'UTC'", "LOCK note")
        two(f"UPDATE account SET balance = {balance}")
        assert one(read) == [(balance,)]
        two("UPDATE account SET balance = -1")
        assert one(read) == [(balance,)]
        one("COMMIT")
    one(f"BEGIN ISOLATION LEVEL {level}")
    two("CREATE TABLE late AS SELECT 1 AS n")
    assert one("TABLE late") == [(1,)]


@pytest.mark.parametrize("level", LEVELS[1:])
@pytest.mark.parametrize("first", ["SELECT 1", "SELECT now()"])
def test_a_query_without_tables_takes_the_snapshot(one: Client, two: Client, level: str, first: str) -> None:
    for balance in range(3):
        two(f"UPDATE account SET balance = {balance}")
        one(f"BEGIN ISOLATION LEVEL {level}", first)
        two("UPDATE account SET balance = -1")
        assert one("SELECT balance FROM account WHERE id = 1") == [(balance,)]
        one("COMMIT")


def test_locks_outlast_a_change_of_the_isolation_level(one: Client, two: Client) -> None:
    one("BEGIN", "LOCK note", "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
    assert two.is_stopped("TABLE note")


# -------------------------------------------------------------------- tables

TABLE_MODES = {  # with the places of those that each conflicts with
    "ACCESS SHARE": {7},
    "ROW SHARE": {6, 7},
    "ROW EXCLUSIVE": {4, 5, 6, 7},
    "SHARE UPDATE EXCLUSIVE": {3, 4, 5, 6, 7},
    "SHARE": {2, 3, 5, 6, 7},
    "SHARE ROW EXCLUSIVE": {2, 3, 4, 5, 6, 7},
    "EXCLUSIVE": {1, 2, 3, 4, 5, 6, 7},
    "ACCESS EXCLUSIVE": {0, 1, 2, 3, 4, 5, 6, 7},
}


@pytest.mark.parametrize(
    ("text", "mode"),
    [
        *((f"LOCK account IN {mode} MODE", mode) for mode in TABLE_MODES),
        ("LOCK rich IN SHARE MODE", "SHARE"),
        ("SELECT * FROM account WHERE id = 1", "ACCESS SHARE"),
        ("SELECT count(*) FROM rich", "ACCESS SHARE"),
        (ROW + "KEY SHARE", "ROW SHARE"),
        ("UPDATE account SET balance = 0 WHERE id = 1", "ROW EXCLUSIVE"),
        ("DELETE FROM account WHERE balance < 0", "ROW EXCLUSIVE"),
        ("COMMENT ON COLUMN account.id IS 'its number'", "SHARE UPDATE EXCLUSIVE"),
        ("CREATE INDEX ON account (balance)", "SHARE"),
        ("ALTER TABLE note ADD FOREIGN KEY (n) REFERENCES account", "SHARE ROW EXCLUSIVE"),
        ("ALTER TABLE account ADD more text", "ACCESS EXCLUSIVE"),
        ("TRUNCATE account CASCADE", "ACCESS EXCLUSIVE"),
        ("DROP TABLE account CASCADE", "ACCESS EXCLUSIVE"),
    ],
)
def test_each_statement_locks_its_table_in_its_mode(one: Client, two: Client, text: str, mode: str) -> None:
    for place, other in enumerate(TABLE_MODES):
        lock = f"LOCK account IN {other} MODE"
        for first, second in (text, lock + " NOWAIT"), (lock, text):
            one("BEGIN", first)
            assert two.is_stopped(second) == (place in TABLE_MODES[mode]), (first, second)
            one("ROLLBACK")


def test_concurrently_lets_others_pass_while_it_waits(client: Clients) -> None:
    writer, definer, late = client(), client(), client()
    writer("BEGIN", "INSERT INTO note VALUES (1, 1)")
    definition = definer.waiting("CREATE INDEX CONCURRENTLY ON note (n)")
    late.passes("INSERT INTO note VALUES (2, 1)")
    writer("COMMIT")
    definition.result(PATIENCE_S)
    assert late("SELECT count(*) FROM note WHERE n = 1") == [(2,)]


def test_validating_a_constraint_stops_no_writer(one: Client, two: Client) -> None:
    one("ALTER TABLE note ADD CONSTRAINT positive CHECK (n > 0) NOT VALID")
    two("BEGIN", "INSERT INTO note VALUES (1, 1)")
    one.passes("BEGIN", "ALTER TABLE note VALIDATE CONSTRAINT positive")
    two.passes("INSERT INTO note VALUES (2, 2)")
    one.passes("COMMIT")
    two("COMMIT")


def test_nextval_waits_for_a_change_of_its_sequence(one: Client, two: Client) -> None:
    one("BEGIN", "ALTER SEQUENCE numbers RESTART 50")
    value = two.waiting("SELECT nextval('numbers')")
    one("COMMIT")
    assert value.result(PATIENCE_S) == [(50,)]


def test_a_role_without_the_right_does_not_queue_for_a_table(one: Client, two: Client) -> None:
    one("CREATE ROLE guest", "BEGIN", "TABLE note")
    with pytest.raises(e.InsufficientPrivilege):
        two.passes("SET ROLE guest", "TRUNCATE note")


@pytest.mark.parametrize("revoke", ["REVOKE staff FROM guest", "REVOKE INSERT ON note FROM staff"])
def test_a_right_lasts_until_the_change_that_used_it_has_ended(one: Client, two: Client, revoke: str) -> None:
    one("CREATE ROLE staff", "CREATE ROLE guest IN ROLE staff", "GRANT INSERT ON note TO staff")
    one("BEGIN", "SET LOCAL ROLE guest", "INSERT INTO note VALUES (1)")
    later = two.waiting(revoke)
    one("COMMIT")
    later.result(PATIENCE_S)


def test_a_view_with_its_users_rights_locks_no_table_that_the_user_may_not(one: Client) -> None:
    one("CREATE ROLE guest", "CREATE VIEW v WITH (security_invoker) AS TABLE note", "GRANT UPDATE ON v, rich TO guest")
    one("SET ROLE guest", "BEGIN", "LOCK rich")
    with pytest.raises(e.InsufficientPrivilege):
        one("LOCK v")


@pytest.mark.parametrize("level", WAITING_LEVELS)
def test_a_backfill_misses_no_row_of_an_optimistic_writer(one: Client, two: Client, level: str) -> None:
    one(f"BEGIN ISOLATION LEVEL {level}", "ALTER TABLE note ADD m integer", "UPDATE note SET m = n")
    with pytest.raises(RetryableConflict):
        two("BEGIN ISOLATION LEVEL SERIALIZABLE", "INSERT INTO note VALUES (1, 7)", "COMMIT")
    insert = two.waiting("SET default_transaction_isolation = serializable", "INSERT INTO note VALUES (1, 7)")
    one("ALTER TABLE note DROP n", "COMMIT")
    insert.result(PATIENCE_S)
    assert one("SELECT id, m FROM note") == [(1, 7)]


@pytest.mark.parametrize("isolation", ["serializable", "snapshot", "read committed"])
def test_a_backfill_without_table_locks_commits_beside_no_writer(
    db: phantomdb.Database, two: Client, isolation: Any
) -> None:
    transaction = db.transaction(isolation=isolation)
    transaction.sql("ALTER TABLE note ADD m integer; UPDATE note SET m = n")
    insert = two.start("INSERT INTO note VALUES (1, 7)")
    transaction.sql("ALTER TABLE note DROP n")
    with suppress(RetryableConflict):
        transaction.commit()
    insert.result(PATIENCE_S)
    assert two("SELECT * FROM note") == [(1, 7)]


def test_the_conflict_of_a_commit_has_its_sqlstate(one: Client, two: Client) -> None:
    one("BEGIN ISOLATION LEVEL SERIALIZABLE", "UPDATE account SET balance = balance + 1")
    two("UPDATE account SET balance = 0")
    with pytest.raises(RetryableConflict) as caught:
        one("COMMIT")
    assert caught.value.sqlstate == "40001"


def test_a_serializable_definition_takes_its_locks_at_the_commit(one: Client, two: Client) -> None:
    one("BEGIN", "TABLE note")
    two.passes("BEGIN ISOLATION LEVEL SERIALIZABLE", "TRUNCATE note")
    commit = two.waiting("COMMIT")
    one("COMMIT")
    commit.result(PATIENCE_S)


@pytest.mark.parametrize("isolation", ["serializable", "snapshot", "read committed"])
def test_the_transactions_of_one_thread_do_not_wait_for_each_other(db: phantomdb.Database, isolation: Any) -> None:
    first = db.transaction(isolation=isolation)
    first.sql("TABLE note")
    db.sql("ALTER TABLE note ADD more text")
    second = db.transaction(isolation=isolation)
    first.sql(ROW + "UPDATE")
    assert second.sql(ROW + "SHARE").fetchall() == [(1,)]
    second.sql("ALTER TABLE entry ADD more text")
    assert db.sql("SELECT count(*) FROM entry").scalar() == 0
    first.rollback()
    second.rollback()


# -------------------------------------------------------------------- definitions


def test_definitions_of_unrelated_objects_commit_in_any_order(db: phantomdb.Database, client: Clients) -> None:
    one, two, three = client(), client(), client()
    one("BEGIN", "CREATE TABLE a AS SELECT * FROM account", "SAVEPOINT s", "CREATE TABLE undone ()")
    two.passes("BEGIN ISOLATION LEVEL REPEATABLE READ", "CREATE TABLE b (id serial)", "ALTER TABLE note ADD more text")
    three.passes("CREATE TABLE c (m mood)", "CREATE FUNCTION f() RETURNS int LANGUAGE sql AS 'SELECT 1'")
    one.passes("ROLLBACK TO s", "INSERT INTO c VALUES ('good')", "CREATE VIEW d AS SELECT f(), m FROM c")
    two.passes("INSERT INTO b DEFAULT VALUES", "COMMIT")
    assert one.passes("TABLE b") == [(1,)]
    one.passes("COMMIT")
    assert three("SELECT (SELECT count(*) FROM a), f, m, to_regclass('undone') FROM b, d") == [(2, 1, "good", None)]
    assert three("SELECT more FROM note") == []


@pytest.mark.parametrize(
    ("first", "second", "error"),
    [
        ("CREATE TABLE t ()", "CREATE VIEW t AS SELECT 1", e.DuplicateTable),
        ("CREATE TABLE t ()", "CREATE TABLE IF NOT EXISTS t ()", None),
        ("CREATE VIEW v AS TABLE note", "DROP TABLE note", e.DependentObjects),
        ("DROP TABLE note", "CREATE VIEW v AS TABLE note", e.UndefinedTable),
        ("CREATE TABLE side.t ()", "DROP SCHEMA side", e.DependentObjects),
        ("DROP SCHEMA side", "CREATE TABLE side.t ()", e.UndefinedSchema),
        ("CREATE TABLE t (m mood)", "DROP TYPE mood", e.DependentObjects),
        ("DROP TYPE mood", "CREATE TABLE t (m mood)", e.UndefinedObject),
        ("GRANT SELECT ON note TO PUBLIC", "ALTER TABLE note ADD more text", None),
    ],
)
def test_definitions_that_depend_on_each_other_take_turns(
    one: Client, two: Client, first: str, second: str, error: type[Exception] | None
) -> None:
    one("BEGIN", first)
    later = two.waiting("BEGIN", second, "COMMIT")
    one("COMMIT")
    assert isinstance(later.exception(PATIENCE_S), error or type(None))


# -------------------------------------------------------------------- savepoints, deadlocks, time


@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize(
    ("lock", "other"),
    [
        (ROW + "UPDATE", ROW + "SHARE"),
        ("LOCK note IN SHARE MODE", "INSERT INTO note VALUES (1)"),
        ("SELECT pg_advisory_xact_lock(1)", "SELECT pg_advisory_lock(1)"),
    ],
)
def test_a_rollback_to_a_savepoint_lets_the_waiters_go(
    one: Client, two: Client, level: str, lock: str, other: str
) -> None:
    one(f"BEGIN ISOLATION LEVEL {level}", ROW + "KEY SHARE", "SAVEPOINT s", lock)
    waiter = two.waiting(other)
    one("ROLLBACK TO s")
    waiter.result(PATIENCE_S)
    assert two.is_stopped(ROW + "UPDATE")


@pytest.mark.parametrize(("value", "error"), [("1 / 0", e.DivisionByZero), ("missing", e.UndefinedColumn)])
def test_a_failure_gives_back_what_was_locked_since_the_savepoint(
    one: Client, two: Client, value: str, error: type[Exception]
) -> None:
    one("BEGIN", "TABLE account", "SAVEPOINT s", "TABLE note")
    with pytest.raises(error):
        one(f"SELECT {value}")
    assert not two.is_stopped("LOCK note") and two.is_stopped("LOCK account")


KINDS = [
    "UPDATE account SET balance = 0 WHERE id = {}",
    "SELECT FROM account WHERE id = {} FOR UPDATE",
    "LOCK t{}",
    "SELECT pg_advisory_xact_lock({})",
    "SELECT pg_advisory_lock({})",
]


@pytest.mark.parametrize(("first", "second"), list(itertools.combinations_with_replacement(KINDS, 2)))
def test_a_deadlock_of_any_two_kinds_of_lock_is_found(one: Client, two: Client, first: str, second: str) -> None:
    one("CREATE TABLE t1 ()", "CREATE TABLE t2 ()", "BEGIN", first.format(1))
    two("UPDATE note SET n = 1", "INSERT INTO note VALUES (1)", "BEGIN", second.format(2))
    older = one.waiting(second.format(2))
    assert sqlstate_of(two.start(first.format(1)).exception(0)) == "40P01"
    two("ROLLBACK", "SELECT pg_advisory_unlock_all()")
    older.result(PATIENCE_S)


def test_a_lock_that_was_waited_for_across_a_definition_is_held_once(one: Client, two: Client) -> None:
    one("SELECT pg_advisory_lock(1)")
    waiter = two.waiting("SELECT pg_advisory_lock(1)")
    one("CREATE TABLE step ()", "SELECT pg_advisory_unlock(1)")
    waiter.result(PATIENCE_S)
    assert two("SELECT pg_advisory_unlock(1)") == one("SELECT pg_try_advisory_lock(1)") == [(True,)]


def test_a_text_that_runs_again_holds_its_lock_once(one: Client, two: Client) -> None:
    one("BEGIN", "UPDATE account SET balance = 0")
    two("SET default_transaction_isolation = 'serializable'")
    text = two.waiting("SELECT pg_advisory_lock(1); UPDATE account SET balance = 1")
    one("COMMIT")
    text.result(PATIENCE_S)
    assert two("SELECT pg_advisory_unlock(1)") == one("SELECT pg_try_advisory_lock(1)") == [(True,)]


def test_a_reader_holds_up_no_definition(db: phantomdb.Database, two: Client) -> None:
    reader = db.session(role="reader")
    reader.sql("BEGIN ISOLATION LEVEL READ COMMITTED")
    reader.sql("LOCK note IN ACCESS SHARE MODE")
    reader.sql("TABLE note")
    two.passes("TRUNCATE note")


def test_a_client_may_learn_at_a_statement_that_it_cannot_commit(one: Client, two: Client) -> None:
    one.report_conflicts_early()
    one("BEGIN ISOLATION LEVEL SERIALIZABLE", "TABLE account")
    two("UPDATE account SET balance = 0")
    one("TABLE note")  # it could still commit, having only read
    with pytest.raises(RetryableConflict):
        one("INSERT INTO note VALUES (1)")


@pytest.mark.parametrize("level", LEVELS)
def test_for_update_locks_its_table_even_without_rows(one: Client, two: Client, level: str) -> None:
    two(f"SET default_transaction_isolation = '{level.lower()}'")
    join = "SELECT * FROM account JOIN note USING (id) FOR UPDATE"
    for text in (join, "TABLE rich LIMIT 0 FOR SHARE", "DELETE FROM note WHERE EXISTS (TABLE account FOR UPDATE)"):
        one("BEGIN", "LOCK account IN EXCLUSIVE MODE")
        assert two.is_stopped(text) and not two.is_stopped(f"{join} OF note")
        alone = two.waiting(text)
        one("ROLLBACK")
        alone.result(PATIENCE_S)
        two("BEGIN", text)
        assert one.is_stopped("LOCK account IN EXCLUSIVE MODE")
        two("ROLLBACK")


@pytest.mark.parametrize("child", ["1, NULL", "NULL, 101"])
def test_a_refused_delete_of_a_parent_waits_only_for_its_own_child(one: Client, two: Client, child: str) -> None:
    one(f"INSERT INTO entry VALUES (1, {child})", "BEGIN", "INSERT INTO entry VALUES (2, 2, 102)")
    for text in ["DELETE FROM account WHERE id = 1", "UPDATE account SET id = 3, code = 103 WHERE id = 1"] * 2:
        with pytest.raises(e.ForeignKeyViolation):
            two.passes(text)
    one("DELETE FROM entry WHERE id = 1")
    delete = two.waiting("DELETE FROM account WHERE id = 1")
    one("COMMIT")
    delete.result(PATIENCE_S)


def test_a_single_statement_notices_a_child_that_comes_after_its_search(one: Client, two: Client) -> None:
    body = "DELETE FROM account WHERE id = 1; SELECT pg_advisory_lock(1); SELECT 1"
    one(f"CREATE FUNCTION remove() RETURNS int LANGUAGE sql AS '{body}'", "SELECT pg_advisory_lock(1)")
    delete = two.waiting("INSERT INTO note VALUES (remove())")
    one.passes("INSERT INTO entry VALUES (1, 1, NULL)", "SELECT pg_advisory_unlock(1)")
    with pytest.raises(e.ForeignKeyViolation):
        delete.result(PATIENCE_S)


SCHEDULES = {name: test for name, test in globals().copy().items() if name.startswith("test_")}
