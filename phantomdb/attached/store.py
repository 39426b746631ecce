"""A worker's store: an attached engine, and calls to the owner in place of the files that a store maintains."""

from __future__ import annotations

import itertools
import os
import socket
import threading
import weakref
from collections.abc import Iterable, Mapping
from contextlib import ExitStack
from typing import TYPE_CHECKING

from phantomdb.attached import messages
from phantomdb.attached.asking import RemoteRowLocks, Watchers, WorkerTable
from phantomdb.attached.feeds import RemoteFeeds
from phantomdb.attached.large_commits import commit_large
from phantomdb.attached.link import OwnerLink
from phantomdb.attached.messages import Kept, Welcome
from phantomdb.attached.terms import WorkerTerm
from phantomdb.cluster.locks import messages as lock_messages
from phantomdb.cluster.locks.messages import Strong, Who
from phantomdb.core._ext.storage.engine import DURABILITIES
from phantomdb.core.errors import InvalidArgument
from phantomdb.core.storage import stored_options
from phantomdb.core.storage.attachments import path_by_descriptor
from phantomdb.core.storage.file_names import ATTACHED
from phantomdb.core.storage.locks import Mode, Target
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.store import Store, commit_clock_ts
from phantomdb.core.storage.store_files import as_file_system, open_tables_max
from phantomdb.core.storage.transactions import KeyTransaction
from phantomdb.core.support import machine
from phantomdb.core.version import __version__
from phantomdb.protocol._ext.attached import AttachedEngine, SharedNumbers
from phantomdb.protocol.errors import ConnectionLost
from phantomdb.query.errors import FeatureNotSupported

if TYPE_CHECKING:
    from collections.abc import Callable

    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.core.storage.feed import Feed, NewBatch, Wanted
    from phantomdb.core.storage.verification import Progress
    from phantomdb.query._ext.rows import PieceCache

DESCRIPTOR_COUNT = 5  # that follow the Welcome
NO_VALUE_LOG = 1 << 30  # as a threshold: all values stay in the writes, and the owner moves the large ones
# Those that each process has for itself.
OWN_BUDGETS = "memory_bytes", "block_cache_bytes", "column_cache_bytes", "query_memory_bytes"


class _Engine(AttachedEngine):
    piece_cache: PieceCache | None = None
    row_locks: RemoteRowLocks


