"""The jobs of an App in one process: enqueued with a transaction, run at least once, retried, limited and scheduled."""

from __future__ import annotations

import asyncio
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Any
from uuid import UUID, uuid4

import pytest
from pydantic import BaseModel, Field, SecretStr

import phantomdb
from phantomdb import UNSET, AnySession, AsyncSession, Context, Unset, errors
from phantomdb.app import stored_changes
from phantomdb.app.jobs import worker
from phantomdb.app.jobs.dispatch import Dispatcher
from phantomdb.app.jobs.schedule import Schedule
from tests.support.waiting import PATIENCE_S, until

pytestmark = pytest.mark.slow
SCHEMA = "CREATE TABLE done (n serial PRIMARY KEY, name text); CREATE ROLE visitor"
app = phantomdb.App()
calls: list[Any] = []


class Order(BaseModel):
    total: Decimal
    at: datetime
    note: str = "none"


def fail_at_first(name: str) -> None:
    """For as many calls as the name has `!`."""
    calls.append(name)
    if calls.count(name) <= name.count("!"):
        raise ValueError(f"not now\0, {name}")


@app.job(retries=2, pause_s=3600, concurrency=1)
def note(db: AnySession, name: str) -> None:
    fail_at_first(name)
    db.sql("INSERT INTO done (name) VALUES (?)", [name])


@app.job(retries=2, pause_s=3600, concurrency=1)
async def note_async(db: AsyncSession, name: str) -> None:
    fail_at_first(name)
    async with db.transaction():
        await db.executemany("INSERT INTO done (name) VALUES (?)", [[name]])


@app.job(retries=0, concurrency=1)
def run(db: AnySession, statement: str) -> None:
    db.sql(statement)


@app.job(retries=0, concurrency=1)
async def run_async(db: AsyncSession, statement: str) -> None:
    await db.sql(statement)


@app.job
def typed(db: AnySession, order: Order, data: bytes = b"", count: int = Field(1, gt=0), more: Any = None) -> None:
    calls.append((order, data, count, more))


@app.job
def log_in(db: AnySession, password: SecretStr) -> None: ...


@app.mutation(roles=["visitor"])
def book(context: Context, name: str) -> None:
    context.enqueue(note, name=name)
    with pytest.raises(ZeroDivisionError), context.savepoint():
        context.enqueue(note, name="undone")
        _ = 1 / 0
    context.enqueue(note, name=f"release {name}", delay=timedelta(minutes=15))
    assert context.role == "visitor" and name != "refused"


@app.query
def peek(context: Context) -> int:
    return context.enqueue(note, name="read")


@pytest.fixture(scope="module")
def seed() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:", app=app) as db:
        db.sql(SCHEMA)
        yield db


@pytest.fixture
def db(seed: phantomdb.Database) -> Iterator[phantomdb.Database]:
    calls.clear()
    with seed.copy() as copy:
        app.start(copy)
        yield copy


def column(db: Any, query: str) -> list[Any]:
    return [value for (value,) in db.sql(query)]


def done(db: phantomdb.Database, skip: timedelta | None = None) -> list[str]:
    app.wait_until_idle(db, PATIENCE_S, skip=skip)
    return column(db, "SELECT name FROM done ORDER BY n")


@pytest.mark.parametrize("isolation", ["serializable", "repeatable read", "read committed"])
def test_a_visitors_mutation_enqueues_with_its_commit(db: phantomdb.Database, isolation: str) -> None:
    with db.session(role="visitor") as visitor:
        visitor.sql(f"SET default_transaction_isolation = '{isolation}'; SET search_path = ''")
        assert visitor.graphql('mutation { book(name: "refused") }').errors
        visitor.graphql('mutation { book(name: "a") }').raise_for_errors()
    assert done(db) == done(db, timedelta(minutes=14)) == ["a"]
    assert done(db, timedelta(minutes=1)) == ["a", "release a"]
    assert not column(db, "SELECT id FROM job.queue")


