"""The objects of one database, as the system tables list them.

`Directory` has what takes a pass over the catalog: indexes, constraints, triggers and defaults with their oids. It
shows a partition as the table that it is in PostgreSQL (core/catalog/partitions/shown.py).
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cached_property, lru_cache
from typing import TypeVar

from msgspec import Struct

from phantomdb.core.catalog.catalog import Catalog, Relation
from phantomdb.core.catalog.dependencies import columns_of
from phantomdb.core.catalog.objects import (
    Check,
    Column,
    Domain,
    ForeignKey,
    Index,
    IndexColumn,
    Partition,
    Schema,
    SchemaObject,
    Sequence,
    Table,
    Trigger,
    View,
)
from phantomdb.core.catalog.partitions import shown, tree
from phantomdb.core.catalog.system.oids import OWNER, PRIMARY_INDEX, HashedOids, hashed_oid, id_of, oid
from phantomdb.core.catalog.triggers import table_for
from phantomdb.core.types import Collation, Composite, Type

__all__ = [
    "OWNER",
    "Constraint",
    "Directory",
    "IndexEntry",
    "TriggerEntry",
    "directory",
    "hashed_oid",
    "id_of",
    "oid",
    "relations",
    "schemas",
    "tables",
]

T = TypeVar("T")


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


class Directory:
    """One database in one catalog."""

    def __init__(self, catalog: Catalog, database: str) -> None:
        self.catalog, self.database = catalog, catalog.database(database)
        self.schemas = [] if self.database is None else catalog.schemas(self.database.id)

    @cached_property
    def members(self) -> list[tuple[Schema, SchemaObject]]:
        """Everything in its schemas, by the names of schema and object."""
        by_id = {schema.id: schema for schema in self.schemas}
        found = [
            (by_id[item.schema], shown.as_table(self.catalog, item) if isinstance(item, Table | View) else item)
            for item in self.catalog.objects.values()
            if isinstance(item, SchemaObject) and item.schema in by_id
        ]
        return sorted(found, key=lambda pair: (pair[0].name, pair[1].name, pair[1].id))

    def all(self, kind: type[T]) -> Iterator[tuple[Schema, T]]:
        return ((schema, item) for schema, item in self.members if isinstance(item, kind))

    @cached_property
    def collations(self) -> list[Collation]:
        """Its own collations, and those of ICU's hundreds of built-in ones that a column or a type has."""
        types: list[Type] = []
        for _, item in self.members:
            if isinstance(item, Table):
                types += [column.type for column in item.columns]
                types += [
                    part.expression.bound.type for index in item.indexes for part in index.columns if part.expression
                ]
            elif isinstance(item, Domain):
                types.append(item.type)
            elif isinstance(item, View | Composite):
                types += item.column_types if isinstance(item, View) else item.types
        used = [collation for type_ in types if (collation := type_.innermost.collation) and not collation.id]
        always = [Collation(0, 0, name, "und") for name in ("und-x-icu", "unicode")]
        return [*dict.fromkeys(always + used), *(collation for _, collation in self.all(Collation))]

    @cached_property
    def tables(self) -> dict[int, Table]:
        """By id."""
        return {table.id: table for _, table in self.all(Table)}

    def partition(self, table: Table) -> Partition | None:
        stored = self.catalog.get(table.id)
        return stored.partition if isinstance(stored, View) else None

    @cached_property
    def _from_the_top(self) -> list[Table]:
        """Each partitioned table comes before its partitions."""
        return sorted(self.tables.values(), key=lambda table: len(tree.ancestors(self.catalog, table.id)))

    def _above(self, table: Table, item: Index | Check | ForeignKey | Trigger) -> int:
        """The id of the table from which a partition has inherited the item; 0: it is its own."""
        partition = self.partition(table)
        return 0 if partition is None or item.partition == table.id else partition.parent

    @cached_property
    def indexes(self) -> dict[int, IndexEntry]:
        entries: dict[int, IndexEntry] = {}
        oids: dict[tuple[int, int], int] = {}  # by the ids of table and index
        hashed = HashedOids()
        for table in self._from_the_top:
            for index in indexes_of(table):
                above = self._above(table, index)
                number = oids[table.id, index.id] = (
                    hashed(table.id, index.id) if above else oid(index.id) if index.id else oid(table.id, PRIMARY_INDEX)
                )
                entries[number] = IndexEntry(number, table, index, oids.get((above, index.id), 0))
        return entries

    @cached_property
    def indexes_by_table(self) -> dict[int, list[IndexEntry]]:
        found: dict[int, list[IndexEntry]] = {table.id: [] for table in self._from_the_top}
        for entry in self.indexes.values():
            found[entry.table.id].append(entry)
        return found

    def index_behind(self, key: ForeignKey) -> IndexEntry | None:
        """The index that enforces the key which a foreign key references."""
        return next(
            (
                entry
                for entry in self.indexes_by_table[key.target]
                if entry.index.is_unique
                and entry.index.predicate is None
                and {part.column for part in entry.index.columns} == set(key.target_columns)
            ),
            None,
        )

    @cached_property
    def constraints(self) -> dict[int, Constraint]:
        found: list[Constraint] = []
        oids: dict[tuple[int, str | int], int] = {}  # by the table's id, and the name or the index's oid
        hashed = HashedOids()
        for table in self._from_the_top:
            for entry in self.indexes_by_table[table.id]:
                if (index := entry.index).is_constraint:
                    number = oids[0, entry.oid] = hashed(table.id, index.name)
                    found.append(
                        Constraint(
                            number,
                            table,
                            "p" if index.is_primary else "x" if index.is_exclusion else "u",
                            tuple([part.column or 0 for part in index.columns]),
                            index,
                            entry.oid,
                            oids.get((0, entry.parent), 0),
                        )
                    )
            items: list[Check | ForeignKey] = [*table.own_checks, *table.foreign_keys]
            for item in items:
                number = oids[table.id, item.name] = hashed(table.id, item.name)
                parent = oids.get((self._above(table, item), item.name), 0)
                if isinstance(item, Check):
                    found.append(
                        Constraint(number, table, "c", tuple(sorted(columns_of(item.condition))), item, 0, parent)
                    )
                else:
                    behind = self.index_behind(item)
                    found.append(
                        Constraint(number, table, "f", item.columns, item, behind.oid if behind else 0, parent)
                    )
            for trigger in (trigger for trigger in table.triggers if trigger.is_constraint):
                found.append(Constraint(hashed(table.id, trigger.name), table, "t", (), trigger))
        found += [
            Constraint(hashed(domain.id, check.name), domain, "c", (), check)
            for _, domain in self.all(Domain)
            for check in domain.checks
        ]
        return {item.oid: item for item in found}

    @cached_property
    def triggers(self) -> dict[int, TriggerEntry]:
        entries: dict[int, TriggerEntry] = {}
        oids: dict[tuple[int, str], int] = {}
        hashed = HashedOids()
        views = [table_for(view) for _, view in self.all(View) if view.triggers]
        for table in (*self._from_the_top, *views):
            for trigger in table.triggers:
                number = oids[table.id, trigger.name] = hashed(table.id, trigger.name)
                entries[number] = TriggerEntry(
                    number, table, trigger, oids.get((self._above(table, trigger), trigger.name), 0)
                )
        return entries

    @cached_property
    def defaults(self) -> dict[int, tuple[Table, Column]]:
        """The columns that have a default or are generated, by the oids of pg_attrdef."""
        hashed = HashedOids()
        return {
            hashed(table.id, column.id): (table, column)
            for table in self._from_the_top
            for column in table.columns
            if has_default(self.catalog, column)
        }


