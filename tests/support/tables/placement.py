"""Where the keys of a table really lie."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest

import phantomdb
from phantomdb.core._ext.storage.sharding import LeadingEngine, decode
from phantomdb.core.storage.sharding.router import ROOT
from phantomdb.query.catalog.keys import id_range
from phantomdb.query.catalog.objects import Table
from tests.simulator.local_groups import LocalGroups


def table_of(db: phantomdb.Database, name: str) -> Table:
    table = db.queries.tables.catalogs.as_of(0).find_table("main", "public", name)
    assert table is not None
    return table


def keys_by_place(groups: LocalGroups, number: int) -> dict[int, list[bytes]]:
    """The keys with this id, without it, in each group that has some, and in the root."""
    start, stop = (b"t" + bound for bound in id_range(number))
    found = {}
    for group, participant in groups.participants.items():
        rows, _ = LeadingEngine(participant.engine, group).page(start, stop, False, 0, 0, 1 << 30, 1 << 30)
        if rows:
            found[group] = [key[len(start) :] for key, _, _ in decode(rows)]
    return found


def counts(db: phantomdb.Database, groups: LocalGroups, name: str, index: str = "") -> dict[int, int]:
    table = table_of(db, name)
    item = table.index(index) if index else table
    assert item is not None
    return {group: len(keys) for group, keys in keys_by_place(groups, item.id).items()}


def is_sharded(places: dict[int, int], total: int) -> bool:
    return ROOT not in places and len(places) == 4 and sum(places.values()) == total


def requests_of(groups: LocalGroups, work: Callable[[], object]) -> dict[str, int]:
    groups.requests.clear()
    work()
    return dict(groups.requests)


@contextmanager
def groups_asked(groups: LocalGroups) -> Iterator[set[int]]:
    """The groups that get any request of this thread meanwhile."""
    asked, ask, own = set[int](), groups._ask, threading.current_thread()

    def noting(kind: str, group: int, call: Callable[..., object]) -> object:
        if threading.current_thread() is own and group != ROOT:
            asked.add(group)
        return ask(kind, group, call)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(groups, "_ask", noting)
        yield asked
