"""Temporary tables, views, sequences and functions: objects that exist only in the catalog of one session.

    catalog of the store   +   schema pg_temp of the session   =   what the session sees

They are never saved. So other sessions neither see them nor bind statements again because of them, and they cause no
conflicts with other commits. Their rows are in the store like all others, under ids that only the session knows. A row
of upkeep (core/catalog/keys.py) records these ids, so that the next opening of the database removes what a crash has
left behind. The row names the worker that has the session, if any, so that the owner can do that when it loses one.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from phantomdb.core._ext.storage.keyspace import KeySpace
from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.keys import (
    CATALOG_PREFIX,
    UPKEEP,
    after,
    counter_key,
    id_range,
    restart_key,
    statistics_key,
    upkeep_key,
)
from phantomdb.core.catalog.objects import TEMPORARY_SCHEMA, CatalogObject, Schema, Table
from phantomdb.core.plans import plan
from phantomdb.core.plans.rewrite import walk

if TYPE_CHECKING:
    from phantomdb.core.tables.rows import RowTransaction, TableStore

Objects = tuple[CatalogObject, ...]


class TemporaryObjects:
    """The temporary objects of one session in the database `name`. `are_used`: whether there have been any.
    `at_commit`: the effect of ON COMMIT, by table id: whether a table is dropped or only loses its rows."""

    __slots__ = ("_committed", "_name", "_seen", "are_used", "at_commit")

    def __init__(self, name: str) -> None:
        self._name = name
        self._committed: Objects = ()
        self._seen: tuple[int, Catalog] | None = None  # version of a stored catalog, and the session's view of it
        self.are_used = False
        self.at_commit: dict[int, bool] = {}

    def schema(self, catalog: Catalog) -> Schema | None:
        """The session's schema; no other schema can have its name."""
        database = catalog.database(self._name)
        return None if database is None else catalog.schema(database.id, TEMPORARY_SCHEMA)

    def inside(self, catalog: Catalog) -> Objects:
        """The schema and the objects in it."""
        schema = self.schema(catalog)
        return () if schema is None else (schema, *catalog.relations(schema.id), *catalog.functions(schema.id))

    def include_changed(self, catalog: Catalog, target: plan.Statement | int) -> bool:
        """Whether all tables that a statement changes are temporary, or else the table with that id is. So must be the
        sequences of their columns, from which a writer draws without asking the session."""
        if isinstance(target, int):
            changed = {target}
        else:
            changes = target, *(part.change for part in walk(target) if isinstance(part, plan.Modify))
            changed = {change.table for change in changes if not isinstance(change, plan.Query)}
        tables = [table for table in map(catalog.get, changed) if isinstance(table, Table)]
        changed.update(one.sequence for table in tables for one in table.columns if one.sequence and not one.default)
        return changed <= {item.id for item in self.inside(catalog)}

    def seen_with(self, stored: Catalog) -> Catalog:
        """The session's view of the stored catalog `stored`."""
        if not self._committed:
            return stored
        if self._seen is None or self._seen[0] != stored.version:
            catalog = stored
            for item in self._committed:
                catalog = catalog.with_object(item)
            catalog.stored_version = stored.version
            self._seen = stored.version, catalog
        return self._seen[1]

    def moved(self, catalog: Catalog, stored: Catalog) -> Catalog:
        """The session's view of `stored`, with the temporary objects of `catalog`."""
        moved = stored
        for item in self.inside(catalog):
            moved = moved.with_object(item)
        moved.stored_version = stored.version
        return moved

    def without(self, catalog: Catalog) -> Catalog:
        """The part of the session's catalog that is to be saved."""
        for item in self.inside(catalog):
            catalog = catalog.without(item.id)
        return catalog

    def differ_in(self, catalog: Catalog) -> bool:
        """Whether `catalog` has other temporary objects than the committed ones."""
        return self.inside(catalog)[1:] != self._committed[1:]

    def keep(self, catalog: Catalog) -> bool:
        """Called when the transaction that saw `catalog` has committed. Returns whether the temporary objects have
        changed."""
        committed = self.inside(catalog)
        if len(committed) == 1:  # only the schema itself
            committed = ()
        is_new = committed != self._committed
        if is_new:
            self._committed, self._seen = committed, None
            self.at_commit = {
                number: is_dropped for number, is_dropped in self.at_commit.items() if catalog.get(number) is not None
            }
        return is_new


def mark(rows: RowTransaction, before: Objects, now: Objects, worker: int) -> None:
    """Records the ids of temporary objects for left_ids(). Their counters stay: see SequenceStore.forget().
    `worker`: the number of this process, or 0 if it is no worker."""
    old, new = _ids(before), _ids(now)
    for number in new - old:
        rows.catalog_space.put(upkeep_key(number), _made_by(worker))
    for number in old - new:
        _forget(rows, number, upkeep_key, statistics_key)


def _made_by(worker: int) -> bytes:
    return worker.to_bytes(8, "big") if worker else b""


def _ids(objects: Objects) -> set[int]:
    """The ids under which something may be stored."""
    return {
        number
        for item in objects
        if not isinstance(item, Schema)
        for number in (item.stored_ids if isinstance(item, Table) else (item.id,))
    }


def _forget(rows: RowTransaction, number: int, *keys: Callable[[int], bytes]) -> None:
    for key in keys:
        rows.catalog_space.delete(key(number))


# -------------------------------------------------------------------- after a crash


def left_ids(tables: TableStore, timestamp: int = 0, worker: int = 0) -> list[int]:
    """The ids of the temporary objects at a timestamp (0: now) at which none of today's sessions had any, or only
    those of a worker that has ended."""
    catalog = tables.catalogs.as_of(timestamp)
    with KeySpace(tables.store.engine, CATALOG_PREFIX).snapshot_at(timestamp) as snapshot:
        marks = snapshot.scan(UPKEEP, after(UPKEEP))
        ids = [int.from_bytes(key[1:], "big") for key, value in marks if not worker or value == _made_by(worker)]
    return [number for number in ids if catalog.get(number) is None]


def remove_left(rows: RowTransaction, ids: list[int]) -> None:
    rows.delete_ranges(map(id_range, ids))
    for number in ids:
        _forget(rows, number, upkeep_key, statistics_key, counter_key, restart_key)
