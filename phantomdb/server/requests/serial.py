"""Serial execution with group commit, as in H-Store: short transactions run one after the other, so they neither
conflict nor fight for the GIL, and one sync serves them all (query/state/pipelining.py).

    event loop    reads requests | waits for the slice | reads, answers | waits | ...
    a thread                     | job, job, job       | sync ... answers
    another                                                             | job, job | sync ...

A program's function may sleep or compute for ever, and no thread can be preempted. So jobs do not run in the loop's own
thread, and the loop waits only so long. A job that outlasts that, or that begins to wait, *steps aside*: it keeps its
thread, and the next slice takes another. For a job that is alone the loop waits only if another comes, which spares a
single client a wake-up.
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Hashable
from functools import partial
from time import monotonic
from typing import TYPE_CHECKING

from phantomdb.core.support.stopping import thread
from phantomdb.query.support.bounded import Bounded
from phantomdb.server.requests.jobs import Job, settle_group

if TYPE_CHECKING:
    from phantomdb.server.requests.workers import Workers

SLICE_S = 0.002  # after which a slice begins no further job
STALL_S = 0.004  # for so long the loop waits for a slice
SHARE_IF_FULL = 8  # the time of slices, as a multiple of the loop's own, while requests are refused
KINDS_MAX = 1000  # of slow jobs
MOST_PASSED = 63  # jobs of a kind that step aside at once, after one of them has stalled the loop


class SlowKinds:
    """Exponential backoff for the kinds of jobs that stall the loop. A stall may also be the machine's fault, so the
    first one has no consequence."""

    def __init__(self) -> None:
        self.backoffs: Bounded[Hashable, list[int]] = Bounded(KINDS_MAX)  # jobs to pass now, and after the next stall

    def note_stall(self, kind: Hashable) -> None:
        _, passed = self.backoffs.get(kind) or (0, 0)
        self.backoffs.put(kind, [passed, min(2 * passed + 1, MOST_PASSED)])

    def passes(self, kind: Hashable) -> bool:
        """Whether the next job of the kind should step aside without being tried."""
        if (backoff := self.backoffs.get(kind)) is None or not backoff[0]:
            return False
        backoff[0] -= 1
        return True


class SerialExecutor:
    """Runs the jobs of one event loop, in whose thread its methods are called. `call_soon` has the loop call a function
    after a look at its sockets. `on_late` gets the jobs that are left undelivered when the loop goes on."""

    def __init__(
        self,
        call_soon: Callable[[Callable[[], object]], object],
        threads: Workers,
        on_late: Callable[[list[Job]], object] = lambda _: None,
    ) -> None:
        self._call_soon, self.threads, self.slow, self._on_late = call_soon, threads, SlowKinds(), on_late
        self.queue: deque[Job] = deque()
        self._due_since: float | None = None  # when the loop was asked to run slices
        self._share = 1
        self._lone: Slice | None = None  # for which the loop has not waited

    def refuses(self, most: int, is_reader: bool) -> bool:
        """Whether `most` jobs wait. Those of readers do not count against a writer."""
        if len(self.queue) < most or not (is_reader or sum(not job.is_reader for job in self.queue) >= most):
            return False
        self._share = SHARE_IF_FULL
        return True

    def submit(self, job: Job) -> None:
        """A job in turn runs after this round of the loop, together with the others that the round has read."""
        if not job.is_in_turn or (not job.is_pipelined and self.slow.passes(job.kind)):
            self.threads.submit(_run_aside, job)
            self._on_late([job])
            return
        self.queue.append(job)
        if self._due_since is None:
            self._due_since = monotonic()
            self._call_soon(self._run_slices)

    def _run_slices(self) -> None:
        """Fair sharing: the queue gets as much time as the loop's round has taken. Otherwise a flood of reads or of
        refusals would leave it one slice in each long round."""
        assert self._due_since is not None
        now = monotonic()
        deadline, self._share = now + self._share * (now - self._due_since), 1
        try:
            while self.queue:
                self._run_slice()
                if monotonic() + SLICE_S >= deadline:
                    break
        finally:
            self._due_since = monotonic() if self.queue else None
            if self.queue:
                self._call_soon(self._run_slices)

    def _run_slice(self) -> None:
        if (lone := self._lone) is not None:
            self._lone = None
            lone.join()
        first = self.queue.popleft()
        current = Slice(self, first, is_lone=not self.queue and self.threads.is_idle)
        self.threads.submit(current.run)
        if current.is_lone:
            self._lone = current
            self._on_late([first])
            return
        current.join()
        _deliver(current.ready)
        if current.late:
            self._on_late(current.late)

    def close(self) -> None:
        """Runs the jobs that wait, when the loop has ended."""
        while self.queue:
            self._run_slice()


class Slice:
    """The jobs that one thread runs while the loop waits, or a lone one. After join(), `ready` has the jobs whose
    outcome may be shown, and `late` those that a thread delivers."""

    def __init__(self, executor: SerialExecutor, first: Job, *, is_lone: bool) -> None:
        self._executor, self.is_lone, self._began_s = executor, is_lone, monotonic()
        self._mutex = threading.Lock()  # guards the fields below, and the queue while the loop waits
        self._running: Job | None = first  # None: it is over
        self.ready: list[Job] = []
        self.late: list[Job] = []
        self._is_over = threading.Lock()
        self._is_over.acquire()
        self._first = first

    def join(self) -> None:
        """Returns when the slice is over, and ends it after STALL_S."""
        if not self._is_over.acquire(timeout=max(0.0, self._began_s + STALL_S - monotonic())):
            self.step_aside(has_stalled=True)

    def run(self) -> None:
        queue, slow, job = self._executor.queue, self._executor.slow, self._first
        deadline, thread.step_aside = monotonic() + SLICE_S, self.step_aside
        del self._first
        while True:
            job.slice = self
            if slow.backoffs and job.is_pipelined:
                self.note_kind(job.kind)
            job.perform()
            del job.slice  # or only the garbage collector could free both
            with self._mutex:
                if self._running is None:
                    unsettled = [job]
                    break
                if slow.backoffs:
                    slow.backoffs.pop(job.kind, None)
                (self.late if job.needs_settling or self.is_lone else self.ready).append(job)
                if self.is_lone or not queue or monotonic() > deadline:
                    self._running, unsettled = None, self.late
                    self._is_over.release()
                    break
                job = self._running = queue.popleft()
        thread.step_aside = None
        _finish(unsettled)

    def note_kind(self, kind: Hashable) -> None:
        """Lets the running job step aside at once if jobs of this kind have stalled the loop."""
        if self._executor.slow.passes(kind):
            self.step_aside()

    def step_aside(self, *, has_stalled: bool = False) -> None:
        """Ends the slice, and leaves its thread to the running job. Any thread may call this, and more than once."""
        with self._mutex:
            job, self._running = self._running, None
            if job is None:
                return
            if has_stalled or not job.is_pipelined:  # each commit of such a job would end a slice
                self._executor.slow.note_stall(job.kind)
            if self.late:  # the job may be waiting for these very commits
                self._executor.threads.submit(_finish, self.late)
            self.late = [*self.late, job]
            self._is_over.release()


def _run_aside(job: Job) -> None:
    job.perform()
    job.call_in_loop(job.deliver)


def _finish(jobs: list[Job]) -> None:
    if jobs:
        settle_group(jobs)
        jobs[0].call_in_loop(partial(_deliver, jobs))


def _deliver(jobs: list[Job]) -> None:
    for job in jobs:
        job.deliver()
