"""The statement's side of a search: it asks all groups at once, or only its tenant's, and merges their row keys."""

from __future__ import annotations

import heapq
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from operator import add
from typing import TYPE_CHECKING

from msgspec import msgpack
from msgspec.structs import replace

from phantomdb.cluster.searches.messages import MOST_ROWS, Answer, Attachment, Declined, Request, Task
from phantomdb.core.errors import InvalidArgument
from phantomdb.core.storage.sharding.messages import Read
from phantomdb.core.storage.sharding.pushdown import ShardedRanges, add_reads
from phantomdb.core.storage.sharding.router import ALL_HASH_SLOTS, again
from phantomdb.core.storage.sharding.rules import TABLES
from phantomdb.query import context
from phantomdb.query._ext.rows import pieces_of
from phantomdb.query.catalog import codec
from phantomdb.query.indexes.groups import Counts
from phantomdb.query.indexes.method import IndexMethod, Part, Ranking, Search

if TYPE_CHECKING:
    from phantomdb.query._ext.rows import EntryReader
    from phantomdb.query.catalog.objects import Index, Table
    from phantomdb.query.indexes.keys import OrderedKeys

FIRST_SCANNED = 512  # row keys from each group
FIRST_RANKED = 32  # ... and the method's `extra_rows`
GROWTH = 8  # each request begins with the first row again, so one key in so many is sent twice
Ranked = Iterable[tuple[float, bytes]]
_decode_answer = msgpack.Decoder(Answer).decode


class InGroups:
    """Implements GroupSearch."""

    def __init__(self, method: IndexMethod, index: Index, table: Table, row_keys: OrderedKeys | None = None) -> None:
        self._method, self._index, self._table, self._row_keys = method, index, table, row_keys
        self._definition: Attachment | None = None

    def scan(
        self, reader: EntryReader, keys: OrderedKeys, parts: Sequence[Part], searches: Sequence[Search]
    ) -> Iterable[bytes] | None:
        searches, wanted = self._split(reader, searches)
        here = partial(self._method.scan, reader, keys, parts, searches)
        try:
            search = self._begin(Task.SCAN, reader, keys, searches, wanted)
            rows, _ = search.ranking(FIRST_SCANNED, lambda: ((0.0, row_key) for row_key in here() or ()))
        except Declined:
            return here()
        return (row_key for _, row_key in rows)

    def ranked(
        self, reader: EntryReader, keys: OrderedKeys, parts: Sequence[Part], order: Search, searches: Sequence[Search]
    ) -> Ranking:
        method, (searches, wanted) = self._method, self._split(reader, searches)
        here = partial(method.ranked, reader, keys, parts, order, searches)
        try:
            search = self._begin(Task.RANK, reader, keys, [order, *searches], wanted)
            if method.has_counts:
                search.count()
            return search.ranking(FIRST_RANKED + int(method.extra_rows), lambda: here().rows)
        except Declined:
            return here()

    def counts(self, reader: EntryReader, keys: OrderedKeys, order: Search) -> Counts | None:
        try:
            return self._begin(Task.COUNT, reader, keys, [order], ALL_HASH_SLOTS).count()
        except Declined:
            return None

    def _split(self, reader: EntryReader, searches: Sequence[Search]) -> tuple[Sequence[Search], int]:
        """Returns the method's searches, and the hash slots of the wanted rows."""
        if self._row_keys is None:
            return searches, ALL_HASH_SLOTS
        hash_slots, core = 0, reader.core
        if (routing := reader.engine.routing) is not None:
            start, stop = (TABLES + bound for bound in self._row_keys.range(searches[-1].values))
            snapshot = (reader.snapshot if core is None else core.snapshot_timestamp) & ~1
            hash_slots = routing.fetching.hash_slots_of(start, stop, snapshot)
        return searches[:-1], hash_slots & ALL_HASH_SLOTS or ALL_HASH_SLOTS

    def _begin(
        self, task: Task, reader: EntryReader, keys: OrderedKeys, searches: Sequence[Search], wanted: int
    ) -> _Search:
        core, method = reader.core, self._method
        common = method.common_prefix(keys)
        if (index := ShardedRanges.of(reader.engine, core, reader.snapshot, [self._index.id], common)) is None:
            raise Declined
        try:
            values = codec.encode(tuple([tuple(search.values) for search in searches]))
        except InvalidArgument:  # a value that has no stored form
            raise Declined from None
        if self._definition is None:
            calls = [(one.part, one.operator, tuple([item.type for item in one.arguments])) for one, _ in searches]
            self._definition = Attachment.of(codec.encode((replace(self._table, indexes=(self._index,)), tuple(calls))))
        attachments = [self._definition]
        if common is not None:
            attachments += pieces_of(reader, common, Attachment.of_entries, is_validated=False)
        configuration = context.current().configuration
        settings = {} if configuration is None else {name: configuration.show(name) for name in method.settings}
        request = Request(task, attachments, values, settings, tracks_reads=core is not None)
        return _Search(reader, index, request, wanted)


