"""Finds the partitions of a table, and what a partition is part of."""

from __future__ import annotations

from functools import lru_cache

from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Partition, Partitioning, Table, View

Child = tuple[View, Partition]


def partition_of(catalog: Catalog, number: int) -> Partition | None:
    item = catalog.get(number)
    return item.partition if isinstance(item, View) else None


def root_of(catalog: Catalog, number: int) -> Table:
    """The table that holds the rows of a partition or table."""
    partition = partition_of(catalog, number)
    return catalog.table(number if partition is None else partition.root)


def partitioning_of(catalog: Catalog, number: int) -> Partitioning | None:
    item = partition_of(catalog, number) or catalog.get(number)
    return item.partitioning if isinstance(item, Partition | Table) else None


def ancestors(catalog: Catalog, number: int) -> list[int]:
    """The relation itself, its parent, and so on up to the root."""
    found = [number]
    while (partition := partition_of(catalog, found[-1])) is not None:
        found.append(partition.parent)
    return found


@lru_cache(maxsize=4)
def _by_parent(catalog: Catalog, root: int) -> dict[int, list[Child]]:
    found: dict[int, list[Child]] = {}
    for view in catalog.dependents(root):
        if view.partition is not None:
            found.setdefault(view.partition.parent, []).append((view, view.partition))
    return found


def children(catalog: Catalog, number: int) -> list[Child]:
    """The partitions directly below a table or partition."""
    if partitioning_of(catalog, number) is None:
        return []
    return _by_parent(catalog, root_of(catalog, number).id).get(number, [])


def descendants(catalog: Catalog, number: int) -> list[int]:
    """All partitions below it; each comes after its parent."""
    return [below for view, _ in children(catalog, number) for below in (view.id, *descendants(catalog, view.id))]