class AttachedStore(Store):
    """The store of the owner at the other end of `connection`, which has been greeted and now belongs to this object.
    It divides the owner's budgets of memory by `process_count`.

    Raises ConnectionLost, the owner's refusal, and FeatureNotSupported if the owner runs another release."""

    is_attached = has_workers = True
    term: WorkerTerm

    def __init__(self, connection: socket.socket, process_count: int = 1) -> None:  # the base's would open the folder
        with ExitStack() as failure, ExitStack() as descriptors:
            failure.callback(connection.close)
            welcome, (folder, page, fence, numbers, notices) = _welcome(connection, descriptors)
            folder = os.dup(folder)
            self._close_folder = weakref.finalize(self, os.close, folder)
            self._close_folder.atexit = False  # other threads may still open its files then
            self.directory, self.home = path_by_descriptor(folder, welcome.home), welcome.home
            self.process_count = process_count
            self._take_settings(welcome)
            self.numbers = SharedNumbers(numbers)
            engine = self._attached = self._new_engine()
            self.engine = engine  # type: ignore[assignment]
            self.link = OwnerLink(connection, engine)
            failure.callback(self.link.close)
            run_folder = os.path.join(self.directory, ATTACHED, str(welcome.number))
            engine.attach(page, fence, run_folder, self.link.open_channel, self.link.keep)
            engine.installer, engine.row_locks = weakref.WeakMethod(self._install), RemoteRowLocks(self.link)
            self._notices = socket.socket(fileno=os.dup(notices))
            failure.pop_all()
        # Of a node's replica a worker needs only strict_ts(), which its engine has.
        self.replica = engine if welcome.is_of_node else None  # type: ignore[assignment]
        self._watchers: Watchers = {}
        self._sessions = itertools.count()
        self.unresumed: list[WorkerTerm] = []  # terms that are over, whose advisory locks may still be claimed
        self.term = self._new_term()
        self.leave_term()
        self._feeds = RemoteFeeds(self.link)
        self.link.on_report = self._note_kept
        self.link.handlers.serve(lock_messages.STRONG, self._answer_strong)
        self.link.handlers.serve(messages.ANNOUNCE, self._announce)

    def _take_settings(self, welcome: Welcome) -> None:
        self.worker_number, self.format = welcome.number, welcome.format
        options = Options.named(welcome.options)
        options = options.with_values({"memory_bytes": options.memory_bytes or machine.memory_bytes()})
        self.options = options.with_values({name: _share_of(options, name, self.process_count) for name in OWN_BUDGETS})
        self.transaction_bytes = options.transaction_bytes
        self.file_system = as_file_system(None)
        self.stored = stored_options.read(self.file_system, self.directory)
        self.mutex = threading.RLock()
        self._users, self._unused = [], threading.Condition(self.mutex)
        self.is_closed = self._is_released = False
        self._certain_ts = commit_clock_ts()

    def _new_engine(self) -> _Engine:
        options = self.options
        return _Engine(
            self.file_system,
            self.directory,
            partitions=options.partitions or 1,
            memtable_bytes=options.memtable_capacity_bytes,
            cache_bytes=options.block_cache_bytes,
            block_bytes=options.block_bytes,
            max_open_tables=open_tables_max(options),
            durability=DURABILITIES[options.durability],
            value_threshold=NO_VALUE_LOG,
            value_file_bytes=options.value_file_bytes,
            log_segment_bytes=0,
            next_file_number=0,
            last_ts=0,
            gc_floor_ts=0,
        )

    def _note_kept(self, kept: Kept) -> None:
        if (term := self._newest).session == kept.weak.session:
            term.table.count_strong(kept.weak.relations, -1)
        for number in kept.removed_value_files:
            self._attached.forget_value_file(number)

    # ---------------------------------------------------------------- terms; one thread at a time changes them

    @property
    def lock_table(self) -> WorkerTable:
        return self.term.table

    def _new_term(self) -> WorkerTerm:
        """The owner may ask for its weak locks before it has answered ENTER_TERM."""
        self._newest: WorkerTerm = WorkerTerm(self.link, next(self._sessions), self._notices, self._watchers)
        return self._newest

    def leave_term(self) -> None:
        if self.replica is not None:
            self._attached.enter_term(0)
        if self.term.is_remote and not self.term.is_over:
            self.unresumed.append(self.term)
        self.term.end()

    def resume(self) -> None:
        if self.unresumed and self.term.resume(self.unresumed):
            self.unresumed = []

    def enter_term(self) -> None:
        """Continues in the owner's present term. Raises NotLeader if that is over."""
        self.leave_term()
        term = self._new_term()
        entered = self.link.call(messages.ENTER_TERM, term.session)
        term.begin(entered, is_of_node=self.replica is not None)
        self.term = term
        if self.replica is not None:  # last, since a transaction takes this one first, and its commit checks it
            self._attached.enter_term(entered.engine_term)

    def _announce(self, target: Target) -> bool:
        return self._newest.table.announce_target(target)

    def _answer_strong(self, strong: Strong) -> list[tuple[Who, Mode]]:
        term = self._newest
        return term.table.answer_strong(strong) if term.session == strong.session else []

    # ---------------------------------------------------------------- what the owner does

    def _install(self, core: TransactionCore) -> int | None:
        return commit_large(self.link, core)

    def ingest(self, prefix: int, pairs: Iterable[tuple[bytes, bytes]], check: Callable[[], None] | None = None) -> int:
        """Adds the pairs by one transaction, which becomes tables if it is large."""
        count, last = 0, None
        with KeyTransaction(self, prefix) as transaction:
            for count, (key, value) in enumerate(pairs, 1):
                if last is not None and bytes(key) <= last:
                    raise InvalidArgument(f"ingest() needs distinct keys in ascending order; pair {count} is not")
                transaction.kv.put(last := bytes(key), value)
            if check is not None:
                check()
        return count

    def remote_feed(
        self, prefix: int, from_ts: int | None, most_batch_bytes: int, wanted: Wanted, new_batch: NewBatch
    ) -> Feed:
        return self._feeds.open(prefix, from_ts, most_batch_bytes, wanted, new_batch)

    def keep_changes(self, position: int, transaction: KeyTransaction) -> bool:
        """The owner does not learn of it, and keeps what `retention_s` and open feeds need."""
        return True

    def feed_start(self) -> tuple[int, int]:
        return self.link.call(messages.LOG_START, True)

    def raise_format(self, version: int) -> None:
        if version > self.format:
            self.format = self.link.call(messages.RAISE_FORMAT, version)

    def flush(self) -> None:
        self.link.call(messages.MAINTAIN, "flush")

    def compact(self) -> None:
        self.link.report()  # so that the owner keeps no more for this worker than it needs now
        self.link.call(messages.MAINTAIN, "compact")
        self.link.report()

    def sync(self) -> None:
        self.link.call(messages.MAINTAIN, "sync")

    def verify(self, progress: Progress | None = None) -> dict[str, int]:
        return self.link.call(messages.VERIFY, True)

    def stats(self) -> dict[str, object]:
        """Returns the owner's statistics, with the cache and the reads of this process."""
        return {**self.link.call(messages.STATISTICS, True), **self._attached.read_counters()}

    @property
    def has_column_copies(self) -> bool:
        """Those in the folder are the owner's."""
        return False

    @property
    def is_disk_full(self) -> bool:
        return bool(self.stats()["disk_full"])

    @property
    def has_stopped_writing(self) -> bool:
        return bool(self.stats()["writes_stopped"])

    def can_write(self) -> bool:
        return not self.has_stopped_writing

    @property
    def is_lost(self) -> bool:
        return not self._attached.is_attached

    # ---------------------------------------------------------------- the end

    def close(self) -> None:
        """Detaches. Reads and commits in progress end first; later ones raise DatabaseClosed."""
        if not (self.engine.in_child or self._is_released):
            self.is_closed = True
            self.engine.close(False)
            self.abandon()
            self._close_folder()

    def abandon(self) -> None:
        """Detaches at once, as at the interpreter's exit."""
        if not self.engine.in_child:
            self.is_closed = self._is_released = True
            self.engine.refuse()
            self.link.close()
            self._notices.close()
            self.engine.piece_cache = None


def _welcome(connection: socket.socket, stack: ExitStack) -> tuple[Welcome, list[int]]:
    try:
        connection.setblocking(True)
        welcome = messages.result_of(messages.WELCOME, messages.receive_message(connection))
        descriptors = messages.receive_descriptors(connection, DESCRIPTOR_COUNT)
    except ConnectionError:
        raise ConnectionLost("the server has ended, or is of a release to which no process can attach") from None
    for descriptor in descriptors:
        stack.callback(os.close, descriptor)
    if welcome.version != __version__:
        raise FeatureNotSupported(f"attaching to a server of release {welcome.version}; this is {__version__}")
    if len(descriptors) < DESCRIPTOR_COUNT:
        raise ConnectionLost("this process has too many open files")
    return welcome, descriptors


def _share_of(options: Options, name: str, count: int) -> int:
    metadata: Mapping[str, int] = options.__dataclass_fields__[name].metadata
    return max(int(getattr(options, name)) // count, metadata["low"])
