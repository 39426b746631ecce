"""Data placement: where rows are, what a read of them costs, and who commits a change.

Placement is the case in which this node has all rows. cluster/placement.py overrides it for a store with sharded
tables, and `engine.placement` is the one that applies. Every method may decline by returning None. The caller then
reads and writes the rows itself, through the store, with the same result.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator, Sequence
from typing import TYPE_CHECKING, Protocol, TypeVar

from phantomdb.core.errors import GroupUnavailable

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.objects import Index, Table
    from phantomdb.query.changes.programs import ChangeProgram
    from phantomdb.query.executors.rows.executor import RowPlan
    from phantomdb.query.indexes.access import Access
    from phantomdb.query.indexes.groups import GroupSearch
    from phantomdb.query.indexes.keys import OrderedKeys
    from phantomdb.query.indexes.method import IndexMethod
    from phantomdb.query.planning.slices import Part
    from phantomdb.query.plans import plan
    from phantomdb.query.result import Result
    from phantomdb.query.tables.layout import TableLayout
    from phantomdb.query.tables.rows import CountedSample, RowTransaction
    from phantomdb.query.tables.work.in_groups import GroupWork

P = TypeVar("P")
P_co = TypeVar("P_co", covariant=True)
# Runs a query at this node, for the values that fragments take along.
RowsOf = Callable[["plan.Query", "RowTransaction", Sequence[object]], Sequence[Sequence[object]]]


class Placement:
    """The placement of a store without sharded tables."""

    has_shards = False

    # ---------------------------------------------------------------- what a read costs

    def trips(self, layout: TableLayout) -> Trips | None:
        """The round trips that reading a table takes. None: it is not sharded."""
        return None

    def sample(self, table: Table, numbers: Sequence[int], core: TransactionCore | None) -> CountedSample | None:
        """What planning.statistics.sample_of() returns, taken where the rows are."""
        return None

    # ---------------------------------------------------------------- where a query runs

    def narrowed(self, query: plan.Query, catalog: Catalog) -> plan.Query:
        """An optimized query with the implied conditions that let it ask fewer groups."""
        return query

    def confinement(self, query: plan.Query, catalog: Catalog) -> Confinement | None:
        """A narrowed query as it runs within the one tenant that it names."""
        return None

    def distributed(
        self, query: plan.Query, catalog: Catalog, rival: RowPlan | None, prepare: Callable[[plan.Query, bool], P]
    ) -> Distributed[P] | None:
        """A narrowed query as fragments and the rest, if that is better than the `rival`, which fetches the rows.
        `prepare(rest, is_exact)` makes the rest ready to run."""
        return None

    def search(
        self, method: IndexMethod, index: Index, table: Table, row_keys: OrderedKeys | None = None
    ) -> GroupSearch | None:
        """The searches of an index in the groups that have its entries. For `row_keys` see GroupSearch."""
        return None

    def parts(self, query: plan.Query, catalog: Catalog) -> list[int]:
        """The hash slots of each group, if each gives its rows of a narrowed query by itself; else none."""
        return []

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
        """Yields the rows of some parts() in pieces, and at least one. Raises GroupUnavailable."""
        raise GroupUnavailable("this node has no shards to give a part of the query; ask for one partition")

    # ---------------------------------------------------------------- who commits

    def change(
        self,
        program: ChangeProgram,
        source: PlannedQuery,
        rows: RowTransaction,
        parameters: Sequence[object],
        rows_of: RowsOf,
    ) -> int | None:
        """Has the groups make the last change of a transaction, whose query is `source`, so that this node only
        commits. Returns the number of changed rows."""
        return None

    def group_work(self) -> GroupWork | None:
        """What checks new constraints and builds indexes in the groups."""
        return None


class Trips(Protocol):
    """The round trips to groups that reading one sharded table takes. Costs are in rows of a scan."""

    group_count: int

    def cost(self, access: Access) -> float:
        """Of the trips for all rows of the access."""

    def start_cost(self, access: Access) -> float:
        """The part of cost() that a LIMIT does not save."""

    def is_in_one(self, access: Access) -> bool:
        """Whether the access has a value for each hashed column."""

    def is_in_front(self, access: Access) -> bool:
        """is_in_one() for a search of intervals."""

    def needs_other_groups(self, access: Access) -> bool:
        """Whether a group could not serve the access for its own rows."""

    def describe(self, access: Access | None = None) -> str:
        """The text for EXPLAIN. Without an `access` the whole table is read."""


class Confinement(Protocol):
    """A second form of a query, which reads one tenant."""

    @property
    def query(self) -> plan.Query: ...

    def holds(self, core: TransactionCore, parameters: Sequence[object]) -> bool:
        """Whether it has all rows of the first form, as the transaction sees them. This counts among its reads."""


class Distributed(Protocol[P_co]):
    """A query as fragments, which the groups run, and the rest, which this node runs over their rows."""

    @property
    def fragments(self) -> Sequence[Fragment]: ...

    def for_run(self, core: TransactionCore) -> Distributed[P_co] | None:
        """The form that is right for what the transaction sees. This counts among its reads."""

    def gather(
        self, rows: RowTransaction, parameters: Sequence[object], rows_of: RowsOf, *, is_exact: bool
    ) -> tuple[P_co, Sequence[object]] | None:
        """Runs the fragments. Returns the rest and its parameters, among which are Gathered rows."""

    def rest(self) -> P_co:
        """The rest, for the estimated rows of the fragments."""


class Fragment(Protocol):
    """A fragment as EXPLAIN shows it."""

    node: plan.Node

    def describe(self) -> str:
        """The groups that it asks."""

    def row_plan(self, catalog: Catalog) -> RowPlan | None:
        """The plan that a group with all rows would choose; None: it would use the vector executor."""


class Gathered(Protocol):
    """The rows of a plan.GivenRows."""

    def rows(self, positions: Sequence[int]) -> Iterator[Sequence[object]]: ...
    def table(self, positions: Sequence[int], scaled: Sequence[int] = ()) -> pa.Table: ...


class PlannedQuery(Protocol):
    """What Placement.change() needs of a prepared query."""

    query: plan.Query

    def row_plan(self, core: TransactionCore | None = None, *, is_forced: bool = False) -> RowPlan | None: ...


def gather_name(position: int) -> str:
    """What EXPLAIN calls the rows of a query's fragment."""
    return f"Gather {position + 1}"
