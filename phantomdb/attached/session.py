"""What the owner holds for one worker: its channels, snapshots, views, intents, locks and feeds."""

from __future__ import annotations

import shutil
import socket
import threading
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, TypeVar

from phantomdb.attached import messages
from phantomdb.attached.feeds import ServedFeeds
from phantomdb.attached.granting import WorkerLocks
from phantomdb.attached.large_commits import ServedCommits
from phantomdb.attached.messages import GiveBack, Handlers, Kept, Needs, Welcome
from phantomdb.cluster.leading_table import Workers
from phantomdb.cluster.locks.messages import STRONG, Strong, Weak
from phantomdb.cluster.transactions.requests import Method, NoAnswer
from phantomdb.core._ext.storage import transactions as row_locks
from phantomdb.core._ext.storage.engine import KeySpace, Snapshot
from phantomdb.core._ext.storage.transactions import TransactionCore
from phantomdb.core.errors import DatabaseClosed, InvalidArgument, PhantomError, SnapshotTooOld
from phantomdb.protocol._ext.attached import Attachment
from phantomdb.protocol.sockets import ATTACH_GREETING

if TYPE_CHECKING:
    from phantomdb.attached.sharing import SharingStore
    from phantomdb.protocol._ext.attached import Holders

Q = TypeVar("Q")
A = TypeVar("A")


