"""The change feed of rows on a node whose tables may be sharded.

    position ------------------ T, a snapshot of this node
       root    17      23
       group 0     20  23   26        each is asked for its commits in (position, T], as a read at T
       group 8     20           29    --> 17, 20, 23, 26, 29, each with its writes from all

A read at T leaves no commit at or below T to come, so the order is final. Until a table is sharded, the root's own
cursor does all the work. The groups are not asked for a reader that wants only tables of the root, so it goes on while
one of them is down. A commit that moves rows gives only what it has changed (moved_rows.py).

The pieces of a large commit (changes.py) are merged by key. Such a commit and the pages lie in collections that may
spill.
"""

from __future__ import annotations

import heapq
import threading
import time
from contextlib import suppress
from functools import partial
from itertools import groupby
from operator import itemgetter
from typing import TYPE_CHECKING, cast

import msgspec

from phantomdb.core._ext.storage.engine import KeySpace, Snapshot
from phantomdb.core._ext.storage.sharding import encode_range, rules_state
from phantomdb.core.errors import DatabaseClosed, FeedLost, InvalidArgument, SnapshotTooOld
from phantomdb.core.storage.sharding.changes import (
    WRITE_BYTES,
    Changes,
    Commit,
    Page,
    Piece,
    in_key_order,
    in_pieces,
    size_of,
    too_large,
)
from phantomdb.core.storage.sharding.messages import Read, Write, encode_request
from phantomdb.core.storage.sharding.moved_rows import is_of_copies, moved_ids, real_changes
from phantomdb.core.storage.sharding.pages import groups_of
from phantomdb.core.storage.sharding.router import ALL_HASH_SLOTS, ROOT, HashSlotsMoved
from phantomdb.core.storage.sharding.rules import ID_BYTES, TABLES

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Container, Iterable, Iterator

    from phantomdb.core._ext.storage.engine import FeedCursor
    from phantomdb.core.storage.feed import NewBatch
    from phantomdb.core.storage.sharding.routing import Routing
    from phantomdb.core.storage.store import Store

ROUND_S = 0.005  # from a round with commits to the next: under load each then serves many
_EVERYTHING = TABLES, bytes((TABLES[0] + 1,))
_ASKED = encode_range(*_EVERYTHING)
_decode_page = msgspec.msgpack.Decoder(Page).decode
_decode_piece = msgspec.msgpack.Decoder(Piece).decode


class _Source:
    """The page that a group or the root has given last."""

    __slots__ = ("at", "commits", "hash_slots", "reached")

    def __init__(self, hash_slots: int, reached: int) -> None:
        self.hash_slots, self.reached = hash_slots, reached
        self.commits: list[Commit] = []
        self.at = 0  # the commits before it are used up

    @property
    def first(self) -> Commit | None:
        return self.commits[self.at] if self.at < len(self.commits) else None

    def rest(self) -> Iterator[Commit]:
        return map(self.commits.__getitem__, range(self.at, len(self.commits)))


class _UnmovedIds:
    """The ids that a reader wants of a commit, less those that it has `moved`."""

    def __init__(self, wanted: Container[bytes]) -> None:
        self._wanted, self.moved = wanted, set[bytes]()

    def __contains__(self, prefix: object) -> bool:
        return prefix not in self.moved and prefix in self._wanted


