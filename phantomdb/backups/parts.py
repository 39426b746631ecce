"""The parts of a base. Those of sharded tables are written where the rows are, if that node reaches the place.

    the root's keys      part 0, 1                    by the writer
    hash slots 0-15      part 2,    4,    6           by the leader of their group, one Order at a time
    hash slots 16-31     part    3,    5

Each line is a *run* in the order of keys, and a restore merges the runs. An Order gives the same file on any node, so
the writer carries out those that get no answer, whatever has become of them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import chain
from typing import TYPE_CHECKING

import msgspec

from phantomdb.backups.files import PART, File, Label, Part, encoded, file_named, read_label
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.errors import InvalidArgument, SnapshotTooOld
from phantomdb.core.storage.commits import KEYSPACES, snapshot_of
from phantomdb.core.storage.limits import FORMAT_OF_LARGE_VALUES
from phantomdb.core.storage.sharding import rules
from phantomdb.query.catalog.keys import ID_BYTES, ROWS_PREFIX, id_range

if TYPE_CHECKING:
    from phantomdb.backups.places import Place
    from phantomdb.core.storage.store import Store

Pair = tuple[bytes, bytes]
PAIR_BYTES = 50  # what a pair counts besides its key and value


class Order(msgspec.Struct, frozen=True, array_like=True):
    """Asks for the next part of a run: the keys of sharded tables in some hash slots, from `start` on."""

    place: str  # its name
    claim: File  # of the writer; a node that cannot read it has another place of that name
    file: File
    label: Label
    snapshot: int
    hash_slots: int
    start: bytes
    most_bytes: int


class Written(msgspec.Struct, frozen=True, array_like=True):
    size: int  # of the file
    rest: bytes | None  # the start of the run's next part; None: this was the last


AskGroups = Callable[[Sequence[Order]], Sequence[Written | None]]  # all at once; None: an order may have been dropped


def sharded_ids(store: Store, timestamp: int) -> list[int]:
    """Returns the tables and indexes that get runs by hash slots, ascending. There are none while the cluster may have
    a node that could not go on with such a base."""
    if store.engine.routing is None or store.allowed_format() < FORMAT_OF_LARGE_VALUES:
        return []
    with KeySpace(store.engine, rules.PREFIX).snapshot_at(timestamp) as stored:
        return [int.from_bytes(key) for key, rule in stored.scan() if len(key) == ID_BYTES and rule]


def root_parts(store: Store, timestamp: int, sharded: Sequence[int], most_bytes: int) -> Iterator[Part]:
    """Yields the run of all keys but those with these ids."""
    for prefix in KEYSPACES:
        edges = [None, *chain.from_iterable(map(id_range, sharded if prefix == ROWS_PREFIX else ())), None]
        with KeySpace(store.engine, prefix).snapshot_at(timestamp) as snapshot:
            pairs = chain.from_iterable(map(snapshot.scan, edges[::2], edges[1::2]))
            while taken := _take(pairs, most_bytes)[0]:
                yield Part(prefix, taken)


def part_of(store: Store, order: Order) -> tuple[Part, bytes | None]:
    """Returns the content of an order's file, and Written.rest."""
    with snapshot_of(store, order.snapshot) as snapshot:
        if (routing := store.engine.routing) is None or snapshot.timestamp != order.snapshot:
            raise SnapshotTooOld("this node has not reached the snapshot of the backup")

        def scan(start: bytes, stop: bytes) -> Iterator[Pair]:
            with routing.fetching.confined(rules.TABLES + start, rules.TABLES + stop, order.hash_slots):
                return snapshot.scan(start, stop)

        ranges = map(id_range, sharded_ids(store, order.snapshot))
        scans = (scan(max(start, order.start), stop) for start, stop in ranges if stop > order.start)
        pairs, is_full = _take(chain.from_iterable(scans), order.most_bytes)
    return Part(ROWS_PREFIX, pairs), pairs[-1][0] + b"\0" if is_full else None


def carry_out(store: Store, place: Place, order: Order) -> Written:
    """Writes a part for the writer on another node. Raises StorageError, also if the place lacks that one's claim."""
    if order.file.kind != PART or any(file_named(file.name) != file for file in (order.claim, order.file)):
        raise InvalidArgument("malformed order for a part of a backup")
    read_label(place, order.claim)
    part, rest = part_of(store, order)
    file, data = encoded(order.file, order.label, part)
    place.write(file.name, data)
    return Written(file.size, rest)


def _take(pairs: Iterator[Pair], most_bytes: int) -> tuple[list[Pair], bool]:
    """Returns the next pairs, and whether they fill a part."""
    taken: list[Pair] = []
    for pair in pairs:
        taken.append(pair)
        if (most_bytes := most_bytes - PAIR_BYTES - len(pair[0]) - len(pair[1])) <= 0:
            return taken, True
    return taken, False
