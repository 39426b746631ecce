"""A request as a job of serial.py, whatever its protocol: its transaction is pipelined, and its outcome is held back
until the commits that it depends on are durable.

A leader confirms its leadership after the reads instead of before them (ReadIndex), and the majority for a later commit
of the same group is confirmation enough.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from typing import TYPE_CHECKING, Protocol

from phantomdb.core.errors import NotLeader
from phantomdb.core.query.sessions.pipelining import Pipeline, settle
from phantomdb.core.support.stopping import thread

if TYPE_CHECKING:
    from phantomdb.core.storage.store import LocalStore
    from phantomdb.core.storage.term import Term
    from phantomdb.server.admission.turns import Turns
    from phantomdb.server.cluster.view import Host


class Yielding(Protocol):
    """What a running job needs of its serial.Slice."""

    def step_aside(self) -> None: ...
    def note_kind(self, kind: Hashable) -> None: ...


def may_run_in_turn(store: LocalStore, host: Host | None, term: Term | None) -> bool:
    """Whether a transaction of this term needs no other process before its commit."""
    return not store.is_attached and (host is None or host.may_read_first(term))


class Job(Pipeline):
    """`kind` is equal for jobs that are likely to take equally long. A protocol implements work() and deliver()."""

    has_run = needs_settling = False  # the outcome must wait for the disk or for other nodes
    error: BaseException | None = None  # of the work, or of the commits that its outcome depends on
    slice: Yielding  # while it runs

    def __init__(
        self, store: LocalStore, host: Host | None, term: Term | None, turns: Turns, is_reader: bool, kind: Hashable
    ) -> None:
        Pipeline.__init__(self, store.engine)
        self._host, self._term, self.turns, self.is_reader, self.kind = host, term, turns, is_reader, kind
        self._is_confirmed = host is None or host.is_current(term)

    def work(self) -> None:
        """Runs the request in a session that has this pipeline, and keeps the result."""
        raise NotImplementedError

    def deliver(self) -> None:
        """Hands over the result or the `error`. Unless the job `has_run`, the request needs a thread of its own."""
        raise NotImplementedError

    def note_aside(self) -> None:
        """The job goes on beside others. Any thread may call this, once."""

    def note_end(self) -> None:
        """Called after the work of a job that has stepped aside."""

    def note_wait(self, is_blocked: bool) -> None:
        """The callback core.stopping.thread.on_wait."""
        self.slice.step_aside()

    def perform(self) -> None:
        thread.on_wait = self.note_wait
        try:
            self.work()
        except BaseException as error:  # noqa: BLE001 - the client gets it
            self.error = error
        thread.on_wait, self.has_run = None, True
        self.needs_settling = not (self._is_confirmed and self.is_settled)

    # ---------------------------------------------------------------- for the session

    def note_routine(self, function: Callable[..., object]) -> None:
        """The function tells more of the job's time than its text, which may have new values each time."""
        self.kind = function
        self.slice.note_kind(function)

    def before_wait(self) -> None:
        self.slice.step_aside()

    def wait(self) -> None:
        """Side effects follow, so a deposed leader must not go on."""
        super().wait()
        if not (self._is_confirmed or self.has_written):
            self.before_wait()
            if (refusal := self._refusal()) is not None:
                raise refusal
            self._is_confirmed = True

    def _refusal(self) -> Exception | None:
        """None if a majority still follows this node in the job's term."""
        assert self._host is not None
        try:
            term = self._host.require(in_transaction=True)
        except Exception as error:  # noqa: BLE001 - the client gets it
            return error
        return None if term is self._term else NotLeader("the leader was lost while the request ran")


def settle_group(jobs: Sequence[Job]) -> None:
    """Returns when the outcomes of these jobs, which have run in this order, may be shown."""
    refusal: Exception | None = None
    is_confirmed = False  # by a commit or a round that has followed the job
    for job, error in zip(reversed(jobs), reversed(settle(jobs)), strict=True):
        if error is None and job.has_written:
            is_confirmed = True
        elif error is None and job.has_run and not (job._is_confirmed or is_confirmed):
            error = refusal = refusal or job._refusal()
            is_confirmed = refusal is None
        job.error = error or job.error
