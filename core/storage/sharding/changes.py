"""One store's share of the change feed. It answers for any span of time, and holds nothing between two requests.

Commits come in pages. Of a commit that is larger than a page, a page has only the timestamp. The reader then asks for
its writes piece by piece, in key order, so any replica can go on where another has stopped.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.core._ext.storage.engine import Versions
from phantomdb.core._ext.storage.sharding import logged_changes
from phantomdb.core.errors import CorruptionError, FeedLost, StorageError
from phantomdb.core.storage.sharding.messages import Write
from phantomdb.core.storage.sharding.rules import AREA_BYTES

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store

Commit = tuple[int, list[Write] | None]  # None: it is read in pieces

WRITE_BYTES = 300  # what a write counts besides its key and value, as in the engine
PAGE_BYTES = 8 << 20  # of a page or a piece; the groups share them, by their hash slots
PLACES = 32  # in the log, at which readers are likely to go on


class Page(NamedTuple):
    reached: int  # the commits are complete up to this timestamp
    commits: list[Commit]


class Piece(NamedTuple):
    range_deletes: list[Write]  # all of the commit; they spare its writes
    writes: list[Write]
    next_key: bytes | None  # internal; None after the last piece


class Changes:
    """Reads the commits of one store from its log, or else from its versions. Thread-safe. A group's
    instance is good for one term as leader, since the log may be cut afterwards."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._places: dict[int, tuple[int, int]] = {}  # by the timestamp before them; replaced as a whole

    def between(self, prefix: int, after: int, until: int, last: int, share: float = 1, whole_bytes: int = 0) -> Page:
        """Returns the commits in (after, until], or the first of them. Commits up to the size of a page, or up to
        `whole_bytes`, have their writes.

        The caller has made sure that no more will come, and that the entries up to `last` have them all. Raises
        FeedLost if the commits are gone."""
        if last <= after:
            return Page(until, [])
        engine, page_bytes = self._store.engine, int(PAGE_BYTES * share)
        whole_bytes = whole_bytes or page_bytes
        if self._is_logged(after, until):
            places = self._places
            place = places.get(max([ts for ts in places if ts <= after], default=0), (0, 0))
            try:
                reached, commits, place = logged_changes(
                    engine, prefix, after, until, last, place, page_bytes, whole_bytes
                )
            except (FeedLost, StorageError, CorruptionError):  # a file has gone meanwhile
                pass
            else:
                if self._is_logged(after, until):
                    self._places = dict([*places.items(), (reached, place)][-PLACES:])
                    return Page(reached, commits)
        return Page(*Versions(engine, *_bounds(prefix), after, until).window(share, list, whole_bytes))

    def _is_logged(self, after: int, until: int) -> bool:
        store = self._store
        return after >= (store.log_complete_from_ts if store.replica is None else store.replica.start) and not any(
            after < ts <= until for ts, _, _ in store.engine.ingests
        )

    def piece(self, timestamp: int, start: bytes, stop: bytes, share: float = 1) -> Piece:
        """Returns a commit's first writes to these internal keys. Raises FeedLost if its versions are gone."""
        versions = Versions(self._store.engine, start, stop, timestamp - 1, timestamp)
        return Piece([write for _, write in versions.range_deletes()], *versions.take(int(PAGE_BYTES * share)))

    def commits(self, prefix: int, after: int, until: int) -> Iterator[tuple[int, Iterable[Write]]]:
        """Yields all commits of this process's own store up to a snapshot that the caller holds."""
        while after < until:
            after, commits = self.between(prefix, after, until, self._store.engine.visible_timestamp)
            for timestamp, writes in commits:
                yield timestamp, writes or in_pieces(partial(self.piece, timestamp), *_bounds(prefix))


def _bounds(prefix: int) -> tuple[bytes, bytes]:
    return bytes((prefix,)), bytes((prefix + 1,))


def in_pieces(
    piece_of: Callable[[bytes, bytes], Piece], start: bytes, stop: bytes, ids: Container[bytes] | None = None
) -> Iterator[Write]:
    """Yields the range deletes of a large commit, and then its writes to these internal keys, both in order. No piece
    begins in a table or index that is not among the `ids`."""
    range_deletes, writes, key = piece_of(start, stop)
    yield from sorted(range_deletes, key=in_key_order)
    yield from writes
    while key is not None:
        if ids is not None and key[1:AREA_BYTES] not in ids:
            key = (int.from_bytes(key[:AREA_BYTES]) + 1).to_bytes(AREA_BYTES)
        _, writes, key = piece_of(key, stop) if key < stop else Piece([], [], None)
        yield from writes


def in_key_order(write: Write) -> tuple[bool, bytes, bytes | None]:
    """The sort key of the writes of a large commit."""
    return write[2] is None, write[0], write[2]


def size_of(writes: Iterable[Write]) -> int:
    return sum(WRITE_BYTES + len(key) + len(value or b"") for key, value, _ in writes)


def too_large() -> FeedLost:
    return FeedLost("a commit is too large for the change feed; read a snapshot and watch from its timestamp")