class WorkerSession:
    """Thread-safe. `kept_changed` is called when `since` has changed, and each of `on_end` when all is released."""

    def __init__(
        self,
        store: SharingStore,
        holders: Holders,
        workers: Workers,
        connection: socket.socket,
        number: int,
        run_folder: str,
        kept_changed: Callable[[], None],
    ) -> None:
        self._store, self._connection, self.number, self.run_folder = store, connection, number, run_folder
        self._kept_changed = kept_changed
        self.since = store.engine.visible_timestamp  # it may open any snapshot from here on
        self.silent_s = 0.0  # since its last report, as far as the owner was running
        self.removed_value_files: deque[int] = deque()
        self.handlers = Handlers()
        self.locks = WorkerLocks(store, workers, self.handlers)
        self._notices, self._their_notices = messages.blocking_pair()
        self._attachment = Attachment(store.sharing_engine, holders, number, self._notices.fileno(), self._answer)
        self._feeds = ServedFeeds(store, self.handlers, self.ask)
        self._commits = ServedCommits(store, self._attachment, self.handlers)
        self._snapshots: dict[int, Snapshot] = {}
        self._changed = threading.Condition()  # guards the next three
        self._channels: set[socket.socket] = set()
        self._maintaining = 0  # channels that are in a call of serve_long()
        self.is_detached = False
        self.is_welcome = False  # it may be asked
        self.is_ready = False  # a server's worker has begun to serve
        self.is_replaceable = False  # a server's worker, not a program
        self.has_ended = threading.Event()  # its locks are free
        self.on_release: list[Callable[[], object]] = []  # called after its last call, before its locks are free
        self.on_end: list[Callable[[], object]] = []
        self._thread = threading.Thread(target=self._run, name="phantomdb-worker", daemon=True)
        self.handlers.serve(messages.REPORT, self._report)
        self.handlers.serve(messages.GIVE_BACK, self._give_back)
        self.handlers.serve(messages.LOCK_RANGES, self._lock_ranges)

    def await_greeting(self) -> None:
        """Returns when the worker has sent its greeting, or has ended. A server's loop has read it already."""
        with suppress(OSError):
            self._connection.recv(len(ATTACH_GREETING), socket.MSG_WAITALL)

    def welcome(self, welcome: Welcome, descriptors: list[int]) -> None:
        """Raises OSError."""
        with self._their_notices as notices:
            messages.send_message(self._connection, messages.encode((None, welcome)))
            messages.send_descriptors(self._connection, [*descriptors, notices.fileno()])
            self.is_welcome = True

    def collect(self, relation: int) -> None:
        """Enters the worker's weak locks on a relation into the lock table. Raises NoAnswer."""
        if (locks := self.locks.current) is not None:
            with locks.mutex:
                if not locks.is_closed:
                    locks.told[relation] += 1
                    locks.enter_weak(relation, self.ask(STRONG, Strong(locks.session, relation)))

    def start(self) -> None:
        self._thread.start()

    @property
    def has_stalled(self) -> bool:
        """Whether it has been silent for too long. Others wait only for locks that the table knows: before they wait
        for any other, the worker is asked, and detached unless it answers."""
        is_needed = self.is_replaceable or bool(self.locks.current and self.locks.current.owners)
        return self.silent_s > (messages.STALL_S if is_needed else messages.IDLE_STALL_S)

    def detach(self) -> None:
        """Has the session end. The worker notices at its next read, even if it is stopped now."""
        with self._changed:
            if self.is_detached:
                return
            self.is_detached = True
            self._attachment.stop()
            self._store.sharing_engine.publish()  # before _end() can release its locks
            self.handlers.stop_all()
            for channel in self._channels:
                _shut_down(channel, socket.SHUT_RDWR)
            _shut_down(self._connection, socket.SHUT_RD)

    def _pass_on(self, passed: socket.socket) -> bool:
        """Sends the worker a copy of a socket. False: it is gone, or has not taken the earlier ones."""
        with self._changed, suppress(OSError):
            if not self.is_detached:
                messages.send_descriptors(self._connection, [passed.fileno()], waits=False)
                return True
        return False

    def ask(self, method: Method[Q, A], request: Q) -> A:
        """Returns the worker's answer, or raises its error. Raises NoAnswer if it has been detached, which happens if
        it does not answer in time."""
        try:
            return self._exchange(method, request, max(messages.STALL_S - self.silent_s, messages.REPORT_S))
        except NoAnswer:
            self.detach()
            raise

    def poll(self, method: Method[Q, A], request: Q) -> A:
        """As ask(), for an answer that the caller can do without. It gives up earlier, and detaches nobody."""
        return self._exchange(method, request, max(messages.POLL_S - self.silent_s, messages.REPORT_S))

    def _exchange(self, method: Method[Q, A], request: Q, timeout_s: float) -> A:
        ours, theirs = messages.blocking_pair()
        with ours, suppress(OSError):
            with theirs:
                is_sent = self._pass_on(theirs)
            if is_sent:
                ours.settimeout(timeout_s)
                messages.send_message(ours, messages.call_of(method, request))
                answer = messages.receive_message(ours)
                return messages.result_of(method, answer)
        raise NoAnswer(f"worker {self.number} has not answered")

    # ---------------------------------------------------------------- its threads

    def _run(self) -> None:
        try:
            with suppress(OSError):
                while not self.is_detached:
                    for descriptor in messages.receive_descriptors(self._connection):
                        self._open_channel(socket.socket(fileno=descriptor))
        finally:
            self.detach()
            self._end()

    def _open_channel(self, channel: socket.socket) -> None:
        with self._changed:
            if not self.is_detached:
                with suppress(RuntimeError):  # no more threads
                    threading.Thread(target=self._serve, args=(channel,), name="phantomdb-channel", daemon=True).start()
                    self._channels.add(channel)
                    return
        channel.close()

    def _serve(self, channel: socket.socket) -> None:
        try:
            channel.setblocking(True)
            self._attachment.serve(channel.fileno())
        finally:
            with self._changed:
                self._channels.discard(channel)
                channel.close()
                self._changed.notify_all()

    def _end(self) -> None:
        """A commit that has arrived is finished before the worker's locks are released."""
        self.locks.cancel_waits()
        with self._changed:
            while len(self._channels) > self._maintaining:
                self._changed.wait(messages.REPORT_S)
                self.locks.cancel_waits()
        self._commits.close()
        self._attachment.close()
        for release in self.on_release:
            release()
        self.locks.close()
        self._feeds.close()
        self._keep(set())
        self.has_ended.set()
        for ended in self.on_end:
            ended()
        self._connection.close()
        shutil.rmtree(self.run_folder, ignore_errors=True)
        self._drop_unused()
        with self._changed:
            self._changed.wait_for(lambda: not self._channels)
        self._notices.close()
        self._their_notices.close()
        self.handlers.clear()

    # ---------------------------------------------------------------- its calls

    def _answer(self, call: bytes) -> bytes:
        return self.handlers.answer(call)

    def _report(self, needs: Needs) -> Kept:
        self.silent_s = 0.0
        since = max(self.since, min(needs.since, self._store.engine.visible_timestamp))
        # A node reports its oldest snapshot to its cluster, all of whose stores then keep what later ones need.
        too_old = self._keep({*needs.snapshots, *([] if self._store.replica is None else [since])})
        self.since = since
        self._kept_changed()
        if self._attachment.release_views(needs.newest_view, needs.views):
            self._drop_unused()
        removed = [self.removed_value_files.popleft() for _ in range(len(self.removed_value_files))]
        locks = self.locks.current
        return Kept(too_old, Weak(-1, {}) if locks is None else Weak(locks.session, locks.take_back()), removed)

    def _keep(self, timestamps: set[int]) -> list[int]:
        """Holds these snapshots and no others. Returns those that are too old."""
        keys, too_old = KeySpace(self._store.engine, 0), []
        for timestamp in timestamps - self._snapshots.keys():
            try:
                self._snapshots[timestamp] = keys.snapshot_at(timestamp)
            except SnapshotTooOld:
                too_old.append(timestamp)
        for timestamp in self._snapshots.keys() - timestamps:
            self._snapshots.pop(timestamp).close()
        return too_old

    def _drop_unused(self) -> None:
        with suppress(PhantomError), self._store.use():  # else the next flush or compaction does it
            self._store.drop_unused()

    def _give_back(self, given: GiveBack) -> None:
        self._change_intents(
            given, lambda core: row_locks.give_back(core, given.number, given.keys, given.ranges, given.marks)
        )

    def _lock_ranges(self, given: GiveBack) -> int:
        return self._change_intents(given, lambda core: row_locks.lock_ranges(core, given.number, given.ranges))

    def _change_intents(self, given: GiveBack, change: Callable[[TransactionCore], A]) -> A:
        if not given.intents.handle:
            raise InvalidArgument("the transaction has no intents")
        core = TransactionCore(self._store.engine, False, 0, 0)
        try:
            return self._attachment.with_intents(core, *given.intents, change)
        finally:
            core.rollback()

    def serve_long(self, method: Method[Q, A], handler: Callable[[Q], A]) -> None:
        """Serves work on the files, for whose end the release of a lost worker's locks does not wait."""

        def counted(request: Q) -> A:
            with self._changed:
                if self.is_detached:
                    raise DatabaseClosed
                self._maintaining += 1
            try:
                return handler(request)
            finally:
                with self._changed:
                    self._maintaining -= 1

        self.handlers.serve(method, counted)


def _shut_down(connection: socket.socket, how: int) -> None:
    with suppress(OSError):
        connection.shutdown(how)
