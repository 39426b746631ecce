"""Leader election for each name of a job or handler: every process that knows the name has a thread for it, and the
thread that gets the name's advisory lock does all its work.

So limits and order hold in a whole cluster without further agreement, and during a rolling release a node never meets
a name that it does not know.
"""

from __future__ import annotations

import inspect
import logging
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from phantomdb.core.errors import DatabaseClosed, PhantomError
from phantomdb.query.errors import InvalidDefinition, UndefinedDatabase, UndefinedTable
from phantomdb.query.sessions.services import SessionLocks, own_lock
from phantomdb.server.apps import FAILOVER_ERRORS

if TYPE_CHECKING:
    from phantomdb.app.jobs.queue import Queue
    from phantomdb.embedded.database import Database
    from phantomdb.embedded.sessions import ProgramSession

POLL_S = 0.25  # between looks at the lock, the leadership and the end
MIGRATION_S = 5.0  # after the start, a table that is still missing is worth a warning: its name may be mistyped
STOP_S = 10.0  # how long the end waits for running jobs and handlers
log = logging.getLogger("phantomdb.app")


class NotRun(InvalidDefinition):
    """A function has returned its work undone, as each further call would."""


def require_run(result: object) -> None:
    """Raises NotRun. A decorator can hide the kind of a function, so only the result tells whether it has run."""
    if isinstance(result, Future):  # of an executor
        result = result.result()
    if inspect.isawaitable(result) or inspect.isgenerator(result) or inspect.isasyncgen(result):
        if inspect.iscoroutine(result):
            result.close()  # or Python would warn of it, too
        raise NotRun(f"it has returned a {type(result).__name__} instead of running")


def try_lock(session: ProgramSession, numbers: tuple[int]) -> bool:
    """pg_try_advisory_lock() for an own_lock()."""
    return session.run_statement(
        lambda rows: SessionLocks(session, rows).acquire(numbers, is_shared=False, is_local=False, waits=False),
        writes=False,
    )


class Worker:
    """A subclass has define() and serve()."""

    kind: str  # for the log

    def __init__(self, queue: Queue, database: Database) -> None:
        self.queue, self._database, self._store = queue, database, database.store
        self._lock = own_lock(b"worker", queue.name)
        self._term = self._store.term
        self._had_lock = False  # by the last answer
        self._absent_ts = 0  # the queue's database did not exist yet at this timestamp
        self._logged, self._began_s = (0, ""), time.monotonic()
        self.is_stopped = threading.Event()

    def define(self, session: ProgramSession, since: int) -> None:
        """Creates what the name needs in the database. `since`: the commit after which it matters, or 0 for now."""
        raise NotImplementedError

    def serve(self, session: ProgramSession) -> None:
        """Works while the session has the lock, until `_is_over`."""
        raise NotImplementedError

    def prepare(self, since: int) -> None:
        """define() at any node: the first one of a release takes requests long before it gets the lock. A node gets the
        errors of a failover; after others the loop tries again, and logs them."""
        try:
            with self._session() as session:
                self.define(session, since)
        except PhantomError as error:
            if self._store.replica is not None and isinstance(error, FAILOVER_ERRORS):
                raise

    def stop(self) -> None:
        self.is_stopped.set()

    def loop(self) -> None:
        while not self.is_stopped.is_set():
            try:
                if self._may_run():
                    self._term = self._store.term
                    with self._session() as session:
                        if self._take_lock(session):
                            self.define(session, 0)
                            self.serve(session)
            except DatabaseClosed:
                return
            except Exception as error:  # noqa: BLE001 - rows and positions stay, so nothing is lost meanwhile
                self._report(error)
            self.is_stopped.wait(POLL_S)

    def _may_run(self) -> bool:
        """Whether this process is to ask for the lock now."""
        return self._store.replica is None or self._store.term.leads

    @property
    def _is_over(self) -> bool:
        """The lock ends with the term."""
        return self.is_stopped.is_set() or self._term.is_over or self._store.term is not self._term

    def _take_lock(self, session: ProgramSession) -> bool:
        while True:
            is_granted = try_lock(session, self._lock)
            if self._is_over:  # the statement may have outlasted an election
                return False
            self._had_lock = is_granted
            if is_granted or self.is_stopped.wait(POLL_S):
                return self._had_lock

    def _new_session(self) -> ProgramSession:
        return self._database.session(self.queue.database)

    @contextmanager
    def _session(self) -> Iterator[ProgramSession]:
        """Raises UndefinedDatabase; a consumer will then begin before its database."""
        with self._new_session() as session:
            now = self._store.now()
            if session.catalog.database(session.name) is None:
                self._absent_ts = now
                raise UndefinedDatabase(f'database "{session.name}" does not exist')
            yield session

    def _report(self, error: Exception) -> None:
        level = logging.ERROR
        if isinstance(error, UndefinedTable | UndefinedDatabase):
            level = logging.INFO if time.monotonic() < self._began_s + MIGRATION_S else logging.WARNING
        if (level, str(error)) != self._logged and not self._is_over:
            self._logged = level, str(error)
            log.log(level, "the %s %s waits: %s", self.kind, self.queue.name, str(error))


@contextmanager
def working(workers: Sequence[Worker]) -> Iterator[None]:
    """Runs each worker in a thread for the time of the block."""
    threads = []
    try:
        for worker in workers:
            with suppress(PhantomError), worker._session():  # notes when a missing database was still missing
                pass
            thread = threading.Thread(target=worker.loop, name=f"phantomdb-{worker.queue.name}", daemon=True)
            thread.start()
            threads.append(thread)
        yield
    finally:
        deadline = time.monotonic() + STOP_S
        for worker in workers:
            worker.stop()
        for thread in threads:
            if thread is not threading.current_thread():
                thread.join(max(0, deadline - time.monotonic()))
