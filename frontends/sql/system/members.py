"""One object of a schema as the system tables show it, with the parts that have oids of their own.

A partition is shown as the table that it is in PostgreSQL (query/catalog/partitions/shown.py).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

from msgspec import Struct

from phantomdb.frontends.sql.system.oids import HashedOids
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.dependencies import columns_of
from phantomdb.query.catalog.objects import (
    Check,
    Column,
    Domain,
    ForeignKey,
    Index,
    SchemaObject,
    Table,
    Trigger,
    View,
)
from phantomdb.query.catalog.partitions import shown
from phantomdb.query.catalog.triggers import table_for
from phantomdb.query.types import Enumeration
from phantomdb.query.types.user_oids import PRIMARY_INDEX, oid


class IndexEntry(Struct, frozen=True):
    """An index; that of a primary key is described as one, too. `parent`: the oid of the partitioned table's index
    that it is part of."""

    oid: int
    table: Table
    index: Index
    parent: int = 0


class Constraint(Struct, frozen=True):
    """Any constraint of a table or domain. `kind`: as in pg_constraint.contype. `index`: the oid of the index behind
    it. `parent`: the oid of the partitioned table's constraint that it is inherited from."""

    oid: int
    owner: Table | Domain
    kind: str
    columns: tuple[int, ...]
    definition: Index | Check | ForeignKey | Trigger
    index: int = 0
    parent: int = 0

    @property
    def name(self) -> str:
        return self.definition.name

    @property
    def timing(self) -> tuple[bool, bool]:
        """(deferrable, initially deferred)"""
        item = self.definition
        return (False, False) if isinstance(item, Check) else (item.is_deferrable, item.is_deferred)


class TriggerEntry(Struct, frozen=True):
    oid: int
    table: Table
    trigger: Trigger
    parent: int = 0


