"""The jobs and handlers of an App as a whole: their preparation, their run, and a test's wait for their end."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from datetime import timedelta
from typing import TYPE_CHECKING

from phantomdb.app.delivery import Delivery, Handler
from phantomdb.app.jobs.awaited import EventLoop
from phantomdb.app.jobs.definition import Job
from phantomdb.app.jobs.dispatch import Dispatcher
from phantomdb.app.jobs.worker import Worker, working
from phantomdb.core.errors import InvalidArgument

if TYPE_CHECKING:
    from phantomdb.embedded.database import Database
    from phantomdb.server.apps import CatchUp

LOOK_S = 0.002  # between the first two looks whether all is done; later ones leave more time to the work
LOOK_S_MAX = 0.05


def prepare(queues: Sequence[Handler | Job], database: Database, since: int) -> None:
    for queue in queues:
        _worker(queue, database, None, None).prepare(since)


@contextmanager
def running(queues: Sequence[Handler | Job], database: Database, catch_up: CatchUp | None) -> Iterator[None]:
    with ExitStack() as stack:
        if not database.options.read_only:
            has_async = any(isinstance(queue, Job) and queue.is_async for queue in queues)
            loop = stack.enter_context(EventLoop()) if has_async else None
            stack.enter_context(working([_worker(queue, database, loop, catch_up) for queue in queues]))
        yield


def _worker(queue: Handler | Job, database: Database, loop: EventLoop | None, catch_up: CatchUp | None) -> Worker:
    return Delivery(queue, database) if isinstance(queue, Handler) else Dispatcher(queue, database, loop, catch_up)


def wait_until_idle(
    queues: Sequence[Handler | Job], database: Database, timeout_s: float, skip: timedelta | None
) -> None:
    """One may give work to another, so all must be found idle without a commit in between."""
    if not isinstance(skip, timedelta | None):
        raise InvalidArgument(f"skip must be a timedelta, not {skip!r}")
    deadline, pause_s = time.monotonic() + timeout_s, LOOK_S
    with ExitStack() as stack:
        sessions = [(queue, stack.enter_context(database.session(queue.database))) for queue in queues]
        if skip:
            for queue, session in sessions:
                queue.advance(session, skip.total_seconds())
        while True:
            timestamp = database.timestamp
            if skip is not None:
                for queue, session in sessions:
                    queue.skip_pauses(session)
            cause = next(filter(None, (queue.unfinished(session) for queue, session in sessions)), None)
            if cause is None and database.timestamp == timestamp:
                return
            if time.monotonic() > deadline:
                raise TimeoutError(cause or "a job, a handler or another writer keeps changing the database")
            time.sleep(pause_s)
            pause_s = min(1.2 * pause_s, LOOK_S_MAX)
