"""The worker of a job: a dispatcher that prefetches due rows for a bounded pool of runners.

    job.queue --look--> _ready --> _running (threads, or tasks) --> _finished --the next look--> job.queue

Each look stores all outcomes since the last in one commit, and reads the rows anew. It comes when the runners have
nothing left, when the change feed rings, or by the clock. So quick jobs share their commits, and a job that was deleted
while it was prefetched does not run.

A job that kills its process before the next look would never be counted, and would kill each successor. So until a new
holder of the lock has stored its first outcome, it prefetches nothing, and marks rows as started before they run.
"""

from __future__ import annotations

import asyncio
import threading
import time
from collections import deque
from collections.abc import Awaitable, Iterator
from datetime import UTC, datetime
from functools import partial
from typing import TYPE_CHECKING, cast

from phantomdb.app.jobs.awaited import AsyncSession, EventLoop
from phantomdb.app.jobs.definition import TICK, Job
from phantomdb.app.jobs.queue import Entry, Failure, is_passing, seconds_until
from phantomdb.app.jobs.schedule import NEVER, Schedule
from phantomdb.app.jobs.sessions import JobSessions
from phantomdb.app.jobs.worker import POLL_S, STOP_S, Worker, require_run
from phantomdb.core.errors import PhantomError
from phantomdb.core.support.clock import utc_now
from phantomdb.query.errors import InvalidTransactionState
from phantomdb.query.planning.dependencies import Dependency

if TYPE_CHECKING:
    from phantomdb.embedded.database import Database
    from phantomdb.embedded.sessions import ProgramSession
    from phantomdb.server.apps import CatchUp

PREFETCH_MAX = 1000  # rows of a look, beyond the concurrency
GRACE_S = 4.0  # after an election, in which the last holder of the lock can take it again, and so keep its count
INTERRUPTIONS_MAX = 5  # attempts beyond the retries for a job whose process ends each time, perhaps through that job
LEFT_OPEN = "the job has left a transaction open, which is rolled back"
_LONG_AGO = datetime.min.replace(tzinfo=UTC)


