"""A live call: a program's function as a live query, by dynamic dependency tracking.

    run --> what it has read (reads.py) --> the hubs --> a commit touches that --> run again, with a new read set

A plan tells its dependencies before it runs, and a function only afterwards. So a commit between the run's snapshot
and its registration may be missed, and the function runs once more if it has read something new. For that run it
watches those tables whole: a function that reads other rows each time, as by the clock, would else never be done.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from contextlib import closing
from typing import TYPE_CHECKING

from phantomdb.core.errors import DatabaseClosed, GroupUnavailable, NotLeader
from phantomdb.query.errors import LockNotAvailable, StatementCancelled, StatementTimeout
from phantomdb.query.feeds.keys import KEY, RANGE
from phantomdb.query.live.queries import Rows, SharedResult
from phantomdb.query.live.reads import Reads, widened

if TYPE_CHECKING:
    from phantomdb.query.feeds.hub import ChangeHub
    from phantomdb.query.planning.dependencies import Dependency
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.values.outputs import Form

_INTERRUPTIONS = StatementTimeout, StatementCancelled, LockNotAvailable, NotLeader, GroupUnavailable, DatabaseClosed


class LiveCall(SharedResult):
    """The result of a function. `run` calls it in a new copy of the session, and returns what tells two results apart,
    and the update for subscribers. Calls are equal if their `code`, `arguments` and sessions are."""

    def __init__(
        self, session: Session, run: Callable[[Session], tuple[bytes, object]], code: Hashable, arguments: object
    ) -> None:
        super().__init__(session)
        self._run = run
        self._watched: set[Dependency] | None = None  # None: the hub does not know this result yet
        self.equality = code, self._comparable(arguments), session.visibility

    @staticmethod
    def is_interruption(code: str) -> bool:
        """Whether a run that has met an error of this code has not read all that its result depends on."""
        return any(code == error.code for error in _INTERRUPTIONS)

    def _hubs(self) -> Sequence[ChangeHub]:
        engine = self.session.engine
        return (engine.live,) if engine.existing("live_keys") is None else (engine.live, engine.live_keys)

    def _renew(self) -> None:
        engine, reads = self.session.engine, Reads()
        self._is_due, self._seen_ts = False, engine.store.now()
        with closing(self.session.another()) as session:
            session.call_stack.reads = reads
            row = self._run(session)
        if self._rows is None or self._rows[0][0] != row[0]:
            self._rows = {0: row}
        before, read = self._watched, reads.dependencies
        self._watch(read, follows_clock=reads.follows_clock)
        new = {widened(one) for one in read if not before or before.isdisjoint((one, widened(one)))}
        if (new or before is None) and engine.store.now() > self._seen_ts:
            self._watch(read | new, follows_clock=reads.follows_clock)
            self._due()

    def _watch(self, watched: set[Dependency], *, follows_clock: bool) -> None:
        engine, self._watched = self.session.engine, watched
        keys = {one for one in watched if one.table in (KEY, RANGE)}
        self._watch_at(engine.live, watched - keys, follows_clock=follows_clock)
        if keys:
            self._watch_at(engine.live_keys, keys)
        elif engine.existing("live_keys") is not None:
            engine.live_keys.forget(self)

    def _update(self, before: Rows | None, form: Form) -> object:
        assert self._rows is not None
        content, update = self._rows[0]
        return None if before is not None and before[0][0] == content else update
