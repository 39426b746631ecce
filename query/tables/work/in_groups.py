"""The work of a definition on a sharded table, which its groups do so that the rows stay where they are.

The groups may always decline, as for any fragment. The caller then reads the rows itself, with the same result.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, NamedTuple, Protocol

from phantomdb.core._ext.storage.transactions import TransactionKeySpace
from phantomdb.core.storage.sharding import rules
from phantomdb.query.catalog.keys import id_prefix
from phantomdb.query.catalog.objects import Table
from phantomdb.query.indexes.keys import Row
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import facts
from phantomdb.query.tables.work.reading import KEY, value_of
from phantomdb.query.values import BIGINT

if TYPE_CHECKING:
    from phantomdb.query.catalog.work import BuildIndex
    from phantomdb.query.tables.rows import RowTransaction


class RowShare(NamedTuple):
    """The rows of a table that have these hash slots by this stored rule."""

    rule: bytes
    hash_slots: int


class Built(NamedTuple):
    """How many rows got their entries, and the whole key to continue from; None: they were the last."""

    row_count: int
    reached: bytes | None


class GroupWork(Protocol):
    """Placement.group_work() provides it, since this package knows no executor."""

    def select(
        self, rows: RowTransaction, tables: Sequence[Table], node: plan.Node, columns: Sequence[plan.Column]
    ) -> list[Row] | None:
        """Returns the rows that each group gives for the node from its own rows of these tables, which count as read.
        Returns None if the groups decline, or a table is not sharded."""

    def build(
        self, rows: RowTransaction, item: BuildIndex, start_of: Callable[[RowShare], bytes]
    ) -> dict[RowShare, Built] | None:
        """Has the leader of each group run build_share() from the key start_of(its share) on. Returns None if a
        group declines or meets an error."""


def rule_of(rows: RowTransaction, table: int) -> bytes:
    """Returns the table's stored rule, which is empty unless the table is sharded."""
    return TransactionKeySpace(rows.transaction.core, rules.PREFIX).get(id_prefix(table)) or b""


def rows_where(table: Table, columns: Sequence[plan.Column], condition: plan.Expression | None) -> plan.Node:
    """Returns the rows that meet a condition of a definition. Columns have their ids as numbers, as in such a one."""
    used = {column.id for column in columns}.union(() if condition is None else facts(condition).columns)
    stored = [KEY, *map(value_of, table.columns)]
    scan = plan.Scan(table.id, tuple([plan.ScanColumn(column, column.id) for column in stored if column.id in used]))
    return scan if condition is None else plan.Filter(scan, condition)


def has_row_in_groups(
    groups: GroupWork | None, rows: RowTransaction, table: Table, condition: plan.Expression
) -> bool | None:
    """Whether the condition is true for some row; None: the groups do not tell."""
    if groups is None:
        return None
    found = groups.select(rows, [table], _first(rows_where(table, [KEY], condition), 1), [KEY])
    return None if found is None else bool(found)


def count_in_groups(groups: GroupWork | None, rows: RowTransaction, table: Table, most: int) -> int | None:
    """Returns the number of rows, of which each group counts `most` at most; None: the groups do not tell."""
    if groups is None:
        return None
    count = plan.Item(plan.extra_column(BIGINT), plan.AggregateCall(BIGINT, "count", ()))
    node = plan.Aggregate(_first(rows_where(table, [KEY], None), most), (), (count,))
    found = groups.select(rows, [table], node, [count.column])
    return None if found is None else sum([number for (number,) in found if isinstance(number, int)])


def _first(node: plan.Node, count: int) -> plan.Node:
    return plan.Limit(node, plan.Literal(BIGINT, count))
