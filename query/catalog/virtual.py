"""Virtual tables: relations whose rows a frontend computes from the catalog when they are read (plan.VirtualTable).

A stored view may read one in any language, so the executors ask for it by the service "virtual tables".
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from typing import Any, NamedTuple, Protocol

from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Column, Table
from phantomdb.query.values import Value

Values = tuple[Any, ...]


class Viewpoint(NamedTuple):
    """Who reads. `catalog`: as the statement sees it. `columns`: of a table; of a collection, its known fields."""

    catalog: Catalog
    database: str
    user: str
    columns: Callable[[Table], Sequence[Column]]


class VirtualRows(Protocol):
    """One virtual table. Its methods give the values of the columns at `positions`."""

    names: Sequence[str]  # of the columns
    keys: Sequence[str]  # the columns by which rows can be found, the best first

    def rows(self, viewpoint: Viewpoint, positions: Sequence[int]) -> list[Values]: ...

    def rows_by_key(
        self, viewpoint: Viewpoint, positions: Sequence[int], key: int, values: Collection[int | str]
    ) -> list[Values]:
        """At least the rows that have one of the values in the column at the position `key`."""


def grouped(rows: Iterable[Values], position: int) -> dict[Value, list[Values]]:
    """The rows by their values at a position."""
    groups: dict[Value, list[Values]] = {}
    for row in rows:
        groups.setdefault(row[position], []).append(row)
    return groups
