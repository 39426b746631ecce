"""Functions and triggers share the locks, settings and snapshots of the session that calls them."""

from __future__ import annotations

import gc
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

import phantomdb
from phantomdb.frontends.sql.base_session import BaseSqlSession
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.errors import RaisedException, ReadOnlyTransaction, StatementTimeout
from phantomdb.query.roles import Role
from phantomdb.query.state.transaction_state import TransactionState
from tests.support.waiting import lock_waiters, until

pytestmark = [pytest.mark.slow, pytest.mark.variants("no-shortcuts", "sharded")]

LEVELS = ("read committed", "repeatable read", "serializable")
BOOKINGS = """
    CREATE TABLE show (id int PRIMARY KEY, seats int); INSERT INTO show VALUES (1, 1);
    CREATE TABLE booking (id serial PRIMARY KEY, show_id int);
    CREATE FUNCTION require_seat(k int) RETURNS void LANGUAGE plpgsql AS $$ BEGIN
        PERFORM FROM show WHERE id = k;
        {lock};
        IF (SELECT count(*) FROM booking) >= 1 THEN RAISE EXCEPTION 'sold out'; END IF; END $$;
    CREATE FUNCTION check_seats() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        PERFORM require_seat(NEW.show_id); RETURN NEW; END $$;
    CREATE FUNCTION book() RETURNS void LANGUAGE sql AS $$
        SELECT require_seat(1); INSERT INTO booking DEFAULT VALUES $$;
    CREATE TRIGGER check_seats BEFORE INSERT ON booking FOR EACH ROW WHEN (NEW.show_id > 0)
        EXECUTE FUNCTION check_seats()"""


@pytest.fixture
def session() -> Iterator[Callable[..., SqlSession]]:
    with phantomdb.open(":memory:") as db:
        yield lambda **options: db.session(**options).frontend("sql")


@pytest.mark.parametrize("in_transaction", [True, False])
@pytest.mark.parametrize(
    "statement",
    [
        "INSERT INTO booking (show_id) VALUES (1)",
        "SELECT book()",
        "SELECT book() FROM show",
        "DO 'BEGIN PERFORM book(); END'",
    ],
)
@pytest.mark.parametrize("lock", ["PERFORM FROM show WHERE id = k FOR UPDATE", "PERFORM pg_advisory_xact_lock(k)"])
def test_what_follows_a_lock_sees_the_previous_holder(
    session: Callable[[], SqlSession], lock: str, statement: str, in_transaction: bool
) -> None:
    first, second = session(), session()
    first.execute(BOOKINGS.format(lock=lock))
    for each in (first, second):
        each.execute("SET default_transaction_isolation = 'read committed'")
    first.execute(f"BEGIN; {statement}")
    with ThreadPoolExecutor(1) as pool:
        later = pool.submit(second.execute, f"BEGIN; {statement}; COMMIT" if in_transaction else statement)
        until(lambda: lock_waiters(first.session.engine.store.term.locks))
        first.execute("COMMIT")
        with pytest.raises(RaisedException, match="sold out"):
            later.result()
    assert first.execute("SELECT count(*) FROM booking").scalar() == 1