@pytest.mark.parametrize("role", ["visitor", "writer", "reader"])
def test_only_the_admin_reads_or_writes_jobs_whatever_is_granted(db: phantomdb.Database, role: str) -> None:
    app.enqueue(db, note, name="secret", delay=timedelta(days=1))
    db.sql("GRANT ALL ON SCHEMA job TO visitor; GRANT ALL ON ALL TABLES IN SCHEMA job TO visitor")
    with db.session(role=role) as session:
        assert not column(session, "SELECT name FROM job.queue UNION SELECT name FROM job.definition")
        with pytest.raises(phantomdb.PhantomError):
            app.enqueue(session, note, name="forged")
        assert role == "reader" or not session.sql("DELETE FROM job.queue").row_count
    assert column(db, "SELECT arguments FROM job.queue") == [{"name": "secret"}]


@pytest.mark.parametrize("role", ["writer", "heir"])
@pytest.mark.parametrize(
    "text",
    [
        "SELECT setval('job.queue_id_seq', 9223372036854775807)",
        "ALTER SEQUENCE job.queue_id_seq RESTART",
        "ALTER TABLE job.queue ALTER id RESTART",
        "TRUNCATE job.queue RESTART IDENTITY",
        "LOCK job.queue",
        "LOCK job.queue IN SHARE MODE",
        "LOCK job.definition IN EXCLUSIVE MODE",
        "CREATE TEMP VIEW mine AS SELECT * FROM job.queue; LOCK mine",
        "CREATE TEMP VIEW mine AS SELECT (SELECT count(*) FROM job.queue); LOCK mine",
        "LOCK on_change.failure",
        "CREATE TEMP TABLE mine (n bigint DEFAULT setval('job.queue_id_seq', 1)); INSERT INTO mine DEFAULT VALUES",
        "CREATE TEMP VIEW mine AS SELECT setval('job.queue_id_seq', 1); SELECT * FROM mine",
        "INSERT INTO job.queue (id, name) VALUES (1, 'note')",
    ],
)
def test_a_writer_is_refused_what_would_stop_the_queue(db: phantomdb.Database, role: str, text: str) -> None:
    db.sql(f"CREATE ROLE heir IN ROLE writer; {stored_changes.VIEW}")
    with db.session(role=role) as session:
        session.sql("BEGIN ISOLATION LEVEL READ COMMITTED")
        with pytest.raises(errors.InsufficientPrivilege):
            session.sql(text)
        assert app.enqueue(db, note, name="a").scalar() == 1


@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
def test_what_a_writer_may_lock_does_not_stop_the_queue(db: phantomdb.Database, level: str) -> None:
    app.enqueue(db, note, name="later", delay=timedelta(days=1))
    with db.session(role="writer") as session:
        session.sql(f"""BEGIN ISOLATION LEVEL {level}; LOCK job.queue IN ROW EXCLUSIVE MODE;
            SELECT FROM job.definition FOR UPDATE; SELECT FROM job.queue FOR UPDATE;
            UPDATE job.queue SET attempts = 1; DELETE FROM job.queue; DELETE FROM job.definition""")
        app.enqueue(db, note, name="a")
        until(lambda: column(db, "SELECT name FROM done") == ["a"])


@pytest.mark.parametrize(
    "opening",
    [
        "CREATE POLICY mine ON job.queue TO writer USING (false)",
        "GRANT UPDATE ON job.queue, job.queue_id_seq TO PUBLIC",
        "ALTER ROLE writer BYPASSRLS",
    ],
)
def test_a_policy_or_grant_gives_a_writer_locks_and_sequences_back(db: phantomdb.Database, opening: str) -> None:
    db.sql(opening)
    with db.session(role="writer") as session:
        session.sql("BEGIN; LOCK job.queue; SELECT setval('job.queue_id_seq', 6); COMMIT")
    assert app.enqueue(db, note, name="a").scalar() == 7


