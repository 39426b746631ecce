"""Runs fragments at the node of a group's leader.

A run has a thread of its own, and a request waits for it only briefly. So no request outlasts its time limit however
long the fragment takes, and a run ends soon after its statement has stopped asking about it.
"""

from __future__ import annotations

import logging
import threading
import time
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from msgspec import DecodeError, msgpack

from phantomdb.cluster.fragments.changes import answer_change
from phantomdb.cluster.fragments.definitions import answer_build
from phantomdb.cluster.fragments.group import GroupQueries
from phantomdb.cluster.fragments.messages import (
    Answer,
    Build,
    Change,
    Declined,
    Next,
    Opening,
    Past,
    Request,
    Sample,
    Stage,
    Start,
    Stop,
)
from phantomdb.cluster.fragments.samples import answer_sample
from phantomdb.core.errors import InvalidArgument, PhantomError, RetryableConflict
from phantomdb.core.storage.sharding.router import HashSlotsMoved
from phantomdb.query._ext.values import FieldMismatch
from phantomdb.query.errors import QueryError, StatementCancelled
from phantomdb.query.support.cancellation import Cancellation

if TYPE_CHECKING:
    from phantomdb.core.storage.sharding.participant import Fragments, Participant
    from phantomdb.query.engine import QueryEngine

WAIT_S = 0.25  # of a request for its run
BRIEF_WAIT_S = 0.01  # ... while many others wait, since all reads of a node share a few threads
MANY_RUNS = 16
PIECES_AHEAD = 3
MOST_RUNS = 64  # on one node
ABANDONED_S = 15.0  # after the last request about a run; its statement may be waiting for another group
logger = logging.getLogger("phantomdb.cluster")
_decode_request = msgpack.Decoder(Request | Sample).decode


def fragments_of(root: Callable[[], QueryEngine], catch_up: Callable[[], object] = lambda: None) -> Fragments:
    """Returns the `fragments` of a node's participants. They share the DuckDB and the limits of its root. `catch_up`
    readies the node for transactions of the calling thread, as before a client's call."""

    def answer(participant: Participant, snapshot: int, data: bytes) -> bytes:
        return root().shared(FragmentRuns, root(), catch_up).answer(participant, snapshot, data)

    return answer


class _Run:
    """Passes the pieces of a result from the run's thread to the requests. It computes only a few ahead."""

    def __init__(self, lease_s: float) -> None:
        self.cancellation, self._changed = Cancellation(), threading.Condition()
        self._pieces: deque[Answer] = deque()
        self._first = 0  # the number of the oldest piece, which may be asked for again
        self._failure: Exception | None = None
        self._stage: Stage | None = None
        self._lease_s, self._asked_at = max(lease_s, ABANDONED_S), time.monotonic()

    @property
    def is_abandoned(self) -> bool:
        return time.monotonic() > self._asked_at + self._lease_s

    def give(self, piece: Answer) -> None:
        with self._changed:
            self._changed.wait_for(lambda: len(self._pieces) < PIECES_AHEAD or self.cancellation.is_cancelled)
            self.cancellation.check()
            self._pieces.append(piece)
            self._changed.notify_all()

    def await_stage(self) -> Stage:
        with self._changed:
            self._changed.wait_for(lambda: self._stage or self._failure)
            if self._stage is None:
                raise Declined
            return self._stage

    def note_stage(self, request: Stage) -> Answer:
        with self._changed:
            self._stage = request
            self._changed.notify_all()
        return Answer()

    def fail(self, failure: Exception) -> None:
        with self._changed:
            self._failure = failure
            self._changed.notify_all()

    def stop(self) -> None:
        self.cancellation.cancel()
        self.fail(Declined())

    def take(self, number: int, wait_s: float) -> Answer:
        """Returns a piece, or an answer without rows if it does not come in time. Raises what the run has failed by."""
        with self._changed:
            self._asked_at = time.monotonic()
            if number == self._first + 1 and self._pieces:
                self._pieces.popleft()
                self._first = number
                self._changed.notify_all()
            self._changed.wait_for(lambda: self._pieces or self._failure, wait_s)
            if self._failure is not None or number != self._first:
                raise self._failure or Declined
            return self._pieces[0] if self._pieces else Answer()