@pytest.mark.parametrize("in_transaction", [True, False])
@pytest.mark.parametrize(
    "statement",
    [
        "INSERT INTO receipt VALUES (under_lock())",
        "INSERT INTO receipt SELECT under_lock() FROM show ORDER BY id",
        "INSERT INTO receipt SELECT following() FROM show, pg_advisory_xact_lock(id)",
        "WITH l AS (SELECT pg_advisory_xact_lock(id) FROM show) INSERT INTO receipt SELECT following() FROM l",
        "INSERT INTO receipt SELECT following() FROM (TABLE show FOR UPDATE) s",
    ],
)
def test_a_number_drawn_after_a_wait_for_any_lock_is_new(
    session: Callable[[], SqlSession], statement: str, in_transaction: bool
) -> None:
    first, second = session(), session()
    first.execute("""CREATE TABLE show (id int PRIMARY KEY); INSERT INTO show VALUES (1); CREATE TABLE receipt (n int);
        CREATE FUNCTION following() RETURNS int LANGUAGE sql AS 'SELECT count(*) + 1 FROM receipt';
        CREATE FUNCTION under_lock(OUT n int) LANGUAGE plpgsql AS $$ BEGIN
            PERFORM FROM show; PERFORM pg_advisory_lock(1); n := following(); PERFORM pg_advisory_unlock(1); END $$""")
    for each in (first, second):
        each.execute("SET default_transaction_isolation = 'read committed'")
    first.execute("BEGIN; SELECT pg_advisory_xact_lock(1) FROM show FOR UPDATE; INSERT INTO receipt VALUES (1)")
    with ThreadPoolExecutor(1) as pool:
        later = pool.submit(second.execute, f"BEGIN; {statement}; COMMIT" if in_transaction else statement)
        until(lambda: lock_waiters(first.session.engine.store.term.locks))
        first.execute("COMMIT")
        later.result()
    assert first.execute("SELECT n FROM receipt ORDER BY n").fetchall() == [(1,), (2,)]
    assert first.execute("SELECT pg_try_advisory_lock(1)").scalar() is True


@pytest.mark.parametrize("statement", ["SELECT booked()", "SELECT booked() FROM show", "SELECT booked(true)"])
@pytest.mark.parametrize("lock", ["PERFORM FROM show FOR UPDATE", "PERFORM pg_advisory_xact_lock(1)"])
def test_a_function_that_writes_nothing_sees_the_previous_holder_too(
    session: Callable[[], SqlSession], lock: str, statement: str
) -> None:
    first, second = session(), session()
    first.execute(f"""{BOOKINGS.format(lock=lock)};
        CREATE FUNCTION booked(insists boolean = false) RETURNS bigint LANGUAGE plpgsql AS $$ BEGIN
            PERFORM FROM show; {lock};
            ASSERT NOT insists OR EXISTS (SELECT FROM booking);
            RETURN (SELECT count(*) FROM booking); END $$""")
    for each in (first, second):
        each.execute("SET default_transaction_isolation = 'read committed'")
    for count in (1, 2):
        first.execute("BEGIN; SELECT booked(); INSERT INTO booking DEFAULT VALUES")
        with ThreadPoolExecutor(1) as pool:
            later = pool.submit(second.execute, statement)
            until(lambda: lock_waiters(first.session.engine.store.term.locks))
            first.execute("COMMIT")
            assert later.result().scalar() == count


@pytest.mark.parametrize("step", ["n := counted()", "SELECT counted() INTO n", "IF counted() > 0 THEN n := 1; END IF"])
@pytest.mark.parametrize(("level", "count"), [("read committed", 1), ("repeatable read", 0)])
def test_a_stable_function_in_a_body_sees_what_its_step_sees(step: str, level: str, count: int) -> None:
    with phantomdb.open(":memory:") as db, db.session() as first, db.session() as second:
        db.sql(f"""CREATE TABLE t (a int);
            CREATE FUNCTION counted() RETURNS int STABLE LANGUAGE sql AS 'SELECT count(*)::int FROM t';
            CREATE FUNCTION f() RETURNS int LANGUAGE plpgsql AS $$ DECLARE n int := count(*) FROM t; BEGIN
                PERFORM pg_advisory_lock(1); {step}; RETURN n; END $$""")
        second.sql("SELECT pg_advisory_lock(1)")
        first.sql(f"BEGIN ISOLATION LEVEL {level}")
        with ThreadPoolExecutor(1) as pool:
            later = pool.submit(first.sql, "SELECT f()")
            until(lambda: lock_waiters(first.engine.store.term.locks))
            second.sql("INSERT INTO t VALUES (1)")
            second.sql("SELECT pg_advisory_unlock(1)")
            assert later.result().scalar() == count


