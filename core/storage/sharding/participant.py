"""A participant: the store of a group, or of the root, as its leader serves coordinators on any node.

It keeps these rows, in its first hash slot:

    p | transaction              stamp, primary: the transaction is prepared here, or has staged pieces (stamp 0)
    p | transaction | number     a piece: its part, as it came
    x | transaction              its commit timestamp: this group is its primary, and has committed it
    m | "trees"                  its last split (splits.py)
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING, Final

import msgspec

from phantomdb.core._ext.storage.engine import Engine, KeySpace
from phantomdb.core._ext.storage.sharding import (
    Checks,
    CommitAppender,
    Holding,
    LeadingEngine,
    decode,
    encode,
    encode_range,
    spans,
)
from phantomdb.core.errors import CorruptionError, InvalidArgument, RetryableConflict
from phantomdb.core.storage.sharding import rules, splits
from phantomdb.core.storage.sharding.changes import Changes, too_large
from phantomdb.core.storage.sharding.held_intents import HeldIntents
from phantomdb.core.storage.sharding.messages import (
    HAS_INTENTS,
    IS_BLIND,
    IS_SORTED,
    LOCKS_READS,
    ONLY_LOCKS,
    VALIDATES_WRITES,
    KeyState,
    Part,
    Read,
    decode_many,
    decode_part,
    decode_request,
    encode_page,
    join,
)
from phantomdb.core.storage.sharding.router import (
    ALL_HASH_SLOTS,
    HASH_SLOT_COUNT,
    PREFIXES_PER_HASH_SLOT,
    ROOT,
    HashSlotsMoved,
    LocalStatement,
    MustWait,
    Return,
    Step,
    WouldBlock,
)
from phantomdb.core.support.stopping import thread

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.sharding import SmallCommit
    from phantomdb.core.storage.store import Store

Search = Callable[[Engine, int, int, bytes], bytes]  # (engine, hash slots, snapshot, request) -> answer
Fragments = Callable[["Participant", int, bytes], bytes]  # (participant, snapshot, request) -> answer
PREPARED: Final = b"p"
OUTCOMES: Final = b"x"
LATE_HASH_PREFIX: Final = 1  # core/_ext/storage/engine/late.pxd
PAGE_BYTES = 1 << 20
WHOLE_COMMITS: Final = b"t\0"  # the start of the range with which a node of 0.4.0 asks for changes: it takes no pieces
WHOLE_BYTES = 256 << 20  # of such a commit
FAST_ROWS = 256  # a page of more, or a request of more bytes than the next, needs `may_block`
FAST_BYTES = 32 << 10
FAST_REQUESTS = 16
MANY_BYTES = 2 << 20
_HEADER = struct.Struct("<Qb")  # of a prepared transaction: stamp, primary; then the gates that it has closed
_END_OF_LATE = encode_range(b"\xff", b"", LATE_HASH_PREFIX)


class Prepared:
    """A transaction that waits here for its primary's decision. `stamp` is 0 while its pieces are still coming."""

    __slots__ = ("holding", "is_busy", "pieces", "primary", "stamp")

    def __init__(self, primary: int, holding: Holding, stamp: int = 0) -> None:
        self.primary, self.holding, self.stamp = primary, holding, stamp
        self.pieces: list[int] = []  # the numbers of those that are not resolved
        self.is_busy = False


