"""The Placement of a store with sharded tables: the one way from query/ to planning/, fragments/ and searches/."""

from __future__ import annotations

from collections.abc import Callable, Generator, Sequence
from typing import TYPE_CHECKING, TypeVar

from phantomdb.cluster.fragments import asking, changes, parts, samples
from phantomdb.cluster.fragments.definitions import FragmentWork
from phantomdb.cluster.planning.confinement import Confinement, confinement_of
from phantomdb.cluster.planning.equalities import with_carried_values
from phantomdb.cluster.planning.trips import Trips, trips_of
from phantomdb.cluster.searches.asking import InGroups
from phantomdb.query.executors.placement import Placement, PlannedQuery, RowsOf

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.objects import Index, Table
    from phantomdb.query.changes.programs import ChangeProgram
    from phantomdb.query.engine import QueryEngine
    from phantomdb.query.executors.rows.executor import RowPlan
    from phantomdb.query.indexes.keys import OrderedKeys
    from phantomdb.query.indexes.method import IndexMethod
    from phantomdb.query.planning.slices import Part
    from phantomdb.query.plans import plan
    from phantomdb.query.result import Result
    from phantomdb.query.tables.layout import TableLayout
    from phantomdb.query.tables.rows import CountedSample, RowTransaction

P = TypeVar("P")


class ShardedPlacement(Placement):
    has_shards = True

    def __init__(self, engine: QueryEngine) -> None:
        self._engine = engine

    def trips(self, layout: TableLayout) -> Trips | None:
        return trips_of(self._engine.store.engine.routing, layout)

    def sample(self, table: Table, numbers: Sequence[int], core: TransactionCore | None) -> CountedSample | None:
        return samples.sample_in_groups(self._engine.store.engine, table, numbers, core)

    def narrowed(self, query: plan.Query, catalog: Catalog) -> plan.Query:
        return with_carried_values(query, catalog)

    def confinement(self, query: plan.Query, catalog: Catalog) -> Confinement | None:
        return confinement_of(query, catalog, self._engine.tables.layouts)

    def distributed(
        self, query: plan.Query, catalog: Catalog, rival: RowPlan | None, prepare: Callable[[plan.Query, bool], P]
    ) -> asking.DistributedQuery[P] | None:
        return asking.distributed(query, catalog, self._engine, rival, prepare)

    def search(
        self, method: IndexMethod, index: Index, table: Table, row_keys: OrderedKeys | None = None
    ) -> InGroups | None:
        return InGroups(method, index, table, row_keys) if table.spread_by and method.searches_in_groups else None

    def parts(self, query: plan.Query, catalog: Catalog) -> list[int]:
        return list(parts.groups_with_parts(query, catalog, self._engine).values())

    def read_part(
        self,
        query: plan.Query,
        rows: RowTransaction,
        parameters: Sequence[object],
        rows_of: RowsOf,
        part: Part,
        *,
        is_exact: bool,
    ) -> Generator[Result]:
        return parts.results_of(query, self._engine, rows, parameters, rows_of, part, is_exact=is_exact)

    def change(
        self,
        program: ChangeProgram,
        source: PlannedQuery,
        rows: RowTransaction,
        parameters: Sequence[object],
        rows_of: RowsOf,
    ) -> int | None:
        return changes.change_in_groups(self._engine, program, source, rows, parameters, rows_of)

    def group_work(self) -> FragmentWork:
        return FragmentWork(self._engine)
