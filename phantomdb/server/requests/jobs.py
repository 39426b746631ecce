"""A request as a job of serial.py, whatever its protocol.

    in turn      it needs no other process, and no open transaction waits for it; else it has a thread from the start
    pipelined    in turn, and its protocol holds the outcome back until the commits that it depends on are durable

The leader of a pipelined job confirms its leadership after the reads instead of before them (ReadIndex), and the
majority for a later commit of the same group is confirmation enough.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from typing import TYPE_CHECKING, Protocol

from phantomdb.core.errors import NotLeader
from phantomdb.core.support.stopping import step_aside
from phantomdb.query.state.pipelining import Pipeline, settle

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store
    from phantomdb.core.storage.term import Term
    from phantomdb.server.cluster.view import Host


class Yielding(Protocol):
    """What a running job needs of its serial.Slice."""

    def note_kind(self, kind: Hashable) -> None: ...


class Job(Pipeline):
    """`kind` is equal for jobs that are likely to take equally long; None: the job is not to run in turn. A protocol
    implements work(), and deliver() if it `holds_outcome`."""

    is_reader = needs_settling = False  # the second: the outcome must wait for the disk or for other nodes
    error: BaseException | None = None  # of the work, or of the commits that its outcome depends on
    slice: Yielding  # while it runs in turn

    def __init__(
        self, store: Store, host: Host | None, term: Term | None, kind: Hashable, *, holds_outcome: bool
    ) -> None:
        Pipeline.__init__(self, store.engine)
        self._host, self._term, self.kind = host, term, kind
        is_current = host is None or (kind is not None and host.is_current(term))
        is_local = host is None or (host.may_read_first(term) if holds_outcome else is_current)
        self.is_in_turn = kind is not None and is_local and not store.is_attached
        self.is_pipelined = self.is_in_turn and holds_outcome
        self._is_confirmed = is_current or not self.is_pipelined

    def work(self) -> None:
        """Runs the request and keeps the result. A pipelined job is the pipeline of the request's session."""
        raise NotImplementedError

    def deliver(self) -> None:
        """Hands over the result or the `error`."""

    def call_in_loop(self, deliver: Callable[[], object]) -> None:
        """Calls `deliver` where the protocol's jobs are delivered. By default any thread will do."""
        deliver()

    def perform(self) -> None:
        try:
            self.work()
        except BaseException as error:  # noqa: BLE001 - the client gets it
            self.error = error
        self.needs_settling = not (self._is_confirmed and self.is_settled)

    # ---------------------------------------------------------------- for the session

    def note_routine(self, function: Callable[..., object]) -> None:
        """The function tells more of the job's time than its text, which may have new values each time."""
        self.kind = function
        self.slice.note_kind(function)

    def wait(self) -> None:
        """Side effects follow, so a deposed leader must not go on."""
        super().wait()
        if not (self._is_confirmed or self.has_written):
            step_aside()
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


class Blocking(Job):
    """The job of a protocol that answers as it goes. It steps aside when it begins to commit."""

    def __init__(
        self, store: Store, host: Host | None, term: Term | None, kind: Hashable, work: Callable[[], object]
    ) -> None:
        Job.__init__(self, store, host, term, kind, holds_outcome=False)
        self._work = work

    def work(self) -> None:
        self._work()


def settle_group(jobs: Sequence[Job]) -> None:
    """Returns when the outcomes of these jobs, which have run in this order, may be shown."""
    refusal: Exception | None = None
    is_confirmed = False  # by a commit or a round that has followed the job
    for job, error in zip(reversed(jobs), reversed(settle(jobs)), strict=True):
        if error is None and job.has_written:
            is_confirmed = True
        elif error is None and not (job._is_confirmed or is_confirmed):
            error = refusal = refusal or job._refusal()
            is_confirmed = refusal is None
        job.error = error or job.error
