"""A large UPDATE or DELETE in the groups: each leader changes its own rows, and the statement's node only commits.

    Change    the leader runs the statement's query as a fragment, and gives the rows to the row writer of its node
    Stage     once all have succeeded, each stages its writes (core/storage/sharding/delegation.py)

A group may decline as for any fragment, and the statement's node then makes the change itself. That node never sees
the staged rows, so only the last statement of a transaction can run in this way.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, suppress
from functools import partial
from itertools import chain, islice
from typing import TYPE_CHECKING, Protocol

from msgspec import msgpack

from phantomdb.cluster.fragments.asking import PreparedFragment, pieces_of
from phantomdb.cluster.fragments.definitions import DECLINED, lies_in_groups
from phantomdb.cluster.fragments.locality import names_tenant
from phantomdb.cluster.fragments.messages import Answer, Change, Changed, Declined, Stage
from phantomdb.cluster.fragments.planning import fragment_of
from phantomdb.cluster.fragments.portable import Portable, needs_no_session, portable
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.limits import FORMAT_OF_LARGE_VALUES
from phantomdb.core.storage.sharding.delegation import Delegate, delegate, take_back
from phantomdb.core.storage.sharding.messages import Read
from phantomdb.core.storage.sharding.pushdown import ShardedRanges, Share, add_reads
from phantomdb.core.storage.transactions import Isolation, KeyTransaction
from phantomdb.query.catalog import codec
from phantomdb.query.catalog.objects import Table
from phantomdb.query.catalog.storage import VERSION_BYTES
from phantomdb.query.changes.compile import compile_change
from phantomdb.query.errors import IntegrityViolation, MemoryBudgetExceeded, StatementCancelled
from phantomdb.query.plans import plan

if TYPE_CHECKING:
    from phantomdb.core.storage.sharding.routing import Routing
    from phantomdb.query.changes.programs import ChangeProgram
    from phantomdb.query.engine import QueryEngine
    from phantomdb.query.executors.placement import PlannedQuery, RowsOf
    from phantomdb.query.result import Row
    from phantomdb.query.support.cancellation import Cancellation
    from phantomdb.query.tables.rows import RowTransaction

Source = Callable[[Callable[[Sequence[object], Iterable["Row"]], int]], tuple[int, bytes]]  # GroupQueries.consumed()
LEAST_ROWS = 5000  # that are expected to change; fewer commit sooner in one piece
TRIAL_ROWS = 64  # show whether a change leaves its group, before all the work is done
_decode_changed = msgpack.Decoder(Changed).decode


class Run(Protocol):
    """The way of a leader's thread to the statement's requests."""

    cancellation: Cancellation

    def give(self, piece: Answer) -> None: ...
    def await_stage(self) -> Stage: ...


# -------------------------------------------------------------------- at the statement's node


def change_in_groups(
    engine: QueryEngine,
    program: ChangeProgram,
    source: PlannedQuery,
    rows: RowTransaction,
    parameters: Sequence[object],
    rows_of: RowsOf,
) -> int | None:
    """Has the groups run the last statement of a transaction, and returns the number of changed rows. Returns None,
    having changed nothing, if this node has to run it."""
    core, routing = rows.transaction.core, rows.transaction.core.engine.routing
    if routing is None or not (_is_large(source, rows) and _may_delegate(engine, program, rows)):
        return None
    try:
        if (opened := _requests(engine, program.statement, rows, parameters, rows_of)) is None:
            return None
        with closing(pieces_of(*opened)) as pieces:
            return _count(routing, rows, *opened, pieces)
    except (StatementCancelled, MemoryBudgetExceeded, RetryableConflict):
        raise
    except (*DECLINED, RecursionError):
        engine.shortcuts.missed("fragment_declined")
        take_back(core)
        return None


def _is_large(prepared: PlannedQuery, rows: RowTransaction) -> bool:
    row_plan = prepared.row_plan(rows.transaction.core) or prepared.row_plan(is_forced=True)
    if row_plan is None or row_plan.estimated_rows < LEAST_ROWS:
        return False
    return not names_tenant(prepared.query.plan, rows.catalog)  # that statement is routed, and needs no other group


def _may_delegate(engine: QueryEngine, program: ChangeProgram, rows: RowTransaction) -> bool:
    transaction, table = rows.transaction, rows.catalog.get(program.table)
    return (
        engine.store.allowed_format() >= FORMAT_OF_LARGE_VALUES  # older nodes do not know the request
        and not (transaction.is_pessimistic or transaction.core.write_count or transaction.core.routed)
        and not (rows.routines is not None and rows.routines.is_replica)
        and isinstance(table, Table)
        and lies_in_groups(rows, table)
    )


def _requests(
    engine: QueryEngine, statement: plan.Change, rows: RowTransaction, parameters: Sequence[object], rows_of: RowsOf
) -> tuple[ShardedRanges, dict[Share, Change]] | None:
    """Returns the first request for each group, or None if the statement needs its session or more than one scan."""
    catalog = rows.catalog
    if not isinstance(statement, plan.Update | plan.Delete) or statement.returning is not None:
        return None
    if (sent := portable(plan.Modify(statement), rows.is_sharded, lambda _table: None)) is None or sent.moment:
        return None
    assert isinstance(sent.node, plan.Modify)
    program = compile_change(sent.node.change, engine.tables, catalog, reads_records=True)
    if program.query is None or not program.is_streamed:
        return None
    if not all(map(needs_no_session, (*program.expressions, *program.reach.expressions))):
        return None
    source = fragment_of(program.query, Portable(program.query.plan, sent.inputs), catalog)
    fragment, encoded = PreparedFragment(source, catalog, engine), codec.encode(sent.node.change)
    if (ranges := fragment.ranges(rows.transaction.core)) is None:
        return None
    starts = fragment.starts(rows, parameters, rows_of, ranges, is_exact=True)
    return ranges, {share: Change(start.run, start, encoded, _version_of(rows)) for share, start in starts.items()}


def _version_of(rows: RowTransaction) -> bytes:
    return rows.catalog.stored_version.to_bytes(VERSION_BYTES)


def _count(
    routing: Routing,
    rows: RowTransaction,
    ranges: ShardedRanges,
    requests: dict[Share, Change],
    pieces: Iterator[tuple[Share, Answer]],
) -> int:
    """Waits for the change in all groups, and then for their pieces."""
    core, changed = rows.transaction.core, dict[Share, Changed]()
    rows.space.cover(b"", b"")  # it has read, even at a level that does not track what
    for share, answer in islice(pieces, len(requests)):
        changed[share] = _decode_changed(b"".join(answer.rows or ()))
        add_reads(core, answer.reads)
    if row_count := sum([one.row_count for one in changed.values()]):
        rows.transaction.holder.can_repeat = False  # no undo() reaches the pieces
        groups = [share.group for share, one in changed.items() if one.has_pieces]
        name = delegate(routing, core, groups, b"".join({one.root_reads for one in changed.values()}))
        stages = {share: Stage(requests[share].run, one.token, name) for share, one in changed.items()}
        if not all(ranges.ask(Read.FRAGMENT, [(share, msgpack.encode(one)) for share, one in stages.items()])):
            raise Declined
        for _ in pieces:
            pass
    return row_count


# -------------------------------------------------------------------- at a group's leader


def answer_change(root: QueryEngine, group: int, snapshot: int, request: Change, source: Source, run: Run) -> None:
    """Changes a group's rows, and stages the writes when it is told to. `root` is the engine of the leader's node."""
    isolation: Isolation = "serializable" if request.source.tracks_reads else "snapshot"
    transaction, routing = KeyTransaction(root.store, None, isolation, None, snapshot), root.store.engine.routing
    try:
        rows, statement = root.tables.rows(transaction), codec.decode(request.statement, object)
        if routing is None or transaction.snapshot_timestamp != snapshot:
            raise Declined
        if _version_of(rows) != request.catalog_version or not isinstance(statement, plan.Change):
            raise Declined
        rows.now = request.source.session.now
        program = compile_change(statement, root.tables, rows.catalog, reads_records=True)
        done_so_far = partial(Delegate, routing, transaction.core, group)
        row_count, reads = source(partial(_write, program, rows, done_so_far))
        if not (done := done_so_far()).keeps_to_group():
            raise Declined
        changed = Changed(os.urandom(8), row_count, done.has_pieces, done.root_reads)
        run.give(Answer([msgpack.encode(changed)], reads=reads))
        if (stage := run.await_stage()).token != changed.token:
            raise Declined
        for part in done.pieces():
            run.cancellation.check()
            routing.router.stage(stage.name, group, part)
    finally:
        transaction.rollback()
    run.give(Answer([], is_last=True))


def _write(
    program: ChangeProgram,
    rows: RowTransaction,
    done_so_far: Callable[[], Delegate],
    parameters: Sequence[object],
    source: Iterable[Row],
) -> int:
    write, rest = partial(program.write, rows.transaction.core, rows, tuple(parameters), None, None), iter(source)
    trial = list(islice(rest, TRIAL_ROWS))
    with suppress(IntegrityViolation):  # the other rows may put that right
        write(trial)
    if not done_so_far().keeps_to_group():
        raise Declined
    rows.undo(0)
    row_count = write(chain(trial, rest))
    rows.check_deferred()
    assert isinstance(row_count, int)
    return row_count
