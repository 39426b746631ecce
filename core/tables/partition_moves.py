"""An update that moves a row to another partition. Triggers see a delete and an insert, as in PostgreSQL:

    BEFORE UPDATE, BEFORE DELETE    of the old partition; NULL leaves the row as it is
    BEFORE INSERT                   of the new partition; the old row is gone, and NULL leaves it at that
    AFTER DELETE, AFTER INSERT      in the place of AFTER UPDATE

Foreign keys, policies and triggers for each statement see an update.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from phantomdb.core._ext.rows.row_expressions import EvaluationContext
from phantomdb.core._ext.rows.write_rules import Operation
from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.partitions import bounds, tree
from phantomdb.core.plans import plan
from phantomdb.core.plans.evaluate import Evaluator, compile_expression
from phantomdb.core.plans.rewrite import columns_of
from phantomdb.core.values import BIGINT, Value


class PartitionMove(NamedTuple):
    """The two steps of a move in one table, for the row writer."""

    leaving: Operation  # a delete that leaves the row's children alone
    arriving: Operation  # an insert that passes the new key on to them
    inputs: frozenset[int]  # positions of the columns that decide the partition
    partition_of: Evaluator

    def is_needed(self, new: Sequence[Value], old: Sequence[Value]) -> bool:
        """Whether the new row belongs to another partition. A row that has none fails the table's checks instead."""
        if all(new[position] is old[position] for position in self.inputs):
            return False
        return self.partition_of(new) not in (None, self.partition_of(old))


def partition_move(
    catalog: Catalog, table: int, positions: Mapping[int, int], leaving: Operation, arriving: Operation
) -> PartitionMove | None:
    """Prepares the move of updated rows between partitions. `positions`: of the table's columns, by id. None: no row
    can move, since there are not two partitions."""
    leaves = [below for below in tree.descendants(catalog, table) if tree.partitioning_of(catalog, below) is None]
    if len(leaves) < 2:
        return None
    branches = tuple([(bounds.condition_of(catalog, leaf), plan.Literal(BIGINT, leaf)) for leaf in leaves])
    partition = plan.Case(BIGINT, branches, plan.Literal(BIGINT, None))
    inputs = frozenset([positions[number] for number in columns_of(partition)])
    return PartitionMove(leaving, arriving, inputs, compile_expression(partition, positions, EvaluationContext()))
