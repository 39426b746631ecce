"""The statement's side of its fragments: it decides whether they pay, asks the groups, and gathers their rows."""

from __future__ import annotations

import os
from collections.abc import Callable, Generator, Mapping, Sequence
from contextlib import closing, suppress
from functools import lru_cache, partial
from itertools import chain
from typing import TYPE_CHECKING, Generic, NamedTuple, TypeVar, cast

from msgspec import DecodeError, msgpack
from msgspec.structs import astuple, replace

from phantomdb.cluster.fragments.families import parents_in
from phantomdb.cluster.fragments.locality import hash_slots_of, narrows_hashed_columns, reads_tables
from phantomdb.cluster.fragments.messages import Answer, Declined, Next, Opening, Past, Request, Session, Start, Stop
from phantomdb.cluster.fragments.past import fitted_then, scans_of
from phantomdb.cluster.fragments.planning import Cut, Fragment, cut
from phantomdb.cluster.fragments.portable import query_of, table_for_groups
from phantomdb.cluster.fragments.row_sets import RowCodec, RowSet
from phantomdb.cluster.planning.trips import is_for_one_group
from phantomdb.core.errors import InvalidArgument, PhantomError, RetryableConflict
from phantomdb.core.storage.sharding.messages import Read
from phantomdb.core.storage.sharding.pushdown import ShardedRanges, Share, add_reads
from phantomdb.core.storage.sharding.router import ALL_HASH_SLOTS, HASH_SLOT_COUNT, HashSlotsMoved, NotNow
from phantomdb.query import context
from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.access.past import require_past_scan
from phantomdb.query.catalog import codec
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.errors import MemoryBudgetExceeded, QueryError, StatementCancelled
from phantomdb.query.executors.rows.executor import MOST_COST, prepare
from phantomdb.query.plans import plan
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.plans.facts import LOCKS, MODIFIES, WRITES, facts
from phantomdb.query.plans.rewrite import outputs, transform, walk
from phantomdb.query.support.bounded import Bounded
from phantomdb.query.support.budgets import current_budget
from phantomdb.query.tables.as_of import rows_as_of
from phantomdb.query.tables.tenants.shared import SharedTenants

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.query.catalog.objects import Table
    from phantomdb.query.engine import QueryEngine
    from phantomdb.query.executors.placement import RowsOf
    from phantomdb.query.executors.rows.executor import RowPlan
    from phantomdb.query.planning.slices import Part
    from phantomdb.query.tables.rows import RowTransaction

P = TypeVar("P")
LEAST_COST = 1500.0  # of a plan of the row executor that asks all groups, from which on fragments are cheaper
COST_FACTOR = 1.25  # fragments that cost more than so many times that plan have lost its way of joining
MOST_BYTES = 64 << 20  # of the rows of one fragment
MOST_PASSED = 63  # runs that do without fragments after one that was declined, at most
SIZES = 16  # plans of the rest that are kept, each for other numbers of gathered rows
CATALOGS = 4  # of the past, for which a fragment is kept ready
_NOT_ENCODED = (TypeError, ValueError, OverflowError)
_decode_answer = msgpack.Decoder(Answer).decode


def distributed(
    query: plan.Query,
    catalog: Catalog,
    engine: QueryEngine,
    rival: RowPlan | None,
    prepare: Callable[[plan.Query, bool], P],
    shared: frozenset[int] = frozenset(),
) -> DistributedQuery[P] | None:
    """Implements Placement.distributed(). For `shared` see paying_cut()."""
    try:
        if (parts := paying_cut(query, catalog, engine, rival, shared)) is None:
            return None
        replan = partial(distributed, query, catalog, engine, rival, prepare)
        return DistributedQuery(parts, catalog, engine, prepare, replan)
    except (InvalidArgument, QueryError, RecursionError):  # it cannot be sent, or is nested too deeply
        return None