class ShardedFeed:
    """Implements feed.Feed. `open_own` opens the root's cursor at `from_ts`; for the rest see open_feed()."""

    def __init__(
        self,
        store: Store,
        from_ts: int | None,
        batch_bytes_max: int,
        open_own: Callable[[], FeedCursor],
        wanted: Callable[[int], Collection[int] | None],
        prefixes: Container[bytes],
        new_batch: NewBatch,
    ) -> None:
        self._store, self._engine, self._batch_bytes_max = store, store.engine, batch_bytes_max
        self._wanted, self._prefixes, self._new_batch = wanted, prefixes, new_batch
        self._rows = KeySpace(store.engine, TABLES[0])
        self._root = Changes(store)
        self._sources: dict[int, _Source] = {}
        self._kept: Snapshot | None = None  # keeps the versions that the next round may need
        self._kept_before: Snapshot | None = None  # the same for this round, until its commits are returned
        self._changed, self._is_watching = threading.Event(), False
        self._next_round_s = 0.0
        self._is_closed = False
        self.fetch_count = 0  # upcoming() only shrinks while this stays the same
        with self._rows.snapshot_at(0) as snapshot:
            self.position_ts = self._until = snapshot.timestamp if from_ts is None else min(from_ts, snapshot.timestamp)
            self._own = None if self._routing() else open_own()
            if self._own is None:
                with suppress(SnapshotTooOld):  # the logs may still have what follows
                    self._kept = self._rows.snapshot_at(self.position_ts)
            elif from_ts is None:
                self.position_ts = self._until = self._own.position_ts
        if self._own is None and from_ts is not None:  # so that FeedLost is raised now
            self._begin_round()

    def _routing(self) -> Routing | None:
        """Returns the engine's routing, or None while the root's log has all commits so far, each in one entry."""
        engine = self._engine
        return engine.routing if engine.has_rules or rules_state(engine)[0] > self.position_ts else None

    def close(self) -> None:
        self._is_closed = True
        self._changed.set()
        for held in (self._own, self._kept, self._kept_before):
            if held is not None:
                held.close()
        self._own = self._kept = self._kept_before = None

    def wait(self, timeout_ms: int) -> None:
        if self._own is not None:
            self._own.wait(timeout_ms)
        elif (routing := self._engine.routing) and self.position_ts >= self._until:
            if not self._is_watching:
                self._is_watching = True
                routing.router.watch(self.position_ts, self._changed)
            self._changed.wait(timeout_ms / 1000)

    def hurry(self) -> None:
        """Ends wait(), because this node has a newer snapshot. Thread-safe."""
        self._changed.set()

    def next_batch(self, *, begins_round: bool = True) -> tuple[int, list[Write]] | None:
        if (own := self._own) is not None:
            commit = own.next_batch()
            if self._routing() is None:  # asked afterwards: a rule comes before what it shards
                self.position_ts = self._until = own.position_ts if commit is None else commit[0]
                return commit
            own.close()
            self._own = None
        if self._is_closed:
            raise DatabaseClosed("the feed is closed")
        commit = self._next_of_round()
        if commit is None and begins_round:
            self._begin_round()
            commit = self._next_of_round()
        return commit

    def upcoming(self) -> Iterator[Write]:
        """Yields the writes of the commits that are fetched but not returned yet, the earliest first."""
        for _, writes in heapq.merge(*[source.rest() for source in self._sources.values()], key=itemgetter(0)):
            if writes is None:
                return
            yield from () if is_of_copies(writes) else writes

    def _begin_round(self) -> None:
        if self._changed.is_set():
            self._changed, self._is_watching = threading.Event(), False
        if (pause_s := self._next_round_s - time.monotonic()) > 0:
            time.sleep(pause_s)
        snapshot = self._rows.snapshot_at(0)
        if snapshot.timestamp <= self._until:
            snapshot.close()
            return
        self._until, began_s = snapshot.timestamp, time.monotonic()
        self._kept_before, self._kept = self._kept, snapshot
        self._fetch()
        if any(source.first for source in self._sources.values()):
            self._next_round_s = began_s + ROUND_S

    def _next_of_round(self) -> tuple[int, list[Write]] | None:
        while self.position_ts < self._until:
            if not self._sources or self._due():
                self._fetch()
            elif firsts := {group: first for group, source in self._sources.items() if (first := source.first)}:
                timestamp = min(map(itemgetter(0), firsts.values()))
                parts = {group: writes for group, (its, writes) in firsts.items() if its == timestamp}
                try:
                    writes = self._changes_of(timestamp, self._joined(timestamp, parts))
                except HashSlotsMoved:
                    self._sources = {}
                    continue
                for group in parts:  # only now: after an error the next call meets the same commit
                    self._sources[group].at += 1
                self.position_ts = timestamp
                if writes:
                    return timestamp, writes
            else:
                self.position_ts = self._until
        if self._kept_before is not None:
            self._kept_before.close()
            self._kept_before = None
        return None

    def _due(self) -> dict[int, _Source]:
        """Returns the sources whose commits are used up before the end of the round."""
        return {
            group: source
            for group, source in self._sources.items()
            if source.reached < self._until and source.at == len(source.commits)
        }

    def _joined(self, timestamp: int, parts: dict[int, list[Write] | None]) -> list[Write]:
        """Returns the writes of one commit, from its parts by group. Raises FeedLost if they are too large."""
        if None not in parts.values():
            return _merged(cast("list[list[Write]]", list(parts.values())))
        ids = _UnmovedIds(self._prefixes)
        streams = [
            in_pieces(partial(self._piece, group, timestamp), *_EVERYTHING, ids)
            if part is None
            else sorted(_merged([part, []]), key=in_key_order)
            for group, part in parts.items()
        ]

        def distinct() -> Iterator[Write]:
            for write, _ in groupby(heapq.merge(*streams, key=in_key_order)):
                if write[2] is not None:
                    ids.moved |= moved_ids([write])
                elif write[0][:ID_BYTES] in ids.moved:
                    continue
                yield write

        return self._collected(distinct())

    def _piece(self, group: int, timestamp: int, start: bytes, stop: bytes) -> Piece:
        if group == ROOT:
            return self._root.piece(timestamp, start, stop)
        assert self._engine.routing is not None
        hash_slots = self._sources[group].hash_slots
        request = encode_request(Read.PIECE, hash_slots, self._until, timestamp, encode_range(start, stop))
        try:
            return _decode_piece(self._engine.routing.router.read([(group, request)])[0])
        except InvalidArgument:  # a node of 0.4.0 has become the leader, and has to be asked for the whole commit
            raise HashSlotsMoved from None

    def _collected(self, writes: Iterable[Write]) -> list[Write]:
        batch, size = cast("list[Write]", self._new_batch()), 0
        for write in writes:
            batch.append(write)
            if (size := size + WRITE_BYTES + len(write[0]) + len(write[1] or b"")) > self._batch_bytes_max:
                raise too_large()
        return batch

    def _changes_of(self, timestamp: int, writes: list[Write]) -> list[Write]:
        """Returns the writes that the reader gets of a commit. Raises FeedLost if they are too large, or their versions
        are gone."""
        if is_of_copies(writes):
            return []
        if not moved_ids(writes):
            if size_of(writes) > self._batch_bytes_max:
                raise too_large()
            return writes
        try:
            return self._collected(real_changes(self._rows, timestamp, writes, self._wanted(self._until)))
        except SnapshotTooOld:
            raise FeedLost from None

    def _fetch(self) -> None:
        """Asks all sources whose commits are used up."""
        routing, until = self._engine.routing, self._until
        assert routing is not None
        self.fetch_count += 1
        routing.rules.hash_slots_of(*_EVERYTHING, until)  # waits for large transactions to arrive in the root
        wanted = self._wanted(until)
        owners = routing.router.owners() if routing.rules.any_sharded(wanted, self.position_ts) else b""
        hash_slots = {ROOT: 0} | (groups_of(ALL_HASH_SLOTS, owners) if owners else {})
        if hash_slots != {group: source.hash_slots for group, source in self._sources.items()}:
            self._sources = {group: _Source(own, self.position_ts) for group, own in hash_slots.items()}
        due = self._due()
        requests = [
            (group, encode_request(Read.CHANGES, source.hash_slots, until, source.reached, _ASKED))
            for group, source in due.items()
            if group != ROOT
        ]
        try:
            answers = routing.router.read(requests) if requests else []
        except HashSlotsMoved:
            return
        for (group, _), answer in zip(requests, answers, strict=True):
            self._keep(due[group], _decode_page(answer))
        if root := due.get(ROOT):
            self._keep(root, self._root.between(TABLES[0], root.reached, until, self._engine.visible_timestamp))

    def _keep(self, source: _Source, page: Page) -> None:
        commits = cast("list[Commit]", self._new_batch())
        for commit in page.commits:
            commits.append(commit)
        source.reached, source.commits, source.at = page.reached, commits, 0


def _merged(parts: list[list[Write]]) -> list[Write]:
    """Joins the parts of one commit.

    Each part has the commit's range deletes, so the result has them once, before all writes that they spare. What was
    written before a split may come from both halves."""
    if len(parts) == 1:
        return parts[0]
    ranges: dict[Write, None] = {}
    writes: dict[bytes, Write] = {}
    for part in parts:
        spared: list[Write] = []
        for write in part:
            start, _, stop = write
            if stop is None:
                spared.append(write)
            else:
                ranges[write] = None
                spared = [earlier for earlier in spared if not start <= earlier[0] < stop]
        writes.update([(write[0], write) for write in spared])
    return [*ranges, *writes.values()]