@lru_cache(maxsize=4)
def directory(catalog: Catalog, database: str) -> Directory:
    return Directory(catalog, database)


def has_default(catalog: Catalog, column: Column) -> bool:
    """Identity columns have none. Nor has a column whose domain gives it one."""
    if column.default is not None:
        return column.domain is None or column.default != catalog.domain(column.domain).default
    return column.generated is not None or (column.sequence is not None and not column.identity)


def indexes_of(table: Table) -> tuple[Index, ...]:
    """With that of the primary key, whose id is 0."""
    if table.has_hidden_key:
        return table.indexes
    return (
        Index(
            0,
            table.primary_key_name,
            tuple(map(IndexColumn, table.primary_key)),
            is_unique=True,
            is_constraint=True,
            is_primary=True,
        ),
        *table.indexes,
    )


def schemas(catalog: Catalog, database: str) -> list[Schema]:
    return directory(catalog, database).schemas


def relations(catalog: Catalog, database: str) -> Iterator[tuple[Schema, Relation]]:
    """All tables, views and sequences of a database."""
    return (
        (schema, item)
        for schema, item in directory(catalog, database).members
        if isinstance(item, Table | View | Sequence)
    )


def tables(catalog: Catalog, database: str) -> Iterator[tuple[Schema, Table]]:
    return directory(catalog, database).all(Table)
