"""The work of definitions in the groups (query/tables/work/in_groups.py).

    a check, the entries of a small index    a fragment like that of a query, whose plan the definition gives
    the build of a large index               a run in which the group's leader commits the batches of its own rows

A fragment gets its tables without their indexes, which the same statement may have yet to build.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from contextlib import closing
from typing import TYPE_CHECKING, cast

from msgspec import DecodeError, msgpack
from msgspec.structs import replace

from phantomdb.cluster.fragments.asking import PreparedFragment, pieces_of
from phantomdb.cluster.fragments.messages import Answer, Build, Declined
from phantomdb.cluster.fragments.planning import fragment_of
from phantomdb.cluster.fragments.portable import portable, query_of, table_for_groups
from phantomdb.cluster.planning.trips import is_for_one_group
from phantomdb.core.errors import PhantomError, RetryableConflict
from phantomdb.core.storage.sharding.pushdown import ShardedRanges
from phantomdb.core.storage.sharding.router import HashSlotsMoved
from phantomdb.query import context
from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Table
from phantomdb.query.catalog.work import BuildIndex
from phantomdb.query.errors import MemoryBudgetExceeded, StatementCancelled
from phantomdb.query.plans import plan
from phantomdb.query.plans.dynamic_comparisons import rewrite_all
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.tables.work import build_share
from phantomdb.query.tables.work.in_groups import Built, RowShare, rule_of

if TYPE_CHECKING:
    from phantomdb.query.engine import QueryEngine
    from phantomdb.query.indexes.keys import Row
    from phantomdb.query.support.cancellation import Cancellation
    from phantomdb.query.tables.rows import RowTransaction

ASSUMED_ROWS = 100_000.0  # of each table: a sample would move more bytes than the work, whose plan has little choice
DECLINED = Declined, HashSlotsMoved, PhantomError, DecodeError  # InvalidArgument also from a leader that is older
_decode_built = msgpack.Decoder(Built).decode


class FragmentWork:
    """Implements GroupWork."""

    def __init__(self, engine: QueryEngine) -> None:
        self._engine = engine

    def select(
        self, rows: RowTransaction, tables: Sequence[Table], node: plan.Node, columns: Sequence[plan.Column]
    ) -> list[Row] | None:
        # A group's optimizer would give comparisons of dynamic values another meaning than they have in a definition.
        if not all(lies_in_groups(rows, table) for table in tables) or rewrite_all(node) != node:
            return None
        catalog = Catalog([*{table.id: _without_indexes(table) for table in tables}.values()])
        try:
            if (sent := portable(node, lambda _table: True, lambda _table: None)) is None:
                return None
            fragment = replace(fragment_of(query_of(node, tuple(columns)), sent, catalog), choices=None)
            prepared = PreparedFragment(fragment, catalog, self._engine, lambda _table: ASSUMED_ROWS)
            if (ranges := prepared.ranges(rows.transaction.core)) is None:
                return None
            gathered = prepared.gather(rows, (), _values_of, ranges, is_exact=True)
        except (StatementCancelled, MemoryBudgetExceeded, RetryableConflict):
            raise
        except (*DECLINED, RecursionError):
            self._engine.shortcuts.missed("fragment_declined")
            return None
        return cast("list[Row]", list(gathered.rows(range(len(columns)))))

    def build(
        self, rows: RowTransaction, item: BuildIndex, start_of: Callable[[RowShare], bytes]
    ) -> dict[RowShare, Built] | None:
        core, run, rule = rows.transaction.core, os.urandom(16), rule_of(rows, item.table)
        if (ranges := ShardedRanges.of(core.engine, core, 0, [item.table])) is None:
            return None
        shares = {share: RowShare(rule, share.hash_slots) for share in ranges.shares()}
        starts = {share: Build(run, item.table, item.index, *own, start_of(own)) for share, own in shares.items()}
        try:
            with closing(pieces_of(ranges, starts)) as pieces:
                return {shares[share]: _decode_built(b"".join(answer.rows or ())) for share, answer in pieces}
        except StatementCancelled:
            raise
        except DECLINED:
            self._engine.shortcuts.missed("fragment_declined")
            return None


def answer_build(root: QueryEngine, request: Build, cancellation: Cancellation) -> Answer:
    """Runs one round of a build at a group's leader. `root` is the engine of that node."""
    item, share = BuildIndex(request.table, request.index), RowShare(request.rule, request.hash_slots)
    with context.use(root.background_context(item.table)):
        built = build_share(root.tables, item, share, request.start, cancellation.check)
    if built is None:
        raise Declined
    return Answer([msgpack.encode(built)], is_last=True)


def lies_in_groups(rows: RowTransaction, table: Table) -> bool:
    """Whether the groups have the table by the transaction's rule, and each can tell which of its rows have expired."""
    core = rows.transaction.core
    return (
        (routing := core.engine.routing) is not None
        and rows.is_sharded(table.id)
        and routing.rules.written_by(core).keys().isdisjoint([table.id, table.large_values_id])
        and all(is_for_one_group(table, index) for index in table.indexes if index.ttl_s is not None)
    )


def _without_indexes(table: Table) -> Table:
    return table_for_groups(replace(table, indexes=tuple([one for one in table.indexes if one.ttl_s is not None])))


def _values_of(query: plan.Query, _rows: RowTransaction, _parameters: Sequence[object]) -> list[Row]:
    """Computes the parameters of a fragment. Those of a definition read no table."""
    assert isinstance(query.plan, plan.Project)
    return [tuple([compile_expression(item.expression, {}, EvaluationContext())(()) for item in query.plan.items])]
