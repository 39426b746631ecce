"""Finds the partition of a row, by a binary search at each level.

The search evaluates the conditions of bounds.py, so it cannot disagree with the views and indexes of the partitions.
Each is compiled when a row first needs it: every new catalog gets a new router, and most meet few partitions.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from phantomdb.query._ext.values import EvaluationContext, RowExpression
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Partitioning
from phantomdb.query.catalog.partitions import bounds, tree
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.plans.rewrite import columns_of
from phantomdb.query.values import Value


class Router:
    """Routes the rows of one partitioned table. `positions`: of its columns in a row, by id."""

    def __init__(self, catalog: Catalog, table: int, positions: Mapping[int, int]) -> None:
        self._catalog, self._table = catalog, table
        self.partitions = frozenset(tree.descendants(catalog, table))
        self._levels = {
            number: _Level(partitioning, tree.children(catalog, number), positions)
            for number in (table, *self.partitions)
            if (partitioning := tree.partitioning_of(catalog, number)) is not None
        }
        keys = tuple([part.bound for level in self._levels.values() for part in level.partitioning.key])
        self.inputs = frozenset([positions[column] for column in columns_of(keys)])  # what decides the partition

    def partition_of(self, row: Sequence[Value]) -> int | None:
        """The id of the row's partition that is not divided further, if it has one. Raises the errors of the keys."""
        number: int | None = self._table
        while number in self._levels:
            number = self._levels[number].partition_of(row)
        return number

    def name_of(self, partition: int) -> str:
        return self._catalog.view(partition).name

    def beside(self, *partitions: int) -> frozenset[int]:
        """The partitions that share no row with these, which partition_of() has given."""
        return self.partitions.difference(*[tree.ancestors(self._catalog, number) for number in partitions])


class _Level:
    """The partitions directly below one table or partition."""

    def __init__(
        self, partitioning: Partitioning, children: Sequence[tree.Child], positions: Mapping[int, int]
    ) -> None:
        self.partitioning, self._positions = partitioning, positions
        ids = {partition.bound: view.id for view, partition in children}
        self._default = ids.pop(bounds.DEFAULT, None)
        self._bounds = bounds.in_order(ids)
        self._ids = [ids[bound] for bound in self._bounds]
        self._tests: dict[tuple[int, int], RowExpression] = {}  # by the slice of the bounds

    def partition_of(self, row: Sequence[Value]) -> int | None:
        start, stop, tests = 0, len(self._ids), self._tests
        while start < stop:
            middle = (start + stop + 1) // 2
            if not (tests.get((start, middle)) or self._new_test(start, middle))(row):
                start = middle
            elif middle == start + 1:
                return self._ids[start]
            else:
                stop = middle
        return self._default

    def _new_test(self, start: int, stop: int) -> RowExpression:
        condition = bounds.within_span(self.partitioning, self._bounds[start:stop])
        test = self._tests[start, stop] = compile_expression(condition, self._positions, EvaluationContext())
        return test
