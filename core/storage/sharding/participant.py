"""A participant: the store of a group, or of the root, as its leader serves coordinators on any node.

It keeps these rows, in its first tree:

    p | transaction              stamp, anchor: the transaction is prepared here, or has staged pieces (stamp 0)
    p | transaction | number     a piece: its part, as it came
    x | transaction              its commit timestamp: this group is its anchor, and has committed it
    m | trees                    its last split (splits.py)
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING, Final

import msgspec

from phantomdb.core._ext.spread.batches import decode, encode, encode_range, spans
from phantomdb.core._ext.spread.leading import Checks, Holding, LeadingEngine
from phantomdb.core._ext.spread.placer import SmallCommit
from phantomdb.core._ext.storage.engine import Engine
from phantomdb.core._ext.storage.keyspace import KeySpace
from phantomdb.core.errors import CorruptionError, InvalidArgument, RetryableConflict
from phantomdb.core.storage.sharding import rules, splits
from phantomdb.core.storage.sharding.changes import UNMOVED_ROWS, Changes
from phantomdb.core.storage.sharding.held_claims import HeldClaims
from phantomdb.core.storage.sharding.messages import (
    BY_RANGES,
    HAS_CLAIMS,
    IS_BLIND,
    LOCKS_READS,
    ONLY_LOCKS,
    VALIDATES_WRITES,
    Part,
    Read,
    decode_many,
    decode_part,
    decode_request,
    encode_page,
    join,
)
from phantomdb.core.storage.sharding.router import (
    ALL_TREES,
    ROOT,
    SLOTS_PER_TREE,
    MustWait,
    Return,
    Step,
    TreesMoved,
    WouldBlock,
)

if TYPE_CHECKING:
    from phantomdb.core.storage.store import LocalStore

Search = Callable[[Engine, int, int, bytes], bytes]  # (engine, trees, snapshot, request) -> answer
PREPARED: Final = b"p"
OUTCOMES: Final = b"x"
LATE_SLOT: Final = 1  # core/_ext/storage/late.pxd
PAGE_BYTES = 1 << 20
FAST_ROWS = 256  # a page of more, or a request of more bytes than the next, needs `may_block`
FAST_BYTES = 32 << 10
FAST_REQUESTS = 16
MANY_BYTES = 2 << 20
_HEADER = struct.Struct("<Qb")  # of a prepared transaction: stamp, anchor; then the gates that it has closed
_END_OF_LATE = encode_range(b"\xff", b"", LATE_SLOT)


class Prepared:
    """A transaction that waits here for its anchor's decision. `stamp` is 0 while its pieces are still coming."""

    __slots__ = ("anchor", "holding", "is_busy", "pieces", "stamp")

    def __init__(self, anchor: int, holding: Holding, stamp: int = 0) -> None:
        self.anchor, self.holding, self.stamp = anchor, holding, stamp
        self.pieces: list[int] = []  # the numbers of those that are not finished
        self.is_busy = False


