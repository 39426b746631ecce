"""What a DO or CALL has committed stays, and is never done twice. Scripts compare the rest with PostgreSQL."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, nullcontext
from copy import copy

import psycopg
import pytest

import phantomdb
from phantomdb.core.errors import GroupUnavailable, NotLeader, PhantomError, RetryableConflict
from phantomdb.core.storage.sharding.remote_intents import LOST
from phantomdb.protocol.errors import described, error_of
from phantomdb.query.errors import InsufficientPrivilege, InvalidTransactionTermination, UniqueViolation
from phantomdb.query.sessions.session import Session
from phantomdb.query.sqlstates import sqlstate_of
from tests.support.postgresql import wire
from tests.support.waiting import PATIENCE_S, until

SETUP = """
    CREATE TABLE t (a int PRIMARY KEY); CREATE TABLE counter (id int PRIMARY KEY, n int);
    INSERT INTO counter VALUES (1, 0);
    CREATE PROCEDURE two(a int, b int) LANGUAGE plpgsql AS
        'BEGIN INSERT INTO t VALUES (a); COMMIT; INSERT INTO t VALUES (b); END'
"""


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(SETUP)
        yield database


def kept(db: phantomdb.Database) -> list[int]:
    return [a for (a,) in db.sql("SELECT a FROM t ORDER BY a")]


@pytest.mark.slow
@pytest.mark.parametrize("level", ["read committed", "repeatable read", "serializable"])
@pytest.mark.parametrize("first", ["COMMIT", "ROLLBACK", "NULL"])
def test_a_conflict_repeats_a_block_only_before_its_first_commit(
    db: phantomdb.Database, level: str, first: str
) -> None:
    block = f"""DO $$ BEGIN
        INSERT INTO t VALUES (1); {first};
        PERFORM n FROM counter; PERFORM pg_advisory_xact_lock(1); UPDATE counter SET n = n + 1; COMMIT;
    END $$"""
    fails = first == "COMMIT" and level != "read committed"
    with db.session() as session, ThreadPoolExecutor() as pool, db.session() as other:
        session.sql(f"SET default_transaction_isolation = '{level}'")
        other.sql("SELECT pg_advisory_lock(1)")
        running = pool.submit(session.sql, block)
        until(lambda: other.sql("SELECT 1 FROM pg_locks WHERE NOT granted").fetchall())
        assert kept(db) == [1] * (first == "COMMIT")
        other.sql("UPDATE counter SET n = n + 10")
        other.sql("SELECT pg_advisory_unlock(1)")
        with pytest.raises(RetryableConflict, match="has committed stays") if fails else nullcontext() as raised:
            running.result(PATIENCE_S)
        assert raised is None or not (raised.value.retry or error_of(described(raised.value)).retry)
        assert raised is None or sqlstate_of(raised.value) == "40001"  # as in PostgreSQL
        assert not session.in_transaction
        assert session.sql("SELECT n FROM counter").fetchall() == [(10 if fails else 11,)]
    assert kept(db) == [1] * (first != "ROLLBACK")


def test_a_procedure_does_not_commit_the_transaction_of_a_program(db: phantomdb.Database) -> None:
    with pytest.raises(InvalidTransactionTermination), db.transaction() as transaction:
        transaction.sql("CALL two(1, 2)")
    assert kept(db) == []


@pytest.mark.parametrize("end", ["COMMIT", "ROLLBACK"])
def test_a_roles_procedure_has_no_more_rights_in_its_next_transaction(db: phantomdb.Database, end: str) -> None:
    db.sql("CREATE ROLE app; GRANT CREATE ON SCHEMA public TO app")
    with db.session(role="app") as app, db.session() as admin:
        app.sql(f"CREATE PROCEDURE p() LANGUAGE plpgsql AS 'BEGIN SET LOCAL my.a = 1; {end}; DELETE FROM t; END'")
        for session in (app, admin):
            with pytest.raises(InsufficientPrivilege):
                session.sql("CALL p()")
        with pytest.raises(InsufficientPrivilege):
            admin.sql("DO 'BEGIN SET LOCAL ROLE app; CALL p(); END'")
        admin.sql("CALL two(1, 2)")


def test_a_procedure_commits_for_each_kind_of_client(db: phantomdb.Database) -> None:
    with (
        wire.served(db) as port,
        phantomdb.connect(f"phantomdb://127.0.0.1:{port}") as remote,
        psycopg.connect(f"postgresql://any@127.0.0.1:{port}/main", autocommit=True) as client,
        closing(wire.Wire(port)) as raw,
    ):
        remote.sql("CALL two(?, ?)", [1, 2])
        with pytest.raises(UniqueViolation):
            remote.sql("CALL two(3, 3)")
        client.execute("CALL two(4, 5)")
        for number in (6, 7, 8):
            with pytest.raises(psycopg.errors.UniqueViolation):
                client.execute("CALL two(%s, %s)", [number, number], prepare=True)
        with pytest.raises(psycopg.errors.InvalidTransactionTermination):
            client.execute("CALL two(20, 21); SELECT 1")
        with pytest.raises(psycopg.errors.InvalidTransactionTermination), client.transaction():
            client.execute("CALL two(%s, %s)", [20, 21])
        raw.start()
        texts = "INSERT INTO t VALUES (9)", "CALL two(10, 20)", "SELECT 1 / 0"
        raw.ask(*[wire.parse(text) + wire.bind() + wire.execute() for text in texts], wire.message(b"S"))
    assert kept(db) == list(range(1, 11))


@pytest.mark.slow
@pytest.mark.parametrize("is_over_wire", [False, True])
@pytest.mark.parametrize(
    "text",
    [
        "DO $$ BEGIN INSERT INTO t VALUES (1); COMMIT; SET TRANSACTION {}; INSERT INTO t VALUES (2); END $$",
        "BEGIN; INSERT INTO t VALUES (1); COMMIT; BEGIN {}; INSERT INTO t VALUES (2); COMMIT",
    ],
)
@pytest.mark.parametrize(
    ("level", "fault", "state"),
    [
        ("serializable", RetryableConflict(), "40001"),
        ("read committed", RetryableConflict(), "57000"),
        ("serializable", RetryableConflict(LOST), "57000"),
        ("serializable", GroupUnavailable(), "57000"),
        ("read committed", NotLeader(), "57000"),
    ],
)
def test_only_a_serialization_failure_keeps_its_state_after_a_commit(
    db: phantomdb.Database,
    monkeypatch: pytest.MonkeyPatch,
    text: str,
    level: str,
    fault: PhantomError,
    state: str,
    is_over_wire: bool,
) -> None:
    def fail_second(_session: Session, _rows: object) -> None:
        if next(fails, False):
            raise copy(fault)

    db.sql(  # a commit that has nothing deferred checks nothing
        "CREATE FUNCTION nothing() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';"
        "CREATE CONSTRAINT TRIGGER late AFTER INSERT ON t INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION nothing()"
    )
    fails, text = iter([False, True]), text.format(f"ISOLATION LEVEL {level}")
    monkeypatch.setattr(Session, "_check_deferred", fail_second)
    if is_over_wire:
        with (
            wire.served(db) as port,
            closing(psycopg.connect(f"postgresql://any@127.0.0.1:{port}/main", autocommit=True)) as client,
            pytest.raises(psycopg.Error, match="has committed stays") as reported,
        ):
            client.execute(text.encode())
        assert reported.value.sqlstate == state
    else:
        with db.session() as session, pytest.raises(type(fault), match="has committed stays") as raised:
            session.sql(text)
        assert (sqlstate_of(raised.value), raised.value.retry) == (state, False)
    assert kept(db) == [1]


def test_a_text_that_has_only_rolled_back_is_not_partly_committed(db: phantomdb.Database) -> None:
    with db.session() as session, pytest.raises(UniqueViolation) as raised:
        session.sql("INSERT INTO t VALUES (1); ROLLBACK; INSERT INTO t VALUES (1), (1)")
    assert not raised.value.is_partly_committed


def test_a_commit_in_an_earlier_query_leaves_a_conflict_its_state(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE tally (id int PRIMARY KEY, n int); INSERT INTO tally VALUES (1, 0)")
    add = "UPDATE tally SET n = n + 1 WHERE id = 1"
    with (
        wire.served(db) as port,
        closing(
            psycopg.connect(f"postgresql://any@127.0.0.1:{port}/main", autocommit=True, prepare_threshold=None)
        ) as client,
    ):
        for _ in range(4):  # in later rounds the server has cached all statements of the transaction
            client.execute("BEGIN; COMMIT")
            client.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
            client.execute(add)
            client.execute("COMMIT")
            client.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
            client.execute(add)
            db.sql(add)
            with pytest.raises(psycopg.errors.SerializationFailure):
                client.execute("COMMIT")
