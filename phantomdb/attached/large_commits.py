"""The commit of a worker's transaction that exceeds the memtables.

The worker sends its writes in pieces to a transaction of the owner. That one takes over its reads and intents, and is
installed as tables like any other of its size (core/storage/ingest.py). So each byte is spilled twice.
"""

from __future__ import annotations

import itertools
from contextlib import suppress
from typing import TYPE_CHECKING

from msgspec import Struct

from phantomdb.attached.messages import Handlers, Intents
from phantomdb.cluster.transactions.requests import Method
from phantomdb.core._ext.storage.sharding import SortedWrites, conflict_holder, encode_range, note_conflict, reads_of
from phantomdb.core._ext.storage.transactions import TransactionCore
from phantomdb.core.errors import CommitUnknown, DatabaseClosed, TransactionClosed
from phantomdb.core.support import stopping
from phantomdb.protocol._ext.attached import Attachment, add_remote_reads, add_writes, intents_state, reads_state

if TYPE_CHECKING:
    from phantomdb.attached.link import OwnerLink
    from phantomdb.core.storage.store import Store

PIECE_BYTES = 1 << 20


class Begin(Struct, array_like=True):
    snapshot: int
    reads: bytes
    is_serializable: bool
    joined_flags: int


BEGIN = Method("large.begin", Begin, int)  # returns the number of the owner's transaction
ADD = Method("large.add", tuple[int, bytes], type(None))
COMMIT = Method("large.commit", tuple[int, Intents], int)  # returns the timestamp, or minus a conflict's holder
DROP = Method("large.drop", int, type(None))


def commit_large(link: OwnerLink, core: TransactionCore) -> int | None:
    """The worker's side. Returns the commit timestamp, or None after a conflict."""
    number = link.call(BEGIN, Begin(core.snapshot_timestamp, reads_of(core), *reads_state(core)))
    try:
        writes = SortedWrites(core)
        link.call(ADD, (number, b"".join(encode_range(start, stop) for start, stop in core.range_deletes())))
        while piece := writes.take(PIECE_BYTES, True):
            stopping.check()
            link.call(ADD, (number, piece))
    except BaseException:
        with suppress(DatabaseClosed):
            link.call(DROP, number)
        raise
    try:
        outcome = link.call(COMMIT, (number, Intents(*intents_state(core))))
    except DatabaseClosed as error:
        raise CommitUnknown(str(error)) from None
    if outcome <= 0:
        note_conflict("", -outcome)
    return outcome if outcome > 0 else None


class ServedCommits:
    """The owner's side, for one worker."""

    def __init__(self, store: Store, attachment: Attachment, handlers: Handlers) -> None:
        self._store, self._attachment, self._numbers = store, attachment, itertools.count(1)
        self._idle: dict[int, TransactionCore] = {}  # a call takes its transaction out, so that no other can use it
        handlers.serve(BEGIN, self._begin)
        handlers.serve(ADD, self._add)
        handlers.serve(COMMIT, self._commit)
        handlers.serve(DROP, lambda number: self._idle.pop(number).rollback() if number in self._idle else None)

    def _begin(self, begin: Begin) -> int:
        core = TransactionCore(self._store.engine, begin.is_serializable, begin.snapshot, self._store.transaction_bytes)
        add_remote_reads(core, begin.reads, begin.joined_flags)
        number = next(self._numbers)
        self._idle[number] = core
        return number

    def _take(self, number: int) -> TransactionCore:
        if (core := self._idle.pop(number, None)) is None:
            raise TransactionClosed
        return core

    def _add(self, request: tuple[int, bytes]) -> None:
        core = self._take(request[0])
        add_writes(core, request[1])
        self._idle[request[0]] = core

    def _commit(self, request: tuple[int, Intents]) -> int:
        core = self._take(request[0])
        try:
            return self._attachment.with_intents(core, *request[1], self._store._install, True) or -conflict_holder()
        finally:
            core.rollback()

    def close(self) -> None:
        while self._idle:
            self._idle.popitem()[1].rollback()
