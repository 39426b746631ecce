"""A scan of sharded keys: those of each group come page by page, and the engine merges them."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping, Sequence
from functools import partial

from msgspec import Struct

from phantomdb.core._ext.storage.sharding import decode, encode, encode_range
from phantomdb.core.storage.sharding.messages import Read, decode_page, encode_page, encode_request
from phantomdb.core.storage.sharding.router import HASH_SLOT_COUNT, Router, again
from phantomdb.core.support import traffic

FIRST_ROWS = 256  # of each group's first page, unless the scan has a limit
MOST_ROWS = 65_536  # a page of that many usually ends at its limit of bytes
GROWTH = 4
SPARE_ROWS = 16


def groups_of(hash_slots: int, owners: bytes) -> dict[int, int]:
    """Returns, for each group that owns some of these hash slots, the ones that it owns."""
    if hash_slots & hash_slots - 1 == 0:
        return {owners[hash_slots.bit_length() - 1]: hash_slots} if hash_slots else {}
    groups: dict[int, int] = {}
    for hash_slot in range(HASH_SLOT_COUNT):
        if hash_slots >> hash_slot & 1:
            groups[owners[hash_slot]] = groups.get(owners[hash_slot], 0) | 1 << hash_slot
    return groups


def read(router: Router, requests: Sequence[tuple[int, bytes]]) -> list[bytes]:
    """Router.read(), as a trip of the calling thread's statement."""
    answers = router.read(requests)
    traffic.note([group for group, _ in requests], sum([len(one) for _, one in requests]) + sum(map(len, answers)))
    return answers


def page_request(start: bytes, stop: bytes, is_reverse: bool, hash_slots: int, snapshot: int, rows: int) -> bytes:
    return encode_request(
        Read.PAGE_BACKWARDS if is_reverse else Read.PAGE, hash_slots, snapshot, rows, encode_range(start, stop)
    )


class _Source:
    __slots__ = ("edge", "group", "hash_slots", "pages")

    def __init__(self, group: int, hash_slots: int, edge: bytes) -> None:
        self.group, self.hash_slots = group, hash_slots
        self.edge: bytes | None = edge  # the bound that has moved; None: all rows have come
        self.pages: deque[bytes] = deque()


class _Fetcher(Struct):
    """Gives one group's next page. A scan of several groups reaches Pages.expect() through it."""

    pages: Pages
    source: _Source

    def __call__(self) -> bytes:
        return self.pages.next_page(self.source)


class Pages:
    """The pages of one scan.

    When one group's pages are used up, all groups that have none in reserve are asked: hashed keys run out everywhere
    at about the same time, so one trip serves all. `first` has the answers that some groups have given already, by
    their hash slots. `before_trip` is called before each trip, and may raise."""

    def __init__(
        self,
        router: Router,
        hash_slots: int,
        start: bytes,
        stop: bytes,
        is_reverse: bool,
        limit: int | None,
        snapshot: int,
        first: Mapping[int, bytes] | None = None,
        before_trip: Callable[[], None] = lambda: None,
    ) -> None:
        self._router, self._snapshot, self._before_trip = router, snapshot, before_trip
        self._start, self._stop, self._is_reverse = start, stop, is_reverse
        self._owners = router.owners()
        self._sources = [
            _Source(group, own, stop if is_reverse else start)
            for group, own in groups_of(hash_slots, self._owners).items()
        ]
        self.groups = [source.group for source in self._sources]
        for source in self._sources:
            if first and source.hash_slots in first:
                self._take(source, first[source.hash_slots])
        self._rows = FIRST_ROWS
        if limit is not None:  # a group's share, and as much again for chance
            limit += is_reverse  # a reader that goes backwards looks one row ahead
            self._rows = max(1, min(limit, 2 * limit // len(self._sources) + SPARE_ROWS, MOST_ROWS))

    def expect(self, row_count: int) -> None:
        """Makes the next pages small, for a reader that will probably stop after so many rows."""
        self._rows = min(self._rows, row_count + SPARE_ROWS)

    def fetchers(self) -> list[Callable[[], bytes]]:
        """Returns a function for each group that gives the group's next page, and an empty page at the end."""
        return [_Fetcher(self, source) for source in self._sources]

    def next_page(self, source: _Source) -> bytes:
        while not source.pages and source.edge is not None:
            self._fetch([other for other in self._sources if not other.pages and other.edge is not None])
        return source.pages.popleft() if source.pages else b""

    def _fetch(self, sources: list[_Source]) -> None:
        self._before_trip()
        answers = again(partial(self._ask, sources))
        self._rows = min(max(GROWTH * self._rows, FIRST_ROWS), MOST_ROWS)
        for source, answer in zip(sources, answers, strict=True):
            self._take(source, answer)

    def _ask(self, sources: list[_Source]) -> list[bytes]:
        """Requests the next page of each source. A source whose group was split since the scan began has its rows in
        several groups."""
        owners = self._router.owners()
        shares = [
            {source.group: source.hash_slots} if owners == self._owners else groups_of(source.hash_slots, owners)
            for source in sources
        ]
        answers = iter(
            read(
                self._router,
                [
                    (group, self._request(source, hash_slots))
                    for source, its in zip(sources, shares, strict=True)
                    for group, hash_slots in its.items()
                ],
            )
        )
        return [self._merged([next(answers) for _ in its]) for its in shares]

    def _merged(self, answers: list[bytes]) -> bytes:
        """Merges the pages of several groups into one, which ends where the first of them ends."""
        if len(answers) == 1:
            return answers[0]
        pages, is_reverse = [*map(decode_page, answers)], self._is_reverse
        last = (max if is_reverse else min)([key for _, key in pages if key is not None], default=None)
        rows = sorted(
            [
                (key, value)
                for page, _ in pages
                for key, value, _ in decode(page)
                if last is None or (key >= last if is_reverse else key <= last)
            ],
            reverse=is_reverse,
        )
        return encode_page(encode(rows, 0), last)

    def _take(self, source: _Source, answer: bytes) -> None:
        rows, last_key = decode_page(answer)
        source.edge = last_key if last_key is None or self._is_reverse else last_key + b"\0"
        if rows:
            source.pages.append(rows)

    def _request(self, source: _Source, hash_slots: int) -> bytes:
        assert source.edge is not None
        start, stop = (self._start, source.edge) if self._is_reverse else (source.edge, self._stop)
        return page_request(start, stop, self._is_reverse, hash_slots, self._snapshot, self._rows)
