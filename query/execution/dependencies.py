"""Tells whether the plan of a statement, or an expression of a routine, outlives a change of the catalog.

A migration asks the same few questions between thousands of definitions, and planning costs more than most of them. So
a plan is kept while only tables and sequences change that it has nothing to do with. Any other definition ends it.
That also serves a function that creates a temporary table in each call, and all functions that it calls.

Of a change only the binding is kept. Its program is compiled again, since the foreign keys of any table may concern it.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING

from phantomdb.query.catalog.objects import TEMPORARY_SCHEMA, Schema, Sequence, Table
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import walk

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog


class Dependencies:
    """What a statement that was planned with `catalog` needs of it, beside the tables that it reads. `used`: the ids
    of the objects that it names. `names`: those that were looked up for it, which a new table could hide. Any thread
    may ask."""

    __slots__ = ("_catalog", "_names", "_objects", "_statement", "_used")

    def __init__(
        self, statement: plan.Statement, catalog: Catalog, used: Collection[int] = (), names: Collection[str] = ()
    ) -> None:
        self._statement, self._catalog, self._used, self._names = statement, catalog, used, names
        self._objects: frozenset[int] | None = None  # found when first needed, since most catalogs outlive their plans

    def hold_in(self, catalog: Catalog) -> bool:
        """Whether planning the statement with that catalog would find the same definitions."""
        before = self._catalog
        if catalog is before or catalog.version == before.version:
            return True
        if self._objects is None:
            read = [part.table for part in walk(self._statement) if isinstance(part, plan.Scan | plan.RowsByKey)]
            self._objects = frozenset([*before.with_tables_below(self._used), *read])
        for number in catalog.objects.differences(before.objects):
            if number in self._objects or not all(map(self._is_unrelated, (before.get(number), catalog.get(number)))):
                return False
        self._catalog = catalog  # so the next comparison has only the later definitions to look at
        return True

    def _is_unrelated(self, item: object) -> bool:
        if isinstance(item, Schema):  # a session's own comes and goes with its objects
            return item.name == TEMPORARY_SCHEMA
        return item is None or (isinstance(item, Table | Sequence) and item.name not in self._names)