def test_a_query_and_another_database_cannot_enqueue(db: phantomdb.Database) -> None:
    assert db.graphql("{ peek }").errors[0]["extensions"]["code"] == errors.ReadOnlyTransaction.code
    with pytest.raises(errors.ForeignKeyViolation, match="job_is_defined_in_this_database"):
        db.sql("INSERT INTO job.queue (name) VALUES ('mistyped')")
    db.sql("CREATE DATABASE other")
    with db.session("other") as other, pytest.raises(errors.QueryError, match="job"):
        app.enqueue(other, note, name="lost")


@pytest.mark.parametrize("job", [note, note_async])
def test_a_job_is_retried_then_fails_and_can_be_run_again(db: phantomdb.Database, job: Callable[..., Any]) -> None:
    for name in "a!!", "b!!!", "c":
        app.enqueue(db, job, name=name)
    until(lambda: column(db, "SELECT attempts FROM job.queue") == [1, 1])
    with pytest.raises(TimeoutError, match="ValueError: not now"):
        app.wait_until_idle(db, 0)
    assert column(db, "SELECT run_at > now() + interval '50 min' FROM job.queue") == [True, True]
    assert done(db, timedelta()) == ["c", "a!!"]
    ((attempts, error),) = db.sql("SELECT attempts, error FROM job.queue WHERE failed_at IS NOT NULL")
    assert attempts == 3 and error.endswith("ValueError: not now, b!!!\n")
    db.sql("UPDATE job.queue SET failed_at = NULL, attempts = 0")
    assert done(db) == ["c", "a!!", "b!!!"]


@pytest.mark.parametrize("job", [run, run_async])
def test_a_job_leaves_nothing_in_its_session_and_fails_with_an_open_transaction(db: Any, job: Any) -> None:
    insert = "INSERT INTO done (name) VALUES (current_user)"
    for statement in "SET ROLE visitor", f"BEGIN; {insert}", insert:
        app.enqueue(db, job, statement=statement)
    assert done(db) == column(db, "SELECT current_user")
    assert "left a transaction open" in db.sql("SELECT error FROM job.queue").scalar()


def test_arguments_come_back_with_their_types_or_are_refused_at_once(db: phantomdb.Database) -> None:
    order = Order(total=Decimal("1.50"), at=datetime(2030, 1, 2, tzinfo=UTC))
    app.enqueue(db, typed, order=order, data=b"\0\xff", more={"a": ["\0", 2**70]})
    app.wait_until_idle(db, PATIENCE_S)
    assert calls == [(order, b"\0\xff", 1, {"a": ["\0", 2**70]})]
    for cause, job, arguments in [
        ("order: Field required", typed, {}),
        ("count: Input should be greater", typed, {"order": order, "count": 0}),
        ("other: Extra", typed, {"order": order, "other": 1}),
        ("would change `more`", typed, {"order": order, "more": Decimal(1)}),
        ("cannot be enqueued", typed, {"order": order, "more": object()}),
        ("cannot be enqueued", note, {"name": "\ud800"}),
        ("would change `password`", log_in, {"password": "secret"}),
        ("delay must be", note, {"name": "a", "delay": 5}),
        ("top decorator", "note", {}),
    ]:
        with pytest.raises(errors.InvalidArgument, match=cause):
            app.enqueue(db, job, **arguments)


def test_rows_of_sql_and_of_an_awaited_client_are_run_and_one_that_does_not_fit_fails(db: phantomdb.Database) -> None:
    async def enqueue() -> None:
        async with phantomdb.aio.connect(phantomdb.url(db, "phantomdb")) as remote:
            await app.enqueue(remote, note, name="remote")

    asyncio.run(enqueue())
    db.sql("""INSERT INTO job.queue (name, arguments) VALUES ('note', '{"name": "sql"}'), ('run', '[]');
        INSERT INTO job.queue (name, run_at) VALUES ('run', 'infinity')""")
    assert done(db) == ["remote", "sql"]
    assert "ValidationError" in db.sql("SELECT error FROM job.queue WHERE failed_at IS NOT NULL").scalar()