class Member:
    """The parts are held by their oids. `kept` has what others have computed from the member, for as long as it is
    current. `parent`: the partitioned table above a partition."""

    __slots__ = ("constraints", "defaults", "indexes", "item", "kept", "labels", "policies", "triggers")

    def __init__(self, catalog: Catalog, stored: SchemaObject, parent: Member | None, hashed: HashedOids) -> None:
        item = self.item = shown.as_table(catalog, stored) if isinstance(stored, Table | View) else stored
        self.indexes: dict[int, IndexEntry] = {}
        self.constraints: dict[int, Constraint] = {}
        self.triggers: dict[int, TriggerEntry] = {}
        self.defaults: dict[int, tuple[Table, Column]] = {}  # of columns that have one, or are generated
        self.policies: dict[int, str] = {}
        self.labels: dict[int, str] = {}
        self.kept: dict[object, Any] = {}
        if isinstance(item, Table):
            self._add_indexes(item, parent, hashed)
            self.defaults = {hashed(item.id, one.id): (item, one) for one in item.columns if has_default(catalog, one)}
            self.policies = {hashed("policy", item.id, policy.name): policy.name for policy in item.policies}
        elif isinstance(item, View) and item.defaults:
            of = table_for(item)
            self.defaults = {hashed(item.id, one.id): (of, one) for one in of.columns if one.default}
        elif isinstance(item, Enumeration):
            self.labels = {hashed(item.id, label): label for label in item.labels}
        if isinstance(item, Table | View) and item.triggers:
            self._add_triggers(item if isinstance(item, Table) else table_for(item), parent, hashed)

    def _add_indexes(self, table: Table, parent: Member | None, hashed: HashedOids) -> None:
        above = {entry.index.id: number for number, entry in parent.indexes.items()} if parent else {}
        for index in indexes_of(table):
            if parent is not None and index.partition != table.id:
                entry = IndexEntry(hashed("index", table.id, index.id), table, index, above.get(index.id, 0))
            else:
                entry = IndexEntry(oid(index.id) if index.id else oid(table.id, PRIMARY_INDEX), table, index)
            self.indexes[entry.oid] = entry

    def _add_triggers(self, table: Table, parent: Member | None, hashed: HashedOids) -> None:
        above = {entry.trigger.name: number for number, entry in parent.triggers.items()} if parent else {}
        for trigger in table.triggers:
            number = hashed("trigger", table.id, trigger.name)
            inherited = 0 if trigger.partition == table.id else above.get(trigger.name, 0)
            self.triggers[number] = TriggerEntry(number, table, trigger, inherited)

    def add_constraints(
        self, parent: Member | None, member: Callable[[int], Member | None], hashed: HashedOids
    ) -> None:
        """The second step, since a foreign key needs the indexes of another member, which may refer to this one."""
        item = self.item
        if isinstance(item, Domain):
            found = [Constraint(hashed(item.id, check.name), item, "c", (), check) for check in item.checks]
        elif isinstance(item, Table):
            found = list(self._constraints(item, list(parent.constraints.values()) if parent else [], member, hashed))
        else:
            return
        self.constraints = {constraint.oid: constraint for constraint in found}

    def _constraints(
        self, table: Table, above: list[Constraint], member: Callable[[int], Member | None], hashed: HashedOids
    ) -> Iterator[Constraint]:
        for entry in self.indexes.values():
            if (index := entry.index).is_constraint:
                yield Constraint(
                    hashed(table.id, index.name),
                    table,
                    "p" if index.is_primary else "x" if index.is_exclusion else "u",
                    tuple([part.column or 0 for part in index.columns]),
                    index,
                    entry.oid,
                    next((other.oid for other in above if other.kind in "pux" and other.index == entry.parent), 0),
                )
        items: list[Check | ForeignKey] = [*table.own_checks, *table.foreign_keys]
        for item in items:
            number = hashed(table.id, item.name)
            parent = next((other.oid for other in above if other.name == item.name and item.partition != table.id), 0)
            if isinstance(item, Check):
                yield Constraint(number, table, "c", tuple(sorted(columns_of(item.condition))), item, 0, parent)
            else:
                yield Constraint(
                    number, table, "f", item.columns, item, _index_behind(item, member(item.target)), parent
                )
        for trigger in table.triggers:
            if trigger.is_constraint:
                yield Constraint(hashed(table.id, trigger.name), table, "t", (), trigger)

    def identifiers(self) -> Iterator[int | str]:
        """The names of the object and its parts, and the oids of the parts."""
        item = self.item
        yield from (item.name, f"_{item.name}")  # the second is the type of its arrays
        for parts in (self.indexes, self.constraints, self.triggers, self.defaults, self.policies, self.labels):
            yield from parts
        yield from (entry.index.name for entry in self.indexes.values())
        yield from (constraint.name for constraint in self.constraints.values())
        yield from (entry.trigger.name for entry in self.triggers.values())
        if isinstance(item, Table):
            yield from (reference.name for reference in item.references)
            yield from (not_null_name(item, column) for column in item.columns if not column.is_nullable)


def _index_behind(key: ForeignKey, target: Member | None) -> int:
    """The oid of the index that enforces the key which a foreign key references, or 0."""
    for number, entry in target.indexes.items() if target else ():
        index = entry.index
        is_whole = index.is_unique and index.predicate is None
        if is_whole and {part.column for part in index.columns} == set(key.target_columns):
            return number
    return 0


def not_null_name(table: Table, column: Column) -> str:
    """The standard represents NOT NULL as a check; its name is formed as in PostgreSQL."""
    return f"{oid(table.schema)}_{oid(table.id)}_{column.id}_not_null"


def has_default(catalog: Catalog, column: Column) -> bool:
    """Identity columns have none. Nor has a column whose domain gives it one."""
    if column.default is not None:
        return column.domain is None or column.default != catalog.domain(column.domain).default
    return column.generated is not None or (column.sequence is not None and not column.identity)


def indexes_of(table: Table) -> tuple[Index, ...]:
    """With that of the primary key, whose id is 0."""
    return table.indexes if table.has_hidden_key else (table.declared_key, *table.indexes)