class FragmentRuns:
    """The runs in all groups that one node leads. Any thread may use it."""

    def __init__(self, root: QueryEngine, catch_up: Callable[[], object] = lambda: None) -> None:
        self._root, self._catch_up, self._mutex = root, catch_up, threading.Lock()
        self._groups: dict[tuple[int, bool], GroupQueries] = {}  # by group, and Past.is_redefined
        self._runs: dict[tuple[Participant, bytes], _Run] = {}
        self._is_watching = False
        self._is_closed = threading.Event()
        root.before_close.append(self.close)

    def close(self) -> None:
        """Stops all runs, and discards the groups' copies."""
        with self._mutex:
            self._is_closed.set()
            runs, groups, self._runs, self._groups = self._runs, self._groups, {}, {}
        for run in runs.values():
            run.stop()
        for group in groups.values():
            group.close()

    def answer(self, participant: Participant, snapshot: int, data: bytes) -> bytes:
        """Returns the answer to a Request or a Sample, or empty bytes to decline. Raises the QueryError of a fragment.
        Its tables and indexes must get no more versions at or below the snapshot."""
        try:
            request = _decode_request(data)
        except DecodeError as error:
            raise InvalidArgument(f"malformed request about a fragment: {error}") from None
        if isinstance(request, Sample):
            return answer_sample(participant.engine, snapshot, request)
        key = participant, request.run
        run = self._start(participant, snapshot, request) if isinstance(request, Opening) else self._runs.get(key)
        answer = Answer(is_last=True)
        try:
            if run is None or isinstance(request, Stop):
                return b""
            wait_s = WAIT_S if len(self._runs) <= MANY_RUNS else BRIEF_WAIT_S
            if isinstance(request, Stage):
                answer = run.note_stage(request)
            else:
                answer = run.take(request.piece if isinstance(request, Next) else 0, wait_s)
            return msgpack.encode(answer)
        except Declined:
            return b""
        finally:
            if answer.is_last:
                self._end(key)

    def _start(self, participant: Participant, snapshot: int, request: Opening) -> _Run | None:
        with self._mutex:
            if (run := self._runs.get((participant, request.run))) is not None or len(self._runs) >= MOST_RUNS:
                return run
            run = self._runs[participant, request.run] = _Run(request.lease_s if isinstance(request, Start) else 0.0)
            was_watching, self._is_watching = self._is_watching, True
        if not was_watching:
            threading.Thread(target=self._watch, name="phantomdb-fragments", daemon=True).start()
        arguments = run, participant, snapshot, request
        threading.Thread(target=self._run, args=arguments, name="phantomdb-fragment", daemon=True).start()
        return run

    def _run(self, run: _Run, participant: Participant, snapshot: int, request: Opening) -> None:
        try:
            if isinstance(request, Build):
                self._catch_up()
                run.give(answer_build(self._root, request, run.cancellation))
            elif isinstance(request, Change):
                self._catch_up()
                source = partial(
                    self._group(participant, request.source).consumed, snapshot, request.source, run.cancellation
                )
                answer_change(self._root, participant.group, snapshot, request, source, run)
            else:
                self._group(participant, request).run(snapshot, request, run.cancellation, run.give)
        except (StatementCancelled, Declined, FieldMismatch, HashSlotsMoved):
            run.fail(Declined())
        except PhantomError as error:  # an error of the store would be blamed on the request, so a plain read finds it
            is_conflict = isinstance(error, RetryableConflict) and isinstance(request, Change)
            run.fail(error if is_conflict or isinstance(error, QueryError) else Declined())
        except Exception:
            logger.exception("a fragment of a plan has failed")
            run.fail(Declined())

    def _group(self, participant: Participant, request: Start) -> GroupQueries:
        """Returns the group's executors. They last for one term, until a split, and until a table comes with another
        definition. Earlier definitions get a second set, so that a report of the past does not cost the present its
        copies."""
        is_redefined = isinstance(request, Past) and request.is_redefined
        key = participant.group, is_redefined
        with self._mutex:
            if self._is_closed.is_set():
                raise Declined
            group = known = self._groups.get(key)
            if group is None or not group.takes(participant, request):
                group = self._groups[key] = GroupQueries(self._root, participant, keeps_copies=not is_redefined)
                group.takes(participant, request)
        if known is not None and known is not group:
            known.close()
        return group

    def _end(self, key: tuple[Participant, bytes]) -> None:
        with self._mutex:
            run = self._runs.pop(key, None)
        if run is not None:
            run.stop()

    def _watch(self) -> None:
        """Ends the runs that nobody asks about, and lets go of the groups that have run nothing for long or are no
        longer led here."""
        while not self._is_closed.wait(ABANDONED_S / 5):
            with self._mutex:
                abandoned = [key for key, run in self._runs.items() if run.is_abandoned]
                unused = [self._groups.pop(key) for key, group in list(self._groups.items()) if group.is_unused]
                is_needed = self._is_watching = bool(self._runs or self._groups)
            for key in abandoned:
                self._end(key)
            for group in unused:
                group.close()
            if not is_needed:
                return