def test_the_transaction_of_one_task_has_only_its_own_writes() -> None:
    app, late = phantomdb.App(), []

    @app.job(retries=0)
    async def gathering(db: AsyncSession) -> None:
        async def add(name: str) -> None:
            await db.sql("INSERT INTO name VALUES (?)", [name])

        async def block(name: str) -> None:
            async with db.transaction():
                await asyncio.gather(add(name), add(f"{name} in a task"))
                late.append(asyncio.create_task(add(f"{name} afterwards")))
                if name == "undone":
                    raise ValueError

        await asyncio.gather(block("undone"), add("outside"), block("kept"), return_exceptions=True)
        late[:] = await asyncio.gather(*late, return_exceptions=True)

    with phantomdb.open(":memory:", app=app) as db:
        db.sql("CREATE TABLE name (text text)")
        app.enqueue(db, gathering)
        app.wait_until_idle(db, PATIENCE_S)
        assert column(db, "SELECT text FROM name WHERE text <> 'kept afterwards' ORDER BY 1") == [
            "kept",
            "kept in a task",
            "outside",
        ]
        assert isinstance(late[0], errors.TransactionClosed)


class Patch(BaseModel):
    note: str | None = None
    phone: str | Unset | None = UNSET


class Stamped(BaseModel):
    id: UUID = Field(default_factory=uuid4)


def test_what_was_left_out_of_the_arguments_stays_so() -> None:
    app, got, stamped = phantomdb.App(), [], Stamped()

    @app.job
    def apply(db: AnySession, patch: Patch, title: str | Unset | None = UNSET) -> None:
        got.append((patch.model_dump(exclude_unset=True), patch.phone, title))

    @app.job
    def keep(db: AnySession, value: Stamped) -> None:
        got.append(value)

    with phantomdb.open(":memory:", app=app) as db:
        app.enqueue(db, apply, patch=Patch(note=None), title=UNSET)
        app.wait_until_idle(db, PATIENCE_S)
        app.enqueue(db, keep, value=stamped)
        app.wait_until_idle(db, PATIENCE_S)
    assert got == [({"note": None}, UNSET, UNSET), stamped]


@pytest.mark.parametrize("database", [None, "main"])
def test_a_migration_enqueues_in_a_new_database(tmp_path: Path, database: str | None) -> None:
    (tmp_path / "1.sql").write_text("CREATE TABLE filled (n int); INSERT INTO job.queue (name) VALUES ('fill')")
    app = phantomdb.App(migrations=tmp_path)

    @app.job(database=database)
    def fill(db: AnySession) -> None:
        db.sql("INSERT INTO filled VALUES (1)")

    with phantomdb.open(":memory:", app=app) as db:
        app.wait_until_idle(db, PATIENCE_S)
        assert column(db, "SELECT n FROM filled") == [1]


def test_jobs_outlast_a_backup_and_wait_for_a_release_that_knows_them(db: phantomdb.Database, tmp_path: Path) -> None:
    app.enqueue(db, note, name="kept", delay=timedelta(days=1))
    db.checkpoint(tmp_path / "backup")
    older = phantomdb.App()
    older.job(name="other")(lambda db: None)
    with phantomdb.open(tmp_path / "backup", app=older) as restored:
        restored.sql("UPDATE job.queue SET run_at = now()")
        older.wait_until_idle(restored, PATIENCE_S)
        assert column(restored, "SELECT attempts FROM job.queue") == [0]
    phantomdb.open(tmp_path / "backup", app=app, read_only=True).close()
    with phantomdb.open(tmp_path / "backup", app=app) as restored:
        assert done(restored) == ["kept"]