class _Search:
    """One run of a search. Its methods raise Declined, but not the rows of its Ranking."""

    def __init__(self, reader: EntryReader, index: ShardedRanges, request: Request, wanted: int) -> None:
        self._core, self._index, self._request, self._wanted = reader.core, index, request, wanted
        self._covered: set[bytes] = set()

    def count(self) -> Counts:
        """Sums the counts of all groups. Later requests carry the sums."""
        sums: Counts = {}
        for answer in self._ask(replace(self._request, task=Task.COUNT)):
            for name, counts in answer.counts.items():
                sums[name] = tuple(map(add, sums[name], counts)) if name in sums else counts
        self._request = replace(self._request, counts=sums)
        return sums

    def ranking(self, limit: int, here: Callable[[], Ranked]) -> Ranking:
        """Merges the rankings of all groups. `limit`: of each group's first answer. `here` gives the same rows without
        the groups' help."""
        answers = self._first(limit)
        rest = min([answer.rest for answer in answers if answer.rest is not None], default=None)
        return Ranking(_distinct(self._rounds(answers, limit, here)), rest)

    def _rounds(self, answers: list[Answer], limit: int, here: Callable[[], Ranked]) -> Ranked:
        """A round ends with the last row of a group that may have more, since its next may be the best of all."""
        while True:
            ends = {answer.rows[-1][1] for answer in answers if len(answer.rows) == limit}
            for row in heapq.merge(*[answer.rows for answer in answers]):
                yield row
                if row[1] in ends:
                    break
            else:
                return
            limit *= GROWTH
            try:
                answers = self._first(limit)
            except Declined:
                break
        yield from here()

    def _first(self, limit: int) -> list[Answer]:
        if limit > MOST_ROWS:
            raise Declined
        return self._ask(replace(self._request, limit=limit))

    def _ask(self, request: Request) -> list[Answer]:
        answers = self._send(replace(request, attachments=[Attachment(item.digest) for item in request.attachments]))
        if any(answer.lacks_attachment for answer in answers):
            answers = self._send(request)
        if self._core is not None:
            for reads in {answer.reads for answer in answers} - self._covered:
                self._covered.add(reads)
                add_reads(self._core, reads)
        return answers

    def _send(self, request: Request) -> list[Answer]:
        def ask() -> list[bytes]:
            shares = self._index.shares(ALL_HASH_SLOTS if request.task is Task.COUNT else self._wanted)
            return self._index.ask(
                Read.SEARCH, [(share, msgpack.encode(replace(request, writes=share.writes))) for share in shares]
            )

        answers = again(ask)
        if not all(answers):
            raise Declined
        return list(map(_decode_answer, answers))


def _distinct(rows: Ranked) -> Iterator[tuple[float, bytes]]:
    seen: set[bytes] = set()
    for row in rows:
        if row[1] not in seen:
            seen.add(row[1])
            yield row