class Participant:
    """A store in one term as leader. After the term all calls raise NotLeader. Thread-safe.

    Create it when the term's first entry is committed, before anything else is written. That reads the prepared rows,
    so it may block. For a group, `grant_ts` is the timestamp of a grant that was taken after the election; for the
    root, it is the bound of earlier grants. `search` answers the searches of indexes, and `fragments` runs parts of
    plans; the storage knows nothing of either.

    No call waits for a majority or for another transaction. A call that appends an entry returns the entry's stamp, and
    the caller waits until that is committed in this term. Without `may_block` no call waits for the disk, either. A
    call that raises NotNow has done nothing. The caller checks the lease."""

    def __init__(
        self,
        store: Store,
        group: int,
        grant_ts: int,
        hash_slots: int = ALL_HASH_SLOTS,
        search: Search | None = None,
        fragments: Fragments | None = None,
    ) -> None:
        leading = self._leading = LeadingEngine(store.engine, group, is_leased=_is_leased)
        self._appender = CommitAppender(leading)
        self.hash_slots = hash_slots  # a bit for each that the group has
        self.replica = store.replica  # local reads need its lease, or else the term's fencing token
        self.has_token: Callable[[], bool] = lambda: False
        self.store, self._search, self._fragments = store, search, fragments
        self.engine, self.group = store.engine, group
        self.is_draining = False  # transactions that hold nothing here yet have to wait
        self.prepared: dict[bytes, Prepared] = {}  # by transaction
        self._hash_prefix = -1 if group == ROOT else group * PREFIXES_PER_HASH_SLOT | 1
        self._holdings: dict[int, HeldIntents] = {}  # by the number of their transaction
        leading.late_ts = grant_ts
        self.row, self.first_rows = leading.row, leading.first_rows  # for the threads of this node
        self._changes, self._term = Changes(store), store.term
        self._split = None if group == ROOT else splits.last_split(store, group)
        self.hash_slot_count = (
            min(hash_slots.bit_count(), self._split.hash_slot_count) if self._split else hash_slots.bit_count()
        )
        if self._split:
            self._keep(self.hash_slot_count, self._split.is_handing_over)
        self.adopt, self.reserve_range = leading.adopt, leading.reserve_range
        leading.adopt(grant_ts)
        self._find_prepared()

    @property
    def last(self) -> int:
        """The stamp of the newest entry, which may lack its majority."""
        return self._leading.last

    @property
    def is_current(self) -> bool:
        """Whether its store is still open, and in the same term."""
        return not self.store.is_closed and not self._term.is_over

    def _require_hash_slots(self, hash_slots: int) -> None:
        if hash_slots & ~self.hash_slots:
            raise HashSlotsMoved

    def _part(self, data: bytes, may_block: bool) -> Part:
        if len(data) > FAST_BYTES and not may_block:
            raise WouldBlock
        part = decode_part(data)
        self._require_hash_slots(part.hash_slots)
        return part

    # ---------------------------------------------------------------- reading

    def read(self, request: bytes, may_block: bool = False) -> bytes:
        """Answers a request of Router.read(). It needs no timestamp grant: no later stamp is at or below the request's
        snapshot. Raises SnapshotTooOld if that snapshot's versions are gone."""
        kind, hash_slots, snapshot, number, batch = decode_request(request)
        self._require_hash_slots(hash_slots)
        answer = self._read(kind, hash_slots, snapshot, number, batch, may_block)
        if may_block:  # a split may have dropped the hash slots meanwhile
            self._require_hash_slots(hash_slots)
            self._term.require()
            self._leading.require_current(hash_slots, snapshot)
        return answer

    def _read(self, kind: int, hash_slots: int, snapshot: int, number: int, batch: bytes, may_block: bool) -> bytes:
        leading = self._leading
        if kind == Read.KEYS:
            if len(batch) > FAST_BYTES and not may_block:
                raise WouldBlock
            leading.close_past(batch, snapshot)
            return leading.get(batch, snapshot, may_block)
        if kind == Read.MANY:
            return self._read_many(decode_many(batch), may_block)
        if kind == Read.SEARCH or kind == Read.FRAGMENT:
            return self._pushed_down(kind, decode_many(batch), hash_slots, snapshot, may_block)
        if kind == Read.STATES:
            return self._states(batch, snapshot, number, may_block)
        ((start, _, stop),) = decode(batch)
        if kind == Read.HOLDER:
            return leading.holder(start, number).to_bytes(8, "little")
        if kind == Read.HOLDS:
            return b"\1" * leading.holds(start, number)
        if stop is None or kind > max(Read):
            raise InvalidArgument("malformed request for rows")
        if kind == Read.CHANGED:
            return b"\1" * self._has_changed(batch, start, stop, snapshot, number)
        if kind == Read.CHANGES:
            return self._changes_between(batch, start, number, snapshot, may_block)
        if kind == Read.PIECE:
            if not may_block:
                raise WouldBlock
            leading.close_past(batch, snapshot)
            return msgspec.msgpack.encode(self._changes.piece(number, start, stop, self._share))
        if number > FAST_ROWS and not may_block:
            raise WouldBlock
        leading.close_past(batch, snapshot)
        return encode_page(
            *leading.page(start, stop, kind == Read.PAGE_BACKWARDS, snapshot, hash_slots, number, PAGE_BYTES)
        )

    def _read_many(self, requests: list[bytes], may_block: bool) -> bytes:
        if len(requests) > FAST_REQUESTS and not may_block:
            raise WouldBlock
        answers, size = [], 0
        for request in requests:
            if size > MANY_BYTES or request[:1] == bytes((Read.MANY,)):
                break
            answers.append(self.read(request, may_block))
            size += len(answers[-1])
        return join(answers)

    def _states(self, locks: bytes, snapshot: int, number: int, may_block: bool) -> bytes:
        if len(locks) > FAST_BYTES and not may_block:
            raise WouldBlock
        states = []
        for key, value, _ in decode(locks):
            if not value:
                raise InvalidArgument("malformed request about locks")
            try:
                if self._leading.is_locked(key, value[-1], number):
                    states.append((key, KeyState.LOCKED))
                elif KeySpace(self.engine, key[0]).changed_since(snapshot, key[1:], key[1:] + b"\0"):
                    states.append((key, KeyState.CHANGED))
            except MustWait:
                states.append((key, KeyState.CHANGED))
        return encode([(key, bytes([state])) for key, state in states], 0)

    def _pushed_down(self, kind: int, parts: list[bytes], hash_slots: int, snapshot: int, may_block: bool) -> bytes:
        """Answers a search or a fragment, or declines with empty bytes. Both read all partitions of the store, so they
        are declined from a split until the upper half is dropped."""
        if not may_block:
            raise WouldBlock
        if len(parts) != 2:
            raise InvalidArgument("malformed request for a search or a fragment")
        if hash_slots != self.settled_hash_slots():
            return b""
        self._leading.close_past(parts[0], snapshot)
        if kind == Read.FRAGMENT:
            return b"" if self._fragments is None else self._fragments(self, snapshot, parts[1])
        return b"" if self._search is None else self._search(self.engine, hash_slots, snapshot, parts[1])

    @property
    def _share(self) -> float:
        """Its share of the rows, and so of a reader's memory."""
        return self.hash_slots.bit_count() / HASH_SLOT_COUNT

    def _changes_between(self, batch: bytes, start: bytes, after: int, until: int, may_block: bool) -> bytes:
        self._leading.close_past(batch, until)
        if (last := self.last) > after and not may_block:
            raise WouldBlock
        whole_bytes = WHOLE_BYTES * (start == WHOLE_COMMITS)
        page = self._changes.between(start[0], after, until, last, self._share, whole_bytes)
        if whole_bytes and any(writes is None for _, writes in page.commits):
            raise too_large()
        if last > after:
            self._leading.close_past(b"", until)  # the term has lasted, so the log was not cut
        return msgspec.msgpack.encode(page)

    def _has_changed(self, batch: bytes, start: bytes, stop: bytes, snapshot: int, since: int) -> bool:
        try:
            self._leading.close_past(batch, snapshot)
        except MustWait:
            return True
        keys = KeySpace(self.engine, start[0])
        return keys.changed_since(since, start[1:], stop[1:] if stop[0] == start[0] else None)

    # ---------------------------------------------------------------- its own rows

    def get(self, key: bytes, may_block: bool = False) -> bytes | None:
        """Returns a row that write() has written, by its internal key, as of the newest entry."""
        found = decode(self._leading.get(encode([(key, None)], self._hash_prefix), 0, may_block))
        return found[0][1] if found else None

    def rows(self, prefix: bytes) -> Iterator[tuple[bytes, bytes]]:
        """Yields all rows that write() has written to a keyspace, as of the newest entry. It may block."""
        start: bytes | None = prefix
        hash_slots = 0 if self.group == ROOT else 1 << self.group
        while start is not None:
            rows, last = self._leading.page(start, bytes((prefix[0] + 1,)), False, 0, hash_slots, 256, PAGE_BYTES)
            yield from ((key, value or b"") for key, value, _ in decode(rows))
            start = None if last is None else last + b"\0"

    def write(self, pairs: Iterable[tuple[bytes, bytes | None]], above: int = 0, may_block: bool = False) -> int:
        """Appends rows of the store's own, by internal keys; a value of None deletes. A group has no other way to write
        outside a transaction."""
        return self._leading.append(encode(pairs, self._hash_prefix), above, may_block)

    # ---------------------------------------------------------------- splits

    @property
    def is_handing_over(self) -> bool:
        return self._split is not None and self._split.is_handing_over

    def settled_hash_slots(self) -> int | None:
        """Returns the group's hash slots, or None while its store has rows of others too. It may block."""
        if (hash_slots := self.hash_slots).bit_count() != self.hash_slot_count:
            return None
        if self._split is not None:
            with self.store.mutex:  # under which the LSM tree and the readers' view change together
                if splits.has_upper_hash_slots(self.store.tree, self.group, self._split):
                    return None
        return hash_slots

    def split(self, may_block: bool = False) -> int:
        """Gives up the upper half of the hash slots. Raises MustWait while a transaction is prepared or has intents.
        After any other error the upper half may be refused already, so repeat the call."""
        split = splits.Split(0, self.hash_slot_count // 2, True)
        self._keep(split.hash_slot_count, True, if_no_intents=True)
        stamp = self._leading.append(
            encode([(splits.KEY, split.encode())], self._hash_prefix), 0, may_block, is_stamped=True
        )
        self._split, self.hash_slot_count = split._replace(stamp=stamp), split.hash_slot_count
        return stamp

    def hand_over(self, may_block: bool = False) -> int:
        """Ends the split, once a majority of the new group has the upper hash slots."""
        assert self._split is not None
        split = self._split._replace(is_handing_over=False)
        stamp = self.write([(splits.KEY, split.encode())], 0, may_block)
        self._split = split
        self._keep(self.hash_slot_count, False)
        return stamp

    def _keep(self, count: int, is_handing_over: bool, if_no_intents: bool = False) -> None:
        """Restricts the group to its first `count` hash slots. The engine stops the calls that have passed
        _require_hash_slots() already."""
        hash_slots = (1 << count) - 1 << self.group
        self._leading.close(
            ALL_HASH_SLOTS & ~hash_slots, is_handing_over, if_no_intents and hash_slots != self.hash_slots
        )
        self.hash_slots = hash_slots

    # ---------------------------------------------------------------- intents

    def validate_and_lock(self, data: bytes, step: Step, may_block: bool = False) -> int:
        """Validates a statement's part and takes intents for it, which last until the prepare or release(). The result
        is that of TransactionCore.validate_and_lock()."""
        part = self._part(data, may_block)
        checks = Checks(part.since, part.reads, part.writes, True, part.holder, part.hash_slots)
        fresh = None if part.flags & HAS_INTENTS else self._fresh(part.holder, part.flags & LOCKS_READS != 0)
        if (held := self._holdings.get(part.holder)) is not None:
            held.note(step)
        if may_block:
            self._leading.spill(part.holder)
        return self._leading.validate_and_lock(checks, checks, fresh)

    def validate_and_lock_small(self, statement: LocalStatement, step: Step, is_first: bool, root: Engine) -> int:
        """Does what validate_and_lock() does, for a statement of this node. Its reads of the root are validated in the
        engine `root`. `is_first`: the transaction has no intents here yet. Up to its next savepoint, the statements
        that follow need no rollback point, and take validate_and_lock_next()."""
        self._require_hash_slots(statement.hash_slots)
        fresh = self._fresh(statement.holder, False) if is_first else None
        if (held := self._holdings.get(statement.holder)) is not None:
            held.note(step)
        return self._leading.validate_and_lock(statement.checks, statement.checks, fresh, root, statement.root_checks)

    def validate_and_lock_next(self, statement: LocalStatement, root: Engine) -> int:
        """Does what validate_and_lock_small() does, for a statement that needs no rollback point."""
        self._require_hash_slots(statement.hash_slots)
        return self._leading.validate_and_lock(statement.checks, statement.checks, None, root, statement.root_checks)

    def commit_small(self, commit: SmallCommit, root: Engine) -> int:
        """Commits a transaction of this node that is prepared nowhere. It does not block, and does not wake the loop of
        consensus, which is its only caller. The transaction's intents last as after commit()."""
        self._require_hash_slots(commit.hash_slots)
        return self._appender.append(commit, root)

    def lock(self, data: bytes, may_block: bool = False) -> int:
        """Takes the locks that are a part's reads, as intents. The result is that of LeadingEngine.lock()."""
        part = self._part(data, may_block)
        fresh = None if part.flags & HAS_INTENTS else self._fresh(part.holder, part.flags & LOCKS_READS != 0)
        return self._leading.lock(Checks(part.since, part.reads, b"", False, part.holder, part.hash_slots), fresh)

    def _fresh(self, holder: int, locks_reads: bool) -> Holding:
        """Returns the Holding that takes a transaction's first intents here."""
        if (held := self._holdings.get(holder)) is None:
            if self.is_draining:
                raise MustWait
            held = self._holdings[holder] = HeldIntents(Holding(self.engine, holder, locks_reads))
        return held.holding

    def give_back(self, given: Return) -> None:
        """Releases some of a transaction's intents. A transaction that took its first intents in this engine without a
        router also gives them back without one."""
        if (held := self._holdings.pop(given.holder, None)) is not None:
            self._holdings[given.successor] = held
            held.give_back(given)

    def release(self, holder: int) -> None:
        if (held := self._holdings.pop(holder, None)) is not None:
            held.holding.end()

    def holders(self) -> list[int]:
        """Returns the transactions that may have intents from validate_and_lock() or lock(). The caller releases those
        whose coordinator is gone."""
        return list(self._holdings)

    # ---------------------------------------------------------------- commit

    def commit(
        self,
        data: bytes,
        above: int = 0,
        transaction: bytes | None = None,
        root: tuple[Engine, bytes] | None = None,
        may_block: bool = False,
    ) -> int:
        """Validates a part and commits it, with a stamp above `above` and its snapshot, or raises RetryableConflict.
        Its intents last until release(), which is due when the commit is visible: their next holder must see it.

        transaction   its name, if it is prepared elsewhere and this is its primary. The outcome is written, unless
                      check_outcome() came first. If it has staged pieces here, resolve_intents() is due here, too
        root          this node's engine of the root, which must have the newest grant that was adopted here, and the
                      root's part, which has only reads: they are validated there"""
        part = self._part(data, may_block)
        entry, fence, root_engine, root_checks = part.writes, None, None, None
        staged = None if transaction is None else self.prepared.get(transaction)
        if staged is not None and part.flags & ONLY_LOCKS:
            part = _without_locks(part)
        checks = None if part.flags & IS_BLIND and self.group == ROOT else _checks(part)
        if transaction is not None:
            key = OUTCOMES + transaction
            entry = encode([(key, bytes(8))], self._hash_prefix) + entry
            fenced = encode([(key, None)], self._hash_prefix)
            if staged is not None:
                gates = encode([(gate, None) for gate, _, _ in decode(part.writes) if rules.is_gate(gate)])
                entry += encode([(_prepared_key(transaction), _HEADER.pack(0, self.group) + gates)], self._hash_prefix)
                fenced += gates
            fence = Checks(part.since, fenced, b"", False)
        if root is not None and (root_part := decode_part(root[1])).reads:
            root_engine, root_checks = root[0], Checks(root_part.since, root_part.reads, b"", False)
        return self._leading.append(
            entry,
            max(above, part.since),
            may_block,
            checks,
            fence=fence,
            is_stamped=transaction is not None,
            root=root_engine,
            root_checks=root_checks,
            holding=None if staged is None else staged.holding,
            ends_intents=False,
        )

    def check_outcome(self, transaction: bytes, above: int, may_block: bool = False) -> tuple[int, int]:
        """Returns a transaction's final outcome, at its primary: the commit timestamp or 0, and the stamp to wait for
        before anybody is told.

        After the answer 0, no commit of the transaction succeeds. `above` is the Prepared.stamp of the group that
        asks."""
        key = OUTCOMES + transaction
        while True:
            last = self.last
            if (outcome := self.get(key, may_block)) is not None:
                return int.from_bytes(outcome, "little"), self.last
            entry = encode([(key, None)], self._hash_prefix)
            try:
                return 0, self._leading.append(entry, above, may_block, fence=Checks(last, entry, b"", False))
            except RetryableConflict:  # the commit came in between
                continue

    def outcomes(self) -> list[tuple[bytes, int]]:
        """Returns (transaction, commit timestamp) of the transactions that were decided here. It may block."""
        return [(key[1:], int.from_bytes(value, "little")) for key, value in self.rows(OUTCOMES)]

    def forget(self, transactions: Iterable[bytes], may_block: bool = False) -> int:
        """Removes outcomes that no group needs any more."""
        return self.write([(OUTCOMES + transaction, None) for transaction in transactions], 0, may_block)

    # ---------------------------------------------------------------- prepare and resolve

    def prepare(self, transaction: bytes, primary: int, data: bytes, may_block: bool = False) -> int:
        """Validates a part, and holds its intents until resolve_intents(). `transaction` is a unique name of up to 255
        bytes. Raises RetryableConflict if the validation fails."""
        return self._add_piece(transaction, primary, data, True, may_block)

    def stage(self, transaction: bytes, primary: int, data: bytes, may_block: bool = False) -> int:
        """Validates and holds a piece of a large transaction, before its prepare or commit. Readers do not wait for the
        piece yet."""
        return self._add_piece(transaction, primary, data, False, may_block)

    def _add_piece(self, transaction: bytes, primary: int, data: bytes, prepares: bool, may_block: bool) -> int:
        part = given = self._part(data, may_block)
        self._leading.require_room(part.writes)
        prepared = self.prepared.get(transaction)
        if prepared is None:
            if self.is_draining and part.holder not in self._holdings:
                raise MustWait
            prepared = Prepared(primary, Holding(self.engine, 0, True, not part.holder or part.flags & ONLY_LOCKS != 0))
        elif prepared.is_busy or prepared.stamp:
            raise MustWait if prepared.is_busy else InvalidArgument("the transaction is prepared already")
        kept = part
        if part.flags & ONLY_LOCKS and prepared.pieces:
            part = kept = _without_locks(part)
        elif part.flags & ONLY_LOCKS:
            kept = _without_locks(part)._replace(reads=part.reads + self._leading.locked_reads(part.holder))
        elif part.flags & HAS_INTENTS and not prepared.pieces:
            kept = part._replace(reads=self._leading.locked_reads(part.holder))
        key, number = _prepared_key(transaction), len(prepared.pieces)
        was_changed = kept is not given
        entry = encode(
            [
                (key, _HEADER.pack(0, primary)),
                (key + number.to_bytes(4, "big"), kept.encode() if was_changed else data),
            ],
            self._hash_prefix,
        )
        prepared.is_busy = True
        try:
            if may_block:
                self._leading.spill(0, prepared.holding)
            stamp = self._leading.append(
                entry,
                part.since,
                may_block,
                _checks(part),
                is_stamped=prepares,
                holding=prepared.holding,
                to_lock=_to_lock(kept),
                prepares=prepares,
                ends_intents=prepares or part.flags & ONLY_LOCKS != 0,
            )
            prepared.pieces.append(number)
            if prepares:
                prepared.stamp = stamp
                self._holdings.pop(given.holder, None)
            self.prepared[transaction] = prepared
        finally:
            prepared.is_busy = False
        return stamp

    def resolve_intents(self, transaction: bytes, commit_ts: int, may_block: bool = False) -> int:
        """Writes a prepared transaction's versions at `commit_ts`, or discards them if that is 0.

        One call resolves one piece, so repeat it while the transaction is in `prepared`. Returns the entry's stamp, or
        0 if the transaction is not prepared here."""
        prepared = self.prepared.get(transaction)
        if prepared is None:
            return 0
        if prepared.is_busy:
            raise MustWait
        prepared.is_busy = True
        try:
            key, self._leading.late_ts = _prepared_key(transaction), max(self._leading.late_ts, commit_ts)
            count = 1 if commit_ts else len(prepared.pieces)
            keys = [key + number.to_bytes(4, "big") for number in prepared.pieces[:count]]
            late = self._late_versions(keys[0], commit_ts, may_block) if commit_ts else b""
            if is_last := count == len(prepared.pieces):
                keys += [key, *(self._gates(key, may_block) if commit_ts and self.group == ROOT else ())]
            stamp = self._leading.append(
                late + encode([(key, None) for key in keys], self._hash_prefix),
                commit_ts,
                may_block,
                holding=prepared.holding,
                resolves=is_last,
            )
            del prepared.pieces[:count]
            if is_last:
                del self.prepared[transaction]
        finally:
            prepared.is_busy = False
        return stamp

    def _late_versions(self, key: bytes, commit_ts: int, may_block: bool) -> bytes:
        if (data := self.get(key, may_block)) is None:
            raise CorruptionError("a piece of a prepared transaction is not there")
        part = decode_part(data)
        if not part.writes:
            return b""
        first_key = spans(part.writes)[0][0] if part.flags & IS_SORTED else b""
        return (
            encode_range(b"\xff", commit_ts.to_bytes(8, "big") + first_key, LATE_HASH_PREFIX)
            + part.writes
            + _END_OF_LATE
        )

    def _gates(self, key: bytes, may_block: bool) -> list[bytes]:
        return [gate for gate, _, _ in decode((self.get(key, may_block) or b"")[_HEADER.size :])]

    def _find_prepared(self) -> None:
        stamp = primary = 0
        for key, value in self.rows(PREPARED):
            transaction, number = key[2 : 2 + key[1]], key[2 + key[1] :]
            if not number:
                stamp, primary = _HEADER.unpack_from(value)
                continue
            part = decode_part(value)
            if (prepared := self.prepared.get(transaction)) is None:
                prepared = self.prepared[transaction] = Prepared(
                    primary, Holding(self.engine, 0, True, not part.holder), stamp
                )
            prepared.pieces.append(int.from_bytes(number, "big"))
            self._leading.hold(prepared.holding, _to_lock(part), stamp)
            self._leading.spill(0, prepared.holding)


def prepared_stamps(rows: Iterable[tuple[bytes, bytes]]) -> list[int]:
    """Returns the Prepared.stamp of each transaction in a scan of the keyspace PREPARED."""
    return [_HEADER.unpack_from(value)[0] for key, value in rows if len(key) == 1 + key[0]]


def _is_leased() -> bool:
    """Only a thread that must not wait reads without a timestamp grant."""
    return not thread.may_wait


def _prepared_key(transaction: bytes) -> bytes:
    return PREPARED + bytes((len(transaction),)) + transaction


def _checks(part: Part) -> Checks:
    if part.holder and not part.flags & HAS_INTENTS:  # all that it writes was locked elsewhere, by another rule
        return Checks(part.since, part.reads, part.writes, True, 0, part.hash_slots)
    validates_writes, only_locks = part.flags & VALIDATES_WRITES != 0, part.flags & ONLY_LOCKS != 0
    return Checks(part.since, part.reads, part.writes, validates_writes, part.holder, part.hash_slots, only_locks)


def _without_locks(part: Part) -> Part:
    """Returns the part without its explicit locks. Those of an optimistic transaction go to its first piece, and from
    then on the transaction is like any other."""
    return part._replace(holder=0, flags=part.flags & ~(ONLY_LOCKS | HAS_INTENTS))


def _to_lock(part: Part) -> Checks:
    return Checks(part.since, part.reads, part.writes, False)