def test_a_job_whose_process_ends_each_time_is_given_up(db: phantomdb.Database) -> None:
    interrupted = "INSERT INTO job.queue (name, arguments, started_at, attempts) VALUES ('note', ?, now(), ?)"
    db.executemany(interrupted, [({"name": "unlucky"}, 7), ({"name": "deadly"}, 8)])
    assert done(db) == calls == ["unlucky"]
    assert "ended with its process" in db.sql("SELECT error FROM job.queue WHERE failed_at IS NOT NULL").scalar()


def test_a_first_job_that_is_taken_back_before_its_start_loses_no_retry(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    def look_again(dispatcher: Dispatcher) -> None:
        patch.undo()
        dispatcher._bell.set()

    with monkeypatch.context() as patch:
        patch.setattr(Dispatcher, "_add_runner", look_again)
        app.enqueue(db, note, name="once!")
        until(lambda: db.sql("SELECT error FROM job.queue").scalar())
    assert column(db, "SELECT attempts FROM job.queue") == [1]


DEADLY = """
import os, sys, phantomdb
app = phantomdb.App()

@app.job(retries=0)
{kind} die(db) -> None:
    os._exit(9)

with phantomdb.open(sys.argv[1], app=app) as db:
    if not db.sql("SELECT count(*) FROM job.queue").scalar():
        app.enqueue(db, die)
    app.wait_until_idle(db, 60)
"""


@pytest.mark.heavy
@pytest.mark.parametrize("kind", ["def", "async def"])
def test_a_job_that_ends_its_process_at_once_is_counted(tmp_path: Path, kind: str) -> None:
    command = [sys.executable, "-c", DEADLY.format(kind=kind), tmp_path]
    assert [subprocess.run(command, capture_output=True, check=False).returncode for _ in range(7)] == [9] * 6 + [0]
    with phantomdb.open(tmp_path) as db:
        assert "ended with its process" in db.sql("SELECT error FROM job.queue WHERE failed_at IS NOT NULL").scalar()


@pytest.mark.parametrize("is_async", [False, True])
def test_the_limit_holds_for_two_users_of_a_database_and_a_waiting_job_can_be_deleted(
    tmp_path: Path, is_async: bool
) -> None:
    limited, gate, started = phantomdb.App(), threading.Event(), []

    def hold(db: AnySession, number: int) -> None:
        started.append(number)
        gate.wait(PATIENCE_S)

    async def hold_async(db: AsyncSession, number: int) -> None:
        await db.call(hold, number)

    job = limited.job(concurrency=3)(hold_async if is_async else hold)
    with phantomdb.open(tmp_path, app=limited) as db, phantomdb.open(tmp_path, app=limited):
        ids = [limited.enqueue(db, job, number=number).scalar() for number in range(8)]
        until(lambda: db.sql("SELECT count(started_at) FROM job.queue").scalar() == 3 == len(started))
        assert sorted(started) == [0, 1, 2]
        db.sql("DELETE FROM job.queue WHERE id = ?", [ids[7]])
        gate.set()
        limited.wait_until_idle(db, PATIENCE_S)
    assert sorted(started) == list(range(7))


def test_the_end_waits_for_a_running_job_and_cancels_an_async_one_that_takes_too_long(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    ending, started = phantomdb.App(), threading.Semaphore(0)

    @ending.job
    async def sleep(db: AsyncSession, seconds: float) -> None:
        started.release()
        await db.sql("SELECT pg_sleep(?)", [seconds])

    for seconds, stop_s, left in (0.2, PATIENCE_S, []), (3600, 0, [None]):
        monkeypatch.setattr(worker, "STOP_S", stop_s)
        with phantomdb.open(tmp_path, app=ending) as db:
            ending.enqueue(db, sleep, seconds=seconds)
            assert started.acquire(timeout=PATIENCE_S)
        with phantomdb.open(tmp_path) as db:
            assert column(db, "SELECT error FROM job.queue") == left


def test_cron_makes_up_each_recent_tick_once_and_passes_it_in_its_zone(tmp_path: Path) -> None:
    timed, ticks = phantomdb.App(), []

    @timed.job(cron="* * * * *", timezone="Asia/Kolkata", concurrency=1, database="shop")
    def report(db: AnySession, tick: datetime) -> None:
        ticks.append(tick)

    with phantomdb.open(tmp_path, app=timed) as db:
        db.sql("CREATE DATABASE shop")
        with db.session("shop") as shop:
            until(lambda: shop.sql("SELECT to_regclass('job.definition')").scalar())
            until(lambda: shop.sql("SELECT max(ticked_at) FROM job.definition").scalar())
    with phantomdb.open(tmp_path, database="shop") as shop:
        shop.sql("UPDATE job.definition SET ticked_at = now() - interval '1 week'; DELETE FROM job.queue")
    ticks.clear()
    for _ in range(2):
        with phantomdb.open(tmp_path, app=timed) as db:
            until(lambda: ticks)
            timed.wait_until_idle(db, PATIENCE_S)
    assert ticks == [ticks[0] + timedelta(minutes=number) for number in range(max(11, len(ticks)))]
    assert ticks[0].utcoffset() == timedelta(hours=5.5) and datetime.now(UTC) - ticks[0] < timedelta(hours=1)


@pytest.mark.parametrize(
    ("cron", "day", "expected"),
    [
        ("30 2 * * *", "2027-03-27", ["27 01:30", "28 01:00"]),  # Berlin has no 2:30 on the 28th
        ("30 2 * * *", "2027-10-30", ["30 00:30", "31 00:30"]),  # and two on the 31st
        ("30 2 31 * *", "2027-10-30", ["31 00:30"]),
    ],
)
@pytest.mark.parametrize("step", [timedelta(minutes=5), timedelta(minutes=50), timedelta(hours=8)])
def test_a_time_of_day_ticks_once_when_the_clock_changes(cron: str, day: str, expected: list[str], step: Any) -> None:
    schedule, start = Schedule(cron, "Europe/Berlin"), datetime.fromisoformat(day).replace(tzinfo=UTC)
    moments = [start + number * step for number in range(timedelta(hours=40) // step)]
    ticks = [tick for moment in moments for tick in schedule.between(moment, moment + step)]
    assert [f"{tick:%d %H:%M}" for tick in ticks] == expected


def test_registration_refuses_what_it_cannot_honour() -> None:
    def plain(db: AnySession, number: int) -> None: ...
    def in_transaction(context: Context) -> None: ...
    def with_lock(db: AnySession, lock: threading.Event) -> None: ...

    new = phantomdb.App()
    new.on_change("item", name="taken")(lambda context, change: None)
    for options in {"retries": -1}, {"concurrency": 0}, {"cron": "61 * * * *"}, {"cron": "* * * * *", "timezone": "X"}:
        with pytest.raises(errors.InvalidArgument):
            new.job(**options)(plain)
    for options in {"name": "taken"}, {"cron": "* * * * *"}:
        with pytest.raises(errors.InvalidDefinition):
            new.job(**options)(plain)
    for function in in_transaction, with_lock, lambda: 0, lambda db, delay: 0, lambda db, *more: 0, lambda db: (yield):
        with pytest.raises(errors.InvalidDefinition):
            new.job(function)


def test_a_writer_cannot_take_the_lock_of_a_job(db: phantomdb.Database, seed: phantomdb.Database) -> None:
    app.enqueue(db, note, name="first")
    assert done(db) == ["first"]
    halves = db.sql("SELECT classid::bigint, objid::bigint FROM pg_locks WHERE locktype = 'advisory'").fetchall()
    assert halves
    with seed.copy() as copy, copy.session(role="writer") as writer:
        for high, low in halves:
            number = int.from_bytes((high << 32 | low).to_bytes(8), signed=True)
            writer.sql("SELECT pg_advisory_lock(?)", [number])
        app.start(copy)
        app.enqueue(copy, note, name="second")
        assert done(copy) == ["second"]
