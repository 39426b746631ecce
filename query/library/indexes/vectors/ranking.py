"""The search: row keys by a lower bound of their distance.

It begins with the lists whose gaps are within the margin of their set. These are few for a query amid a cluster, and
many for one that is unlike all rows. A filter or a large LIMIT makes the executor take many rows, and their
neighbourhood is wider, so further lists are added as it goes on; in the end all are. Such a list may have a row with a
lower bound than the last, which then comes next.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from functools import lru_cache
from typing import TYPE_CHECKING

from phantomdb.core._ext.storage.transactions import TransactionKeySpace
from phantomdb.query import context
from phantomdb.query._ext.rows import pieces_of
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.library._ext.search import Candidates
from phantomdb.query.library.indexes.vectors.centres import (
    LISTS,
    POINTERS,
    SETS,
    CentreSet,
    PackedSets,
    centre_name,
    codec_for,
)

if TYPE_CHECKING:
    from phantomdb.query._ext.rows import EntryReader
    from phantomdb.query.indexes.keys import OrderedKeys
    from phantomdb.query.library._ext.search import Centres
    from phantomdb.query.library.indexes.vectors.classes import VectorClass

DEVIATIONS = 1.9  # between an estimate and its bound, as RaBitQ's authors choose it
USUAL_EF_SEARCH = 40
CODES_PER_ROW = 80  # of each set are scanned at least, for each row that is taken; reading the row costs far more
SMALL_STEP = 1.25  # by which the lists are multiplied until they have so many
FIRST_ROWS = 128  # are taken from the first lists. For each fourfold number of rows the lists are doubled.


def nearest(
    reader: EntryReader, keys: OrderedKeys, operator_class: VectorClass, dimensions: int, query: object
) -> Iterator[tuple[float, bytes]]:
    """(bound, row key) for each row that has a distance from the query."""
    point = operator_class.point(query)
    if point is None or len(point) != 4 * dimensions:  # the operator gives NaN, or raises its error
        return
    if reader.core is not None:
        TransactionKeySpace(reader.core, ROWS_PREFIX).cover(keys.prefix_of([POINTERS]), keys.stop)
    effort, least_lists = _settings(reader)
    codec = codec_for(dimensions)
    candidates = Candidates(codec, point, operator_class.is_product, DEVIATIONS + math.log2(effort) / 2)
    if reader.group is None:
        packed = pieces_of(reader, keys.prefix_of([SETS]), PackedSets.of, is_validated=False)
    else:
        packed = reader.group.common_pieces(PackedSets.of)
    sets = [pair for piece in packed for pair in piece.sets]
    lists = [_Lists(keys, stored, centres, operator_class, point) for stored, centres in sets]
    bound_of, taken, limit = operator_class.bound, 0, FIRST_ROWS
    while lists:
        for item in lists:
            count = max(math.ceil(item.probes * effort), least_lists)
            while item.added < item.centres.count and (item.added < count or item.entry_count < CODES_PER_ROW * limit):
                numbers = item.take(max(count, math.ceil(item.added * SMALL_STEP)))
                pieces = [pieces_of(reader, item.prefixes[number], codec, False) for number in numbers]
                item.entry_count += candidates.add(item.centres, numbers, pieces, item.stretch)
        lists, effort = [item for item in lists if item.added < item.centres.count], effort * math.sqrt(2)
        for between_points, row_key in candidates:
            yield bound_of(between_points, query), row_key
            taken += 1
            if taken == limit and lists:
                limit *= 2
                break


class _Lists:
    """The lists of one set, in the order in which a search adds them. It begins with `probes` of them."""

    __slots__ = ("added", "centres", "entry_count", "order", "prefixes", "probes", "stretch")

    def __init__(
        self, keys: OrderedKeys, stored: CentreSet, centres: Centres, operator_class: VectorClass, point: bytes
    ) -> None:
        self.centres, self.stretch, self.added = centres, operator_class.stretch(stored, point), 0
        self.entry_count = 0
        self.prefixes = _prefixes(keys, stored.name, stored.count)
        self.order, self.probes = centres.order_for(point, operator_class.is_product, stored.margin)

    def take(self, count: int) -> list[int]:
        """The numbers of the lists that have to be added so that the nearest `count` are."""
        numbers = self.order[self.added : count]
        self.added += len(numbers)
        return numbers


@lru_cache(maxsize=256)
def _prefixes(keys: OrderedKeys, name: bytes, count: int) -> list[bytes]:
    """The prefix of each list of a set."""
    return [keys.prefix_of([LISTS + centre_name(name, number)]) for number in range(count)]


def _settings(reader: EntryReader) -> tuple[float, int]:
    """(how much wider than usual the search is, the least number of lists)"""
    configuration = reader.group or context.current().configuration
    if configuration is None:
        return 1.0, 1
    ef_search = int(configuration.show("hnsw.ef_search") or USUAL_EF_SEARCH)
    return max(ef_search / USUAL_EF_SEARCH, 1.0), int(configuration.show("ivfflat.probes") or 1)