class Dispatcher(Worker):
    """`awaited` runs the job if that is async."""

    kind = "job"

    def __init__(self, job: Job, database: Database, awaited: EventLoop | None, catch_up: CatchUp | None) -> None:
        super().__init__(job, database)
        self._job, self._awaited, self._catch_up = job, awaited, catch_up
        self._sessions = JobSessions(database, job.database, catch_up)
        self._mutex = threading.Lock()  # guards the four fields below
        self._ready: deque[Entry] = deque()
        self._running: dict[int, tuple[Entry, float]] = {}  # by id, with the time of the start
        self._finished: list[tuple[int, Failure | None]] = []
        self._runners = 0
        self._marked: set[int] = set()  # the table has counted the attempt, and has no outcome yet
        self._has_stored_outcome = False  # since it has the lock
        self._bell = threading.Event()
        self._is_watching = False
        self._next_tick = NEVER

    # ---------------------------------------------------------------- the lock's holder

    def define(self, session: ProgramSession, since: int) -> None:
        self._job.define(session, is_handler=False)

    def stop(self) -> None:
        super().stop()
        with self._mutex:
            self._ready.clear()
        self._bell.set()

    def _may_run(self) -> bool:
        """Any node may, since the leader may lack the job."""
        if self._catch_up is not None and self._store.term.is_over:
            self._catch_up()
        if (term := self._store.term) is not self._term and not (self._had_lock or self._runners):
            self.is_stopped.wait(GRACE_S)
        return self._store.term is term

    def _new_session(self) -> ProgramSession:
        return self._sessions.lend()[0]

    def serve(self, session: ProgramSession) -> None:
        self._is_watching, self._next_tick = False, NEVER if self._job.schedule is None else _LONG_AGO
        self._has_stored_outcome = False
        try:
            while not self._is_over:
                self._bell.clear()
                try:
                    due = self._look(session)
                except PhantomError as error:
                    if not is_passing(error) or session.backend.is_terminated:
                        raise
                    self._report(error)  # it keeps the lock, since its jobs are still running
                    self.is_stopped.wait(POLL_S)
                    continue
                self._wait(due)
        finally:
            session.engine.live.forget(self)
            with self._mutex:
                self._ready.clear()
        deadline = time.monotonic() + STOP_S
        while self.is_stopped.is_set() and (self._runners or self._finished) and time.monotonic() < deadline:
            self._bell.clear()
            self._settle(session)
            if self._runners:
                self._bell.wait(POLL_S)

    def _wait(self, due: datetime) -> None:
        while not self._is_over and (left_s := seconds_until(due)) > 0:
            if self._bell.wait(min(left_s, POLL_S)) or self._runners:
                return

    def _look(self, session: ProgramSession) -> datetime:
        """Returns when the next look is due, unless the bell rings."""
        done, busy = self._settle(session)
        if not self._is_watching:
            self._watch(session)
        if self._job.schedule is not None and seconds_until(self._next_tick) <= 0:
            self._next_tick = session.run(partial(self._enqueue_ticks, self._job.schedule, session))
        entries = self._job.first(session, len(busy) + self._job.concurrency + min(4 * done, PREFETCH_MAX))
        now = utc_now()
        ready = [
            entry._replace(attempts=entry.attempts - 1) if entry.id in self._marked else entry  # it was taken back
            for entry in entries
            if entry.run_at <= now and entry.id not in busy
        ]
        if not self._has_stored_outcome:
            del ready[self._job.concurrency - len(busy) :]
            self._store_progress(session, [], [(entry, 0.0) for entry in ready])
        with self._mutex:
            if not self._is_over:
                self._ready += ready
            added = min(len(self._ready), self._job.concurrency - self._runners)
        for _ in range(added):
            self._add_runner()
        return min(self._next_tick, next((entry.run_at for entry in entries if entry.run_at > now), NEVER))

    def _settle(self, session: ProgramSession) -> tuple[int, set[int]]:
        """Takes back the prefetched rows, stores the outcomes, and marks the jobs that take a while as started. Returns
        the number of outcomes, and the ids of the jobs that are still running."""
        with self._mutex:
            self._ready.clear()
            finished, running = self._finished.copy(), self._running.copy()
        now_s = time.monotonic()
        slow = [(entry, now_s - began_s) for entry, began_s in running.values() if now_s - began_s > POLL_S / 2]
        self._store_progress(session, finished, slow)
        with self._mutex:
            del self._finished[: len(finished)]
        return len(finished), set(running)

    def _store_progress(
        self, session: ProgramSession, finished: list[tuple[int, Failure | None]], started: list[tuple[Entry, float]]
    ) -> None:
        """One commit. `started`: with the seconds since the start."""
        marks = {one.id: (age_s, one.attempts + 1, one.id) for one, age_s in started if one.id not in self._marked}

        def store(_transaction: object) -> None:
            if done := [number for number, failure in finished if failure is None]:
                session.sql("DELETE FROM job.queue WHERE id = ANY (?)", [done])
            for number, failure in finished:
                if failure is not None:
                    self._job.record(session, number, None, failure)
            if marks:
                mark = "UPDATE job.queue SET started_at = now() - ?::float8 * interval '1 second', attempts = ?"
                session.executemany(f"{mark} WHERE id = ?", list(marks.values()))

        if finished or marks:
            session.run(store, isolation="snapshot")
            self._marked = self._marked.union(marks).difference(number for number, _ in finished)
            self._has_stored_outcome |= bool(finished)

    def _enqueue_ticks(self, schedule: Schedule, session: ProgramSession, _transaction: object) -> datetime:
        """The ticks commit with the moment up to which they are enqueued, so each comes once. Returns the next."""
        job, now = self._job, utc_now()
        select = "SELECT ticked_at FROM job.definition WHERE name = ? AND cron = ?"
        last = session.sql(select, [job.name, schedule.text]).scalar() or now  # a new schedule has missed nothing
        for tick in schedule.between(last, now):
            job.enqueue(session, {TICK: schedule.local(tick)} if job.takes_tick else {})
        last = max(last, now)  # the last holder's clock may have been ahead
        session.sql("UPDATE job.definition SET cron = ?, ticked_at = ? WHERE name = ?", [schedule.text, last, job.name])
        return schedule.after(last)

    # ---------------------------------------------------------------- a watcher of the change hub

    def _watch(self, session: ProgramSession) -> None:
        self._is_watching = True  # first, since the hub may say otherwise at once
        try:
            (table,) = session.engine.table_ids(["job.queue"], session.name)
            name = next(column.id for column in session.catalog.table(table).columns if column.name == "name")
            session.engine.live.watch(self, [Dependency(table, (name,), (self._job.name,), None)])
        except PhantomError:
            self._is_watching = False
            raise

    def _outdated(self, timestamp: int) -> None:
        if not self._ready:  # else the runners ring when they are through
            self._bell.set()

    def _due(self) -> None:
        """The catalog has changed, so the table may be another."""
        self._is_watching = False
        self._bell.set()

    def _fail(self, error: PhantomError) -> None:
        self._due()

    # ---------------------------------------------------------------- the runners

    def _add_runner(self) -> None:
        with self._mutex:
            if not self._ready:  # the others were quick
                return
            self._runners += 1
        try:
            if self._awaited is not None and self._job.is_async:
                self._awaited.start(self._await_ready)
            else:
                threading.Thread(target=self._call_ready, name=f"phantomdb-{self._job.name}", daemon=True).start()
        except RuntimeError:  # the system has no thread left
            with self._mutex:
                self._runners -= 1
            raise

    def _entries(self) -> Iterator[Entry]:
        """The share of one runner."""
        while True:
            with self._mutex:
                if not self._ready:
                    self._runners -= 1
                    break
                entry = self._ready.popleft()
                self._running[entry.id] = entry, time.monotonic()
            yield entry
        self._bell.set()

    def _arguments(self, entry: Entry) -> dict[str, object]:
        if entry.started_at is not None and entry.attempts > self._job.retries + INTERRUPTIONS_MAX:
            raise RuntimeError("attempt after attempt has ended with its process; it may be this job that kills it")
        return self._job.arguments_of(entry.arguments)

    def _finish(self, entry: Entry, error: BaseException | None) -> None:
        job = self._job
        failure = None if error is None else job.failure(f"the job {job.name} ({entry.id})", entry.attempts, error)
        with self._mutex:
            del self._running[entry.id]
            self._finished.append((entry.id, failure))

    def _call_ready(self) -> None:
        for entry in self._entries():
            try:
                session, give_back = self._sessions.lend()
                try:
                    require_run(self._job.function(session, **self._arguments(entry)))
                finally:
                    was_open = give_back()
            except BaseException as error:  # noqa: BLE001 - whatever the program's code raises
                self._finish(entry, error)
            else:
                self._finish(entry, InvalidTransactionState(LEFT_OPEN) if was_open else None)

    async def _await_ready(self) -> None:
        for entry in self._entries():
            try:
                session, give_back = self._sessions.lend()
                awaited = AsyncSession(session)
                try:
                    await cast("Awaitable[object]", self._job.function(awaited, **self._arguments(entry)))
                finally:
                    was_open = await awaited._end(give_back)
            except BaseException as error:  # SystemExit, too, which would end the loop
                if isinstance(error, asyncio.CancelledError) and self.is_stopped.is_set():
                    raise
                self._finish(entry, error)
            else:
                self._finish(entry, InvalidTransactionState(LEFT_OPEN) if was_open else None)