def paying_cut(
    query: plan.Query, catalog: Catalog, engine: QueryEngine, rival: RowPlan | None, shared: frozenset[int]
) -> Cut | None:
    """Returns an optimized query as fragments and the rest, or None if it has no fragments, or they are no better than
    the row executor's plan. `shared`: tables whose rows may lie apart from their children."""
    is_small = rival is not None and rival.cost <= (LEAST_COST if rival.asks_all_groups else MOST_COST)
    if facts(query.plan).traits & (LOCKS | MODIFIES | WRITES) or (rival and is_small and not rival.asks_all_groups):
        return None
    # A small query gains only if it then asks fewer groups, and so goes on while the others are down.
    if is_small and not narrows_hashed_columns(query.plan, catalog):
        return None
    parents = parents_in(query.plan, catalog, engine.tables.layouts) - shared
    parts = cut(query, catalog, engine, parents, is_large=rival is None)
    if parts is not None and parts.parents and not _pays(parts, rival, is_small=is_small):
        parts = cut(query, catalog, engine, frozenset(), is_large=rival is None)
    return parts if parts is not None and _pays(parts, rival, is_small=is_small) else None


def _pays(parts: Cut, rival: RowPlan | None, *, is_small: bool) -> bool:
    if rival is not None and parts.cost > COST_FACTOR * rival.cost:
        return False
    if rival is not None and parts.cost <= LEAST_COST and reads_tables(parts.rest.plan):
        is_small = True  # most of the work stays here, where it would lose the estimates of the gathered tables
    return not (is_small and any(fragment.choices is None for fragment in parts.fragments))