@pytest.mark.parametrize(
    ("level", "volatility", "counts"),
    [
        ("read committed", "VOLATILE", [0, 1]),
        ("read committed", "STABLE", [0, 0]),
        ("repeatable read", "VOLATILE", [0, 0]),
    ],
)
def test_volatility_and_isolation_decide_which_commits_a_function_sees(
    session: Callable[[], SqlSession], level: str, volatility: str, counts: list[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    first, second = session(), session()
    first.execute(f"""CREATE TABLE t (a int); CREATE FUNCTION f() RETURNS int[] {volatility} LANGUAGE plpgsql AS $$
        DECLARE n int := count(*) FROM t; BEGIN PERFORM pg_try_advisory_lock(1);
        RETURN ARRAY[n, (SELECT count(*) FROM t)]; END $$""")
    monkeypatch.setattr(TransactionState, "refresh", lambda *_: not second.execute("INSERT INTO t VALUES (1)"))
    first.execute(f"BEGIN ISOLATION LEVEL {level}")
    assert first.execute("SELECT f()").scalar() == counts
    first.execute("ROLLBACK")


@pytest.mark.parametrize("level", LEVELS)
def test_an_advisory_lock_taken_in_a_function_ends_at_commit(session: Callable[[], SqlSession], level: str) -> None:
    first, second = session(), session()
    first.execute(
        "CREATE FUNCTION take() RETURNS void LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_xact_lock(7); END'"
    )
    first.execute(f"BEGIN ISOLATION LEVEL {level}; SELECT take()")
    gc.collect()
    assert second.execute("SELECT pg_try_advisory_xact_lock(7)").scalar() is False
    first.execute("COMMIT")
    first.execute("SELECT take()")
    assert second.execute("SELECT pg_try_advisory_xact_lock(7)").scalar() is True


def test_a_function_has_no_more_rights_than_its_caller(session: Callable[..., SqlSession]) -> None:
    owner, reader = session(), session(role=Role.READER)
    owner.execute(
        "CREATE TABLE t (a int); CREATE FUNCTION f() RETURNS void SECURITY DEFINER LANGUAGE sql AS "
        "'INSERT INTO t VALUES (1)'; SELECT f()"
    )
    with pytest.raises(phantomdb.PhantomError, match="permission denied"):
        reader.execute("SELECT f()")
    owner.execute("SET default_transaction_read_only = on")
    with pytest.raises(ReadOnlyTransaction):
        owner.execute("SELECT f()")
    assert reader.execute("SELECT count(*) FROM t").scalar() == 1


def test_statement_timeout_covers_a_whole_do_block_and_cannot_be_caught(session: Callable[[], SqlSession]) -> None:
    sql = session()
    sql.execute("SET statement_timeout = 20")
    with pytest.raises(StatementTimeout):
        sql.execute(
            "DO $$ BEGIN FOR i IN 1..2000 LOOP BEGIN PERFORM pg_sleep(0.005); EXCEPTION WHEN others THEN NULL; "
            "END; END LOOP; END $$"
        )


@pytest.mark.one_worker("each process has its own plans")
def test_statements_are_planned_once(session: Callable[[], SqlSession], monkeypatch: pytest.MonkeyPatch) -> None:
    sql, bound = session(), list[str]()
    sql.execute("""CREATE TABLE t (a int PRIMARY KEY, b text); CREATE FUNCTION f(n int) RETURNS text LANGUAGE plpgsql AS
        $$ DECLARE r record; BEGIN INSERT INTO t VALUES (n, CASE WHEN n > 5 THEN 'x' END);
        EXECUTE 'SELECT * FROM t WHERE a = $1' INTO r USING n; RETURN r.b || n; END $$; SELECT f(0)""")
    binder = BaseSqlSession.binder
    monkeypatch.setattr(
        BaseSqlSession,
        "binder",
        lambda self, statement, *rest: (bound.append(statement.text), binder(self, statement, *rest))[1],
    )
    assert session().execute("SELECT count(f(n)) FROM generate_series(1, 9) n").scalar() == 4
    assert bound == ["SELECT count(f(n)) FROM generate_series(1, 9) n"]