class Participant:
    """A store in one term as leader; after the term all calls raise NotLeader. Any thread may call any method.

    Make it when the term's first entry is committed, before anything else is written. `tick`: for a group, one that was
    drawn after the election; for the root, the bound of earlier ticks. It reads the prepared rows, so it may block.
    `search` answers the searches of indexes, of which the storage knows nothing.

    No call waits for a majority or for another transaction. One that appends an entry returns its stamp: the caller
    waits until that is committed in this term. Without `may_block` no call waits for the disk, either. A call that
    raises NotNow has done nothing. The caller sees to the lease."""

    def __init__(
        self, store: LocalStore, group: int, tick: int, trees: int = ALL_TREES, search: Search | None = None
    ) -> None:
        self._store, self._search = store, search
        self.engine, self.group = store.engine, group
        self.trees = trees  # a bit for each tree that the group has
        self.is_draining = False  # transactions that hold nothing here yet have to wait
        self.prepared: dict[bytes, Prepared] = {}  # by transaction
        self._leading = leading = LeadingEngine(store.engine, group)
        self._slot = -1 if group == ROOT else group * SLOTS_PER_TREE | 1
        self._holdings: dict[int, HeldClaims] = {}  # by the number of their transaction
        self._changes, self._term = Changes(store), store.term
        self._split = None if group == ROOT else splits.last_split(store, group)
        self.tree_count = min(trees.bit_count(), self._split.trees) if self._split else trees.bit_count()
        if self._split:
            self._keep(self.tree_count, self._split.is_handing_over)
        self.adopt, self.reserve_room = leading.adopt, leading.reserve_room
        leading.adopt(tick)
        self._find_prepared()

    @property
    def last(self) -> int:
        """The stamp of the newest entry, which may lack its majority."""
        return self._leading.last

    def _require_trees(self, trees: int) -> None:
        if trees & ~self.trees:
            raise TreesMoved

    def _part(self, data: bytes, may_block: bool) -> Part:
        if len(data) > FAST_BYTES and not may_block:
            raise WouldBlock
        part = decode_part(data)
        self._require_trees(part.trees)
        return part

    # ---------------------------------------------------------------- reading

    def read(self, request: bytes, may_block: bool = False) -> bytes:
        """The answer to a request of Router.read(). It needs no tick: no later stamp is at or below its snapshot.
        SnapshotTooOld."""
        kind, trees, snapshot, number, batch = decode_request(request)
        self._require_trees(trees)
        answer = self._read(kind, trees, snapshot, number, batch, may_block)
        if may_block:  # a split may have dropped the trees meanwhile
            self._require_trees(trees)
            self._term.require()
        return answer

    def _read(self, kind: int, trees: int, snapshot: int, number: int, batch: bytes, may_block: bool) -> bytes:
        leading = self._leading
        if kind == Read.KEYS:
            if len(batch) > FAST_BYTES and not may_block:
                raise WouldBlock
            leading.close_past(batch, snapshot)
            return leading.get(batch, snapshot, may_block)
        if kind == Read.MANY:
            return self._read_many(decode_many(batch), may_block)
        if kind == Read.SEARCH:
            return self._searched(decode_many(batch), trees, snapshot, may_block)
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
        if number > FAST_ROWS and not may_block:
            raise WouldBlock
        leading.close_past(batch, snapshot)
        return encode_page(*leading.page(start, stop, kind == Read.PAGE_BACKWARDS, snapshot, trees, number, PAGE_BYTES))

    def row(self, key: bytes, slot: int, snapshot: int) -> bytes | None:
        """read() of one key, for a thread of this node. It may block."""
        value = self._leading.row(key, slot, snapshot)
        if not self.trees >> slot // SLOTS_PER_TREE & 1:  # only now: a split may drop the tree meanwhile
            raise TreesMoved
        self._term.require()
        return value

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

    def _searched(self, parts: list[bytes], trees: int, snapshot: int, may_block: bool) -> bytes:
        """A search reads all trees of the store. So it is declined from a split until the upper half is dropped."""
        if not may_block:
            raise WouldBlock
        if len(parts) != 2:
            raise InvalidArgument("malformed request for a search")
        if self._search is None or trees != self.trees or trees.bit_count() != self.tree_count:
            return b""
        if self._split is not None:
            with self._store.mutex:  # under which the tree and the readers' view change together
                if splits.has_upper_trees(self._store.tree, self.group, self._split):
                    return b""
        self._leading.close_past(parts[0], snapshot)
        return self._search(self.engine, trees, snapshot, parts[1])

    def _changes_between(self, batch: bytes, start: bytes, after: int, until: int, may_block: bool) -> bytes:
        self._leading.close_past(batch, until)
        if (last := self.last) > after and not may_block:
            raise WouldBlock
        page = self._changes.between(start[0], after, until, last, skips_moved_rows=start == UNMOVED_ROWS)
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
        """A row that write() has written, by its internal key, as of the newest entry."""
        found = decode(self._leading.get(encode([(key, None)], self._slot), 0, may_block))
        return found[0][1] if found else None

    def rows(self, prefix: bytes) -> Iterator[tuple[bytes, bytes]]:
        """The same for all keys of a keyspace. It may block."""
        start: bytes | None = prefix
        trees = 0 if self.group == ROOT else 1 << self.group
        while start is not None:
            rows, last = self._leading.page(start, bytes((prefix[0] + 1,)), False, 0, trees, 256, PAGE_BYTES)
            yield from ((key, value or b"") for key, value, _ in decode(rows))
            start = None if last is None else last + b"\0"

    def write(self, pairs: Iterable[tuple[bytes, bytes | None]], above: int = 0, may_block: bool = False) -> int:
        """Appends rows of the store's own, by internal keys; None deletes. Only so may a group write."""
        return self._leading.append(encode(pairs, self._slot), above, may_block)

    # ---------------------------------------------------------------- splits

    @property
    def is_handing_over(self) -> bool:
        return self._split is not None and self._split.is_handing_over

    def split(self, may_block: bool = False) -> int:
        """Gives up the upper half of the trees. MustWait: something is prepared or claimed. After any other error they
        may be refused already; repeat it."""
        split = splits.Split(0, self.tree_count // 2, True)
        self._keep(split.trees, True, if_unclaimed=True)
        stamp = self._leading.append(encode([(splits.KEY, split.encode())], self._slot), 0, may_block, is_stamped=True)
        self._split, self.tree_count = split._replace(stamp=stamp), split.trees
        return stamp

    def hand_over(self, may_block: bool = False) -> int:
        """Ends the split: a majority of the new group has its trees."""
        assert self._split is not None
        split = self._split._replace(is_handing_over=False)
        stamp = self.write([(splits.KEY, split.encode())], 0, may_block)
        self._split = split
        self._keep(self.tree_count, False)
        return stamp

    def _keep(self, count: int, is_handing_over: bool, if_unclaimed: bool = False) -> None:
        """The engine stops the calls that have passed _require_trees() already."""
        trees = (1 << count) - 1 << self.group
        self._leading.close(ALL_TREES & ~trees, is_handing_over, if_unclaimed and trees != self.trees)
        self.trees = trees

    # ---------------------------------------------------------------- claims

    def settle(self, data: bytes, step: Step, may_block: bool = False) -> int:
        """Validates a statement's part and claims it; the result is that of TransactionCore.settle(). The claims last
        until the prepare, or release()."""
        part = self._part(data, may_block)
        checks = Checks(part.since, part.reads, part.writes, True, part.holder, part.trees)
        fresh = self._fresh(part)
        if (held := self._holdings.get(part.holder)) is not None:
            held.note(step)
        return self._leading.settle(checks, _claimed(part) if part.flags & BY_RANGES else checks, fresh)

    def lock(self, data: bytes, may_block: bool = False) -> int:
        """Takes the locks that are a part's reads, as claims; the result is that of LeadingEngine.lock()."""
        part = self._part(data, may_block)
        return self._leading.lock(
            Checks(part.since, part.reads, b"", False, part.holder, part.trees), self._fresh(part)
        )

    def _fresh(self, part: Part) -> Holding | None:
        """What takes the transaction's first claims here. None: it must have some."""
        if part.flags & HAS_CLAIMS:
            return None
        if (held := self._holdings.get(part.holder)) is None:
            if self.is_draining:
                raise MustWait
            held = HeldClaims(Holding(self.engine, part.holder, part.flags & LOCKS_READS != 0))
            self._holdings[part.holder] = held
        return held.holding

    def give_back(self, given: Return) -> None:
        """A transaction that took its first claims in this engine by itself also gives them back by itself."""
        if (held := self._holdings.pop(given.holder, None)) is not None:
            self._holdings[given.successor] = held
            held.give_back(given)

    def release(self, holder: int) -> None:
        if (held := self._holdings.pop(holder, None)) is not None:
            held.holding.end()

    def holders(self) -> list[int]:
        """The transactions that may have claims from settle() or lock(). Release those whose coordinator is gone."""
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
        """Validates a part and commits it, with a stamp above `above` and its snapshot. RetryableConflict.
        Its claims last until release(), which is due when the commit is visible: their next holder must see it.

        transaction   it is prepared elsewhere, and this is its anchor: the outcome is written, unless resolve() came
                      first. If it has staged pieces here, finish() is due here, too
        root          this node's engine of the root, which must have the newest tick that was adopted here, and the
                      root's part, which has only reads: they are validated there"""
        part = self._part(data, may_block)
        entry, fence, root_engine, root_checks = part.writes, None, None, None
        staged = None if transaction is None else self.prepared.get(transaction)
        if staged is not None and part.flags & ONLY_LOCKS:
            part = _without_locks(part)
        checks = None if part.flags & IS_BLIND and self.group == ROOT else _checks(part)
        if transaction is not None:
            key = OUTCOMES + transaction
            entry = encode([(key, bytes(8))], self._slot) + entry
            fenced = encode([(key, None)], self._slot)
            if staged is not None:
                gates = encode([(gate, None) for gate, _, _ in decode(part.writes) if rules.is_gate(gate)])
                entry += encode([(_prepared_key(transaction), _HEADER.pack(0, self.group) + gates)], self._slot)
                fenced += gates
            fence = Checks(part.since, fenced, b"", False)
        if root is not None and (reads := decode_part(root[1]).reads):
            root_engine, root_checks = root[0], Checks(part.since, reads, b"", False)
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
            ends_claims=False,
        )

    def commit_small(self, commit: SmallCommit, root: Engine) -> int:
        """commit() of a transaction of this node that is prepared nowhere. It does not block, and does not wake
        consensus: its loop is the caller."""
        self._require_trees(commit.trees)
        return self._leading.append(
            commit.writes, commit.snapshot, False, commit.checks, root=root, root_checks=commit.root_checks, wakes=False
        )

    def resolve(self, transaction: bytes, above: int, may_block: bool = False) -> tuple[int, int]:
        """At the anchor: (the commit timestamp, or 0; the stamp to wait for before anybody is told). After 0 no commit
        of the transaction succeeds. `above`: Prepared.stamp of who asks."""
        key = OUTCOMES + transaction
        while True:
            last = self.last
            if (outcome := self.get(key, may_block)) is not None:
                return int.from_bytes(outcome, "little"), self.last
            entry = encode([(key, None)], self._slot)
            try:
                return 0, self._leading.append(entry, above, may_block, fence=Checks(last, entry, b"", False))
            except RetryableConflict:  # the commit came in between
                continue

    def outcomes(self) -> list[tuple[bytes, int]]:
        """(transaction, commit timestamp) of those that were decided here. It may block."""
        return [(key[1:], int.from_bytes(value, "little")) for key, value in self.rows(OUTCOMES)]

    def forget(self, transactions: Iterable[bytes], may_block: bool = False) -> int:
        """Removes outcomes that no group needs any more."""
        return self.write([(OUTCOMES + transaction, None) for transaction in transactions], 0, may_block)

    # ---------------------------------------------------------------- prepare and finish

    def prepare(self, transaction: bytes, anchor: int, data: bytes, may_block: bool = False) -> int:
        """Validates a part and holds it until finish(). `transaction`: up to 255 bytes that no other has.
        RetryableConflict."""
        return self._add_piece(transaction, anchor, data, True, may_block)

    def stage(self, transaction: bytes, anchor: int, data: bytes, may_block: bool = False) -> int:
        """The same for a piece of a large transaction, before its prepare or commit. Readers do not wait for it yet."""
        return self._add_piece(transaction, anchor, data, False, may_block)

    def _add_piece(self, transaction: bytes, anchor: int, data: bytes, prepares: bool, may_block: bool) -> int:
        part = given = self._part(data, may_block)
        self._leading.require_room(part.writes)
        prepared = self.prepared.get(transaction)
        if prepared is None:
            if self.is_draining and part.holder not in self._holdings:
                raise MustWait
            prepared = Prepared(anchor, Holding(self.engine, 0, True, not part.holder or part.flags & ONLY_LOCKS != 0))
        elif prepared.is_busy or prepared.stamp:
            raise MustWait if prepared.is_busy else InvalidArgument("the transaction is prepared already")
        kept = part
        if part.flags & ONLY_LOCKS and prepared.pieces:
            part = kept = _without_locks(part)
        elif part.flags & ONLY_LOCKS:
            kept = _without_locks(part)._replace(reads=part.reads + self._leading.claimed_reads(part.holder))
        elif part.flags & HAS_CLAIMS and not prepared.pieces:
            kept = part._replace(reads=self._leading.claimed_reads(part.holder))
        key, number = _prepared_key(transaction), len(prepared.pieces)
        was_changed = kept is not given
        entry = encode(
            [
                (key, _HEADER.pack(0, anchor)),
                (key + number.to_bytes(4, "big"), kept.encode() if was_changed else data),
            ],
            self._slot,
        )
        prepared.is_busy = True
        try:
            stamp = self._leading.append(
                entry,
                part.since,
                may_block,
                _checks(part),
                is_stamped=prepares,
                holding=prepared.holding,
                claimed=_claimed(kept),
                prepares=prepares,
                ends_claims=prepares or part.flags & ONLY_LOCKS != 0,
            )
            prepared.pieces.append(number)
            if prepares:
                prepared.stamp = stamp
                self._holdings.pop(given.holder, None)
            self.prepared[transaction] = prepared
        finally:
            prepared.is_busy = False
        return stamp

    def finish(self, transaction: bytes, commit_ts: int, may_block: bool = False) -> int:
        """Writes the transaction's versions at `commit_ts`, or discards it (0). One call finishes one piece: repeat it
        while the transaction is in `prepared`. It returns 0 if the transaction is not there."""
        prepared = self.prepared.get(transaction)
        if prepared is None:
            return 0
        if prepared.is_busy:
            raise MustWait
        prepared.is_busy = True
        try:
            key = _prepared_key(transaction)
            count = 1 if commit_ts else len(prepared.pieces)
            keys = [key + number.to_bytes(4, "big") for number in prepared.pieces[:count]]
            late = self._late_versions(keys[0], commit_ts, may_block) if commit_ts else b""
            if is_last := count == len(prepared.pieces):
                keys += [key, *(self._gates(key, may_block) if commit_ts and self.group == ROOT else ())]
            stamp = self._leading.append(
                late + encode([(key, None) for key in keys], self._slot),
                commit_ts,
                may_block,
                holding=prepared.holding,
                finishes=is_last,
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
        first_key = spans(part.writes)[0][0] if part.flags & BY_RANGES else b""
        return encode_range(b"\xff", commit_ts.to_bytes(8, "big") + first_key, LATE_SLOT) + part.writes + _END_OF_LATE

    def _gates(self, key: bytes, may_block: bool) -> list[bytes]:
        return [gate for gate, _, _ in decode((self.get(key, may_block) or b"")[_HEADER.size :])]

    def _find_prepared(self) -> None:
        stamp = anchor = 0
        for key, value in self.rows(PREPARED):
            transaction, number = key[2 : 2 + key[1]], key[2 + key[1] :]
            if not number:
                stamp, anchor = _HEADER.unpack_from(value)
                continue
            part = decode_part(value)
            if (prepared := self.prepared.get(transaction)) is None:
                prepared = self.prepared[transaction] = Prepared(
                    anchor, Holding(self.engine, 0, True, not part.holder), stamp
                )
            prepared.pieces.append(int.from_bytes(number, "big"))
            self._leading.hold(prepared.holding, _claimed(part), stamp)


def prepared_stamps(rows: Iterable[tuple[bytes, bytes]]) -> list[int]:
    """Prepared.stamp of each transaction in a scan of the keyspace PREPARED."""
    return [_HEADER.unpack_from(value)[0] for key, value in rows if len(key) == 1 + key[0]]


def _prepared_key(transaction: bytes) -> bytes:
    return PREPARED + bytes((len(transaction),)) + transaction


def _checks(part: Part) -> Checks:
    if part.holder and not part.flags & HAS_CLAIMS:  # all that it writes was claimed elsewhere, by another rule
        return Checks(part.since, part.reads, part.writes, True, 0, part.trees)
    validates_writes, only_locks = part.flags & VALIDATES_WRITES != 0, part.flags & ONLY_LOCKS != 0
    return Checks(part.since, part.reads, part.writes, validates_writes, part.holder, part.trees, only_locks)


def _without_locks(part: Part) -> Part:
    """The locks of an optimistic transaction go to its first piece. From then on it is like any other."""
    return part._replace(holder=0, flags=part.flags & ~(ONLY_LOCKS | HAS_CLAIMS))


def _claimed(part: Part) -> Checks:
    writes = part.writes
    if part.flags & BY_RANGES:
        writes = b"".join([encode_range(start, stop) for start, stop in spans(writes)])
    return Checks(part.since, part.reads, writes, False)