class DistributedQuery(Generic[P]):
    """A query as fragments and the rest. Any thread may run it. `prepare(rest, is_exact)` makes the rest ready to run.
    `replan(shared)` cuts the query anew for tables with shared tenants. Raises InvalidArgument if a fragment has a
    constant that cannot be sent."""

    def __init__(
        self,
        parts: Cut,
        catalog: Catalog,
        engine: QueryEngine,
        prepare: Callable[[plan.Query, bool], P],
        replan: Callable[[frozenset[int]], DistributedQuery[P] | None],
    ) -> None:
        self._parts, self._engine, self._prepare = parts, engine, prepare
        self.fragments = [PreparedFragment(fragment, catalog, engine) for fragment in parts.fragments]
        self._rests: Bounded[tuple[int, ...], P] = Bounded(SIZES)
        self._passed = self._to_pass = 0
        self._marks = {table: SharedTenants(engine.tables.layouts.of(catalog.table(table))) for table in parts.parents}
        self._replan = lru_cache(SIZES)(replan)

    def for_run(self, core: TransactionCore) -> DistributedQuery[P] | None:
        """Returns the fragments that are right for the shared tenants that the transaction sees. This counts among its
        reads."""
        shared = frozenset(
            [table for table, marks in self._marks.items() if marks.may_lag(core) or marks.has_any(core)]
        )
        return self._replan(shared) if shared else self

    def gather(
        self, rows: RowTransaction, parameters: Sequence[object], rows_of: RowsOf, *, is_exact: bool
    ) -> tuple[P, Sequence[object]] | None:
        """Runs the fragments, and returns the rest of the query with its parameters. Returns None if this node has to
        run the whole query. `is_exact`: it needs the row executor's digits."""
        core = rows.transaction.core
        routing = core.engine.routing
        if routing is None or (core.write_count and routing.rules.written_by(core)):
            return None
        try:
            readings = [found for one in self.fragments if (found := one.reading(rows, parameters))]
            if len(readings) < len(self.fragments):
                return None
            if self._to_pass > 0:
                self._to_pass -= 1
                return None
            gathered = [
                fragment.gather(rows, parameters, rows_of, ranges, is_exact=is_exact, past=past)
                for fragment, ranges, past in readings
            ]
        except (StatementCancelled, MemoryBudgetExceeded, RetryableConflict):
            raise
        except (Declined, HashSlotsMoved, PhantomError, DecodeError) as reason:
            self._engine.shortcuts.missed("fragment_declined")
            if isinstance(reason, Declined | QueryError):
                self._to_pass = self._passed = min(2 * self._passed + 1, MOST_PASSED)
            return None
        self._passed = 0
        own = [*parameters[: self._parts.first_parameter], *gathered]
        return self.rest([one.row_count for one in gathered], is_exact=is_exact), own

    def rest(self, row_counts: Sequence[int] = (), *, is_exact: bool = False) -> P:
        """Returns the rest of the query, prepared for about so many rows of each fragment, or for their estimates."""
        sizes = [4 ** (count.bit_length() // 2) for count in row_counts]

        def with_size(part: plan.Part) -> plan.Part:
            if isinstance(part, plan.GivenRows) and sizes:
                return replace(part, row_count=sizes[part.parameter - self._parts.first_parameter])
            return part

        if (prepared := self._rests.get(key := (is_exact, *sizes))) is None:
            query = replace(self._parts.rest, plan=transform(self._parts.rest.plan, with_size))
            prepared = self._rests.put(key, self._prepare(query, is_exact))
        return prepared


class Reading(NamedTuple):
    """What one run of a fragment reads. `past` holds the snapshot of an AS OF open, so that its versions stay."""

    fragment: PreparedFragment
    ranges: ShardedRanges
    past: RowTransaction | None


class PreparedFragment:
    """A fragment that is ready to be sent. `node` is its plan in terms of the statement, and `ids` are those of the
    tables and indexes that it may read. `row_count` stands in for the planner's estimate of a table."""

    def __init__(
        self,
        fragment: Fragment,
        catalog: Catalog,
        engine: QueryEngine,
        row_count: Callable[[Table], float] | None = None,
    ) -> None:
        self._fragment, self._catalog, self._engine = fragment, catalog, engine
        self._row_count = row_count or (lambda table: engine.statistics.of(table).row_count)
        self._is_redefined = False
        self._earlier: Bounded[int, PreparedFragment] = Bounded(CATALOGS)  # by the version of the catalog
        self.node, self._choices, self._inputs = fragment.node, fragment.choices, fragment.inputs
        self._types = [column.type for column in fragment.query.columns]
        numbers = sorted({part.table for part in walk(fragment.query.plan) if isinstance(part, plan.Scan)})
        self._tables = list(map(catalog.table, numbers))
        sent = tuple(map(table_for_groups, self._tables))
        self.ids = numbers + [one.id for table in self._tables for one in table.indexes if is_for_one_group(table, one)]
        types = [
            tuple([one.type for one in item.columns]) if isinstance(item, plan.Query) else (item.type,)
            for item in self._inputs
        ]
        self._codecs = list(map(RowCodec, types))
        self._definition = codec.encode((fragment.query, sent, tuple(types)))
        items = [
            plan.Item(plan.extra_column(one.type), one) for one in self._inputs if isinstance(one, plan.Expression)
        ]
        self._values = query_of(
            plan.Project(plan.Values((), ((),)), tuple(items)), tuple([one.column for one in items])
        )

    @property
    def value_count(self) -> int | None:
        """For how many values of the hashed columns it asks, where an array counts as two. None: for all."""
        if self._choices is None:
            return None
        lists = [values for choices in self._choices for _, values in choices]  # none for tables that lie in one group
        return max([sum(2 if value.type.element else 1 for value in values) for values in lists], default=1)

    def describe(self) -> str:
        """Returns the groups that it asks, for EXPLAIN."""
        routing, count = self._engine.store.engine.routing, self.value_count
        group_count = 0 if routing is None else len(set(routing.router.owners()))
        return f"all {group_count}" if count is None else f"1 of {group_count}{'' if count == 1 else ' for each value'}"

    def row_plan(self, catalog: Catalog) -> RowPlan | None:
        """Returns the plan that a group with all rows would choose, or None if it would use the vector executor."""
        query = query_of(self.node, tuple(dict.fromkeys(outputs(self.node))))
        return prepare(query, catalog, self._engine, counts_trips=False)

    def reading(self, rows: RowTransaction, parameters: Sequence[object]) -> Reading | None:
        """Returns None if the groups cannot serve this run. Raises what a scan AS OF the fragment's moment would."""
        fragment, past = self, None
        if (moment := self._fragment.moment) is not None:
            value = compile_expression(moment, {}, EvaluationContext(parameters))(())
            past = rows_as_of(self._engine.tables, value, rows.now)
            if (earlier := self._for_catalog(past.catalog)) is None:
                return None
            for scan in scans_of(self._fragment.query.plan):
                require_past_scan(context.current().role, past.catalog, rows.catalog, scan)
            fragment = earlier
        ranges = fragment.ranges((past or rows).transaction.core)
        return None if ranges is None else Reading(fragment, ranges, past)

    def _for_catalog(self, earlier: Catalog) -> PreparedFragment | None:
        """Returns the fragment with the definitions of an earlier catalog, or None if it does not fit them."""
        if all(earlier.get(table.id) == table for table in self._tables):
            return self
        if not all(fitted_then(scan, earlier, self._catalog) for scan in scans_of(self._fragment.query.plan)):
            return None
        if (found := self._earlier.get(earlier.version)) is None:
            today, row_count = self._catalog, self._row_count  # the statistics are kept for one definition of a table
            found = PreparedFragment(self._fragment, earlier, self._engine, lambda one: row_count(today.table(one.id)))
            found._is_redefined = found._definition != self._definition
            self._earlier.put(earlier.version, found)
        return found

    def starts(
        self,
        rows: RowTransaction,
        parameters: Sequence[object],
        rows_of: RowsOf,
        ranges: ShardedRanges,
        *,
        is_exact: bool,
    ) -> dict[Share, Start]:
        """Computes the fragment's parameters, and returns the first request for each group that may have rows."""
        values, core = iter(rows_of(self._values, rows, parameters)[0]), rows.transaction.core
        inputs = [
            rows_of(one, rows, parameters) if isinstance(one, plan.Query) else [(next(values),)] for one in self._inputs
        ]
        try:
            encoded = [its_codec.encode(given) for its_codec, given in zip(self._codecs, inputs, strict=True)]
            shares = ranges.shares(self._hash_slots([given[0][0] if given else None for given in inputs]))
        except _NOT_ENCODED:
            raise Declined from None
        if sum(map(len, encoded)) * len(shares) > MOST_BYTES:
            raise Declined
        core.track_reads(tracks_reads := core.track_reads(False))
        run, statement, budget = os.urandom(16), context.current(), current_budget()
        counts = [self._row_count(table) / HASH_SLOT_COUNT for table in self._tables]
        return {
            share: Start(
                run,
                self._definition,
                [count * share.hash_slots.bit_count() for count in counts],
                encoded,
                Session(rows.now, statement.timezone, statement.styles and statement.styles[:4]),
                share.writes,
                tracks_reads,
                is_exact,
                0.0,
                0 if budget is None else max(1, budget.limit_bytes - budget.used_bytes),
            )
            for share in shares
        }

    def gather(
        self,
        rows: RowTransaction,
        parameters: Sequence[object],
        rows_of: RowsOf,
        ranges: ShardedRanges,
        *,
        is_exact: bool,
        past: RowTransaction | None = None,
    ) -> RowSet:
        """Returns the rows of all groups, and adds what these have read to the transaction's reads. Reads of the `past`
        do not count, since no commit can change them."""
        starts = self.starts(rows, parameters, rows_of, ranges, is_exact=is_exact)
        if past is not None:
            in_past = partial(Past, then=past.now, is_redefined=self._is_redefined)
            starts = {share: in_past(*astuple(replace(start, tracks_reads=False))) for share, start in starts.items()}
        answers: dict[Share, list[Answer]] = {share: [] for share in starts}
        bytes_left = min(MOST_BYTES, self._engine.workspace.memory_bytes)
        with closing(pieces_of(ranges, starts)) as pieces:
            for share, answer in pieces:
                if (bytes_left := bytes_left - sum(map(len, answer.rows or ()))) < 0:
                    raise Declined
                answers[share].append(answer)
        gathered = RowSet(self._types)
        for answer in chain.from_iterable(answers.values()):
            gathered.add(answer.rows or (), is_arrow=answer.is_arrow)
        if past is None:
            rows.space.cover(b"", b"")  # it has read, even at a level that does not track what
            for reads in {its[-1].reads for its in answers.values()}:
                add_reads(rows.transaction.core, reads)
        return gathered

    def ranges(self, core: TransactionCore) -> ShardedRanges | None:
        """All that it may read; see ShardedRanges.of()."""
        return ShardedRanges.of(core.engine, core, 0, self.ids, optional=[one.large_values_id for one in self._tables])

    def stream(
        self, rows: RowTransaction, parameters: Sequence[object], rows_of: RowsOf, part: Part, *, is_exact: bool
    ) -> Generator[Answer]:
        """Yields the pieces from the groups of a part as they come, for a transaction that only reads. Raises Declined
        and HashSlotsMoved, also after some pieces."""
        core = rows.transaction.core
        if (ranges := self.ranges(core)) is None:
            raise Declined
        starts = self.starts(rows, parameters, rows_of, ranges, is_exact=is_exact)
        for share, start in starts.items():
            if share.hash_slots & part.hash_slots not in (0, share.hash_slots):  # this node has not heard of a split
                raise HashSlotsMoved
            if share.hash_slots & part.hash_slots:
                with closing(pieces_of(ranges, {share: replace(start, lease_s=part.lease_s)})) as pieces:
                    yield from (answer for _, answer in pieces)

    def _hash_slots(self, values: Sequence[object]) -> int:
        """Returns the hash slots that may have rows for these parameters, and at least one."""
        if self._choices is None:
            return ALL_HASH_SLOTS

        def listed(expressions: Sequence[plan.Expression]) -> list[object]:
            found: list[object] = []
            for expression in expressions:
                value = compile_expression(expression, {}, EvaluationContext(values))(())
                found += cast("list[object]", value or []) if expression.type.element else [value]
            return found

        hash_slots = 0
        for choices in self._choices:
            hash_slots |= hash_slots_of([kind for kind, _ in choices], [listed(some) for _, some in choices])
        return hash_slots or 1


def pieces_of(ranges: ShardedRanges, starts: Mapping[Share, Opening]) -> Generator[tuple[Share, Answer]]:
    """Yields the pieces of all groups as they come. If it ends before the last, it stops their runs."""
    requests: dict[Share, Request] = dict(starts)
    counts = dict.fromkeys(starts, 0)
    try:
        while requests:
            context.current().check()
            answers = ranges.ask(Read.FRAGMENT, [(share, msgpack.encode(one)) for share, one in requests.items()])
            if not all(answers):
                raise Declined
            for share, answer in zip(list(requests), map(_decode_answer, answers), strict=True):
                counts[share] += answer.rows is not None
                requests[share] = Next(starts[share].run, counts[share])
                if answer.is_last:
                    del requests[share]
                if answer.rows is not None:
                    yield share, answer
    except (Declined, InvalidArgument, QueryError, RetryableConflict, StatementCancelled, GeneratorExit):
        with suppress(PhantomError, NotNow):  # a run that nobody asks about ends by itself, only later
            if requests:
                ranges.ask(Read.FRAGMENT, [(share, msgpack.encode(Stop(one.run))) for share, one in requests.items()])
        raise
