"""Temporary tables, views, sequences and functions: objects that exist only in the catalog of one session.

    catalog of the store   +   schema pg_temp of the session   =   what the session sees

They are never saved. So other sessions neither see them nor bind statements again because of them, and they cause no
conflicts with other commits. Their rows are in the store like all others, under ids that only the session knows. A row
of maintenance (query/catalog/keys.py) records these ids, so that the next opening of the database removes what a crash
has left behind. The row names the worker that has the session, if any, so that the owner can do that when it loses one.
In a cluster a node claims the objects of its sessions in each term, by giving these rows, their *marks*, a new value.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.keys import (
    CATALOG_PREFIX,
    MAINTENANCE,
    after,
    counter_key,
    id_range,
    maintenance_key,
    restart_key,
    statistics_key,
)
from phantomdb.query.catalog.objects import TEMPORARY_SCHEMA, CatalogObject, Schema, Table
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import walk

if TYPE_CHECKING:
    from phantomdb.core.storage.term import Term
    from phantomdb.query.tables.rows import RowTransaction, TableStore

Objects = tuple[CatalogObject, ...]
CLAIM_BYTES = 16  # random, and longer than the number of a worker


class TemporaryObjects:
    """The temporary objects of one session in the database `name`. `are_used`: whether there have been any.
    `at_commit`: the effect of ON COMMIT, by table id: whether a table is dropped or only loses its rows.
    `marked_in`: by id, the term in which its mark was last written."""

    __slots__ = ("_committed", "_name", "_seen", "are_used", "at_commit", "marked_in")

    def __init__(self, name: str) -> None:
        self._name = name
        self._committed: Objects = ()
        self._seen: tuple[int, Catalog] | None = None  # version of a stored catalog, and the session's view of it
        self.are_used = False
        self.at_commit: dict[int, bool] = {}
        self.marked_in: dict[int, Term] = {}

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

    def mark(self, rows: RowTransaction, catalog: Catalog, worker: int) -> None:
        """Records the ids of the objects in `catalog`, which is to replace that of `rows`, for left_ids(). Their
        counters stay: see SequenceStore.forget(). `worker`: the number of this process, or 0 if it is no worker."""
        old, new = _ids(self.inside(rows.catalog)), _ids(self.inside(catalog))
        for number in self.marked_in.copy().keys() - old - _ids(self._committed):
            del self.marked_in[number]
        for number in new - old:
            rows.catalog_space.put(maintenance_key(number), _made_by(worker))
            self.marked_in[number] = rows.transaction.term
        for number in old - new:
            _forget(rows, number, maintenance_key, statistics_key)

    def unclaimed(self) -> list[int]:
        """The committed ids whose marks are of a term that is over. Any thread may call this."""
        terms = self.marked_in
        return [number for number in _ids(self._committed) if (term := terms.get(number)) is None or term.is_over]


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


def left_marks(tables: TableStore, timestamp: int = 0) -> dict[int, bytes]:
    """The marks of the temporary objects at a timestamp (0: now), by id."""
    catalog = tables.catalogs.as_of(timestamp)
    with KeySpace(tables.store.engine, CATALOG_PREFIX).snapshot_at(timestamp) as snapshot:
        marks = {int.from_bytes(key[1:], "big"): value for key, value in snapshot.scan(MAINTENANCE, after(MAINTENANCE))}
    return {number: value for number, value in marks.items() if catalog.get(number) is None}


def left_ids(tables: TableStore, worker: int = 0) -> list[int]:
    """The ids of all temporary objects, or only those of a worker that has ended."""
    return [number for number, value in left_marks(tables).items() if not worker or value == _made_by(worker)]


def renew_marks(rows: RowTransaction, ids: list[int]) -> bool:
    """Gives the marks a new value. Returns False, and writes nothing, if one is gone."""
    keys = list(map(maintenance_key, ids))
    if any(rows.catalog_space.get(key) is None for key in keys):
        return False
    for key in keys:
        rows.catalog_space.put(key, os.urandom(CLAIM_BYTES))
    return True


def remove_unclaimed(rows: RowTransaction, marks: Mapping[int, bytes]) -> None:
    """Removes the objects whose marks still have these values."""
    remove_left(
        rows, [number for number, mark in marks.items() if rows.catalog_space.get(maintenance_key(number)) == mark]
    )


def remove_left(rows: RowTransaction, ids: list[int]) -> None:
    rows.delete_ranges(map(id_range, ids))
    for number in ids:
        _forget(rows, number, maintenance_key, statistics_key, counter_key, restart_key)
