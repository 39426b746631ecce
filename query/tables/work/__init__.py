"""Applies a catalog change to rows (query/catalog/work.py), and builds indexes while others write.

execute() works inside the transaction of the change, which must be serializable: its reads are validated, so no row can
be added unnoticed. On a large table that would block writers for a long time, so there an index is built in steps:

    1. the index is saved as WRITE_ONLY: from that commit on, all writers maintain it, which the fence ensures
    2. batches: each small transaction adds the entries of some rows, and saves the position to continue from
    3. the index is made PUBLIC

A batch reads at one snapshot, and only the keys that it writes are checked for conflicts. That is enough: a concurrent
writer that changes or removes an entry of a row writes that entry's key, and a writer that does not leaves the entry
correct.

The batches of a sharded table run at the leaders of its groups, each over its own rows (in_groups.py). They go in
rounds, and the position that is saved after each is that of the group which is furthest behind.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Container, Iterable
from functools import partial
from operator import itemgetter
from typing import TYPE_CHECKING, TypeVar, cast

from phantomdb.core.storage.transactions import KeyTransaction, run
from phantomdb.core.support import stopping
from phantomdb.query._ext.rows import SortedEntries
from phantomdb.query._ext.rows.documents import DocumentRows
from phantomdb.query.catalog import constraints as catalog_constraints
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.keys import CATALOG_PREFIX, ROWS_PREFIX, id_prefix, id_range, statistics_key
from phantomdb.query.catalog.objects import IndexState, Table
from phantomdb.query.catalog.work import (
    BuildIndex,
    Change,
    ConvertColumn,
    CopyCounter,
    CopyRows,
    DropRange,
    DropStatistics,
    EndAtCommit,
    FillColumn,
    MarkParents,
    MoveRows,
    RebindView,
    RebuildIndex,
    RefuseRows,
    RewriteRows,
    RowWork,
    TransferRows,
    UpdateRows,
    ValidateCheck,
    ValidateForeignKey,
    ValidateNotNull,
)
from phantomdb.query.errors import ExclusionViolation, UniqueViolation
from phantomdb.query.indexes.keys import Row, picker
from phantomdb.query.indexes.layout import IndexLayout
from phantomdb.query.plans.plan import ROW_KEY
from phantomdb.query.tables.reader import StoredRows
from phantomdb.query.tables.rows import RowTransaction, TableStore
from phantomdb.query.tables.statement import RowStatement
from phantomdb.query.tables.work import partitions, rewriting
from phantomdb.query.tables.work.in_groups import Built, GroupWork, RowShare, count_in_groups, rows_where, rule_of
from phantomdb.query.tables.work.reading import KEY, is_empty, value_of
from phantomdb.query.tables.work.validation import validate
from phantomdb.query.tables.writer import TableWriter

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.core.storage.transactions import Isolation

SMALL_TABLE_ROWS = 10_000  # up to this size, an index is built inside the transaction that creates it
BATCH_ROWS = 16_384
SLOW_BATCH_ROWS = 500  # used if a row may have many entries, or if Python computes them
STEP_TIMEOUT_S = 60.0
ROUND_S = 1.0  # of the batches in the groups
MOST_PASSED = 255  # batches that run here after a round that the groups have declined, at most
CONFLICTING_ROWS = (UniqueViolation, ExclusionViolation)  # end a build, whose index is then dropped
T = TypeVar("T")
_ROWS = bytes((ROWS_PREFIX,))
PROGRESS = b"b"  # under the catalog's prefix: b | index id -> whole key of the row to continue from


# -------------------------------------------------------------------- inside the transaction


def execute(rows: RowTransaction, work: Iterable[RowWork], groups: GroupWork | None = None) -> Catalog:
    """Does `work`, in order, for a change whose catalog is `rows.catalog`. Returns the catalog to save, in which the
    completed indexes are public. Skips RebindView, which the frontend handles, and EndAtCommit, which the session
    handles. `groups` do what they can for sharded tables.

    IntegrityViolation: a row breaks a new constraint. LimitExceeded: too much for one transaction.
    """
    for item in work:
        match item:
            case DropRange():
                rows.delete_ranges([id_range(item.id)])
                rows.catalog_space.delete(_progress_key(item.id))
            case RefuseRows() | TransferRows() if is_empty(rows, item.table):
                pass
            case BuildIndex():
                if _is_building(rows.catalog, item.table, item.index) or not is_empty(rows, item.table):
                    _build_all(rows, item, groups)
            case RebuildIndex():
                rows.delete_ranges([id_range(item.index)])
                _build_all(rows, BuildIndex(item.table, item.index), groups)
            case FillColumn():
                rewriting.fill(rows, item)
            case UpdateRows():
                rewriting.update(rows, item)
            case DropStatistics():
                rows.catalog_space.delete(statistics_key(item.id))
            case RewriteRows():
                rewriting.rewrite(rows, item)
            case MoveRows():
                from phantomdb.query.tables.sharding import move_rows

                move_rows(rows, item.table)
            case MarkParents():
                from phantomdb.query.tables.tenants.marks import mark_parents

                mark_parents(rows, item)
            case ConvertColumn():
                rewriting.convert(rows, item)
            case ValidateNotNull() | ValidateCheck() | ValidateForeignKey():
                validate(rows, item, groups)
            case RefuseRows():
                partitions.refuse_rows(rows, item, groups)
            case TransferRows():
                partitions.transfer_rows(rows, item)
            case CopyRows():
                from phantomdb.query.tables.work.templates import copy_rows

                copy_rows(rows, item)
            case CopyCounter():
                rows.sequences.copy(rows.catalog_space, rows.catalog.sequence(item.sequence), item.target)
            case RebindView() | EndAtCommit():
                pass
    return rows.catalog


def is_enforced(catalog: Catalog, item: RowWork) -> bool:
    """Whether the work validates a constraint that `catalog` already has as NOT VALID, so that all writers obey it."""
    if not isinstance(item, ValidateCheck | ValidateForeignKey) or not isinstance(
        table := catalog.get(item.table), Table
    ):
        return False
    constraints = table.checks if isinstance(item, ValidateCheck) else table.foreign_keys
    return any(constraint.name == item.name and not constraint.is_valid for constraint in constraints)


def sharded_parents(rows: RowTransaction, catalog: Catalog, work: Iterable[RowWork]) -> set[int]:
    """The sharded tables to which the foreign keys refer that the work validates. Their groups do not say which
    parents they have found, so all must stay until the commit."""
    targets = {
        key.target
        for item in work
        if isinstance(item, ValidateForeignKey)
        for key in catalog.table(item.table).foreign_keys
        if key.name == item.name
    }
    return set(filter(rows.is_sharded, targets))


def put_off_builds(
    rows: RowTransaction, change: Change, own: Container[int] = (), groups: GroupWork | None = None
) -> tuple[Change, tuple[BuildIndex, ...]]:
    """The change without index builds on large tables, and those builds: call build_index for each after the commit.
    `own`: tables that no other session sees, so their builds need not be postponed. The index of an empty table is
    public at once, which saves a second change of the catalog."""
    catalog, later = change.catalog, list[BuildIndex]()
    for item in change.work:
        if not isinstance(item, BuildIndex):
            continue
        if is_empty(rows, item.table):
            catalog = catalog_constraints.set_index_state(catalog, item.table, item.index, IndexState.PUBLIC)
        elif item.table not in own and not _is_small(rows, item.table, groups):
            later.append(item)
    return Change(catalog, tuple([item for item in change.work if item not in later]), change.created), tuple(later)


def _is_small(rows: RowTransaction, table: int, groups: GroupWork | None) -> bool:
    if (count := count_in_groups(groups, rows, rows.catalog.table(table), SMALL_TABLE_ROWS + 1)) is None:
        count = sum(1 for _ in rows.space.scan(*id_range(table), False, SMALL_TABLE_ROWS + 1))
    return count <= SMALL_TABLE_ROWS


def _build_all(rows: RowTransaction, item: BuildIndex, groups: GroupWork | None) -> None:
    layout = rows.layout(item.table)
    writer, index = RowStatement(rows).writer(item.table, is_maintenance=True), layout.index(item.index)
    start, stop = layout.range()
    going_on = None if groups is not None and _add_selected_entries(rows, writer, index, groups) else start
    while going_on is not None:
        _, going_on = _add_entries(rows, writer, index, going_on, stop, BATCH_ROWS)
    rows.catalog = catalog_constraints.set_index_state(rows.catalog, item.table, item.index, IndexState.PUBLIC)


def _add_selected_entries(rows: RowTransaction, writer: TableWriter, index: IndexLayout, groups: GroupWork) -> bool:
    """Adds the entries of all rows, of which the groups send only what the index has. Returns False if it has done
    nothing, because they decline, or the work needs whole rows."""
    from phantomdb.query.indexes.quoted_texts import index_as_written

    layout, core = writer.layout, rows.transaction.core
    if layout.expiry is not None or index.index.is_exclusion or index.reads_own_entries:
        return False
    table, inputs = layout.table, sorted(index.inputs)
    columns = [KEY, *[value_of(table.columns[at]) for at in inputs]]
    predicate = index_as_written(index.index, table).predicate
    node = rows_where(table, columns, None if predicate is None else predicate.bound)
    if (found := groups.select(rows, [table], node, columns)) is None:
        return False
    found.sort(key=itemgetter(0))  # of two equal rows, the same one is reported as without groups
    as_row = picker([1 + inputs.index(at) if at in inputs else len(columns) for at in range(len(table.columns))])
    for first in range(0, len(found), BATCH_ROWS):
        stopping.check()
        page = [(cast("bytes", values[0]), as_row((*values, None))) for values in found[first : first + BATCH_ROWS]]
        if index.index.is_unique:
            _prefetch_entries(core, index, page)
            for row_key, row in page:
                writer.add_entries(index, row, row_key)
        else:
            rows.space.write(entry for row_key, row in page for entry in index.new_entries(core, row, row_key).items())
    return True


def _prefetch_entries(core: TransactionCore, index: IndexLayout, found: Iterable[tuple[bytes, Row]]) -> None:
    """Asks the groups at once who has the keys that these rows, each after its row key, need in a unique index."""
    if (routing := core.engine.routing) is not None and core.engine.has_rules:
        keys = [entry for row_key, row in found for entry, value in index.entries(row, row_key).items() if value]
        routing.prefetch([_ROWS + key for key in keys], core.snapshot_timestamp)


def _add_entries(
    rows: RowTransaction, writer: TableWriter, index: IndexLayout, start: bytes, stop: bytes, most: int
) -> tuple[int, bytes | None]:
    """Adds the entries of the next rows from `start` on, `most` of them if they are plain. Returns (number of rows, key
    to continue from, or None at the end)."""
    layout, core = writer.layout, rows.transaction.core
    is_alive = rows.life_test(layout)
    if index.index.is_unique and core.engine.has_rules:
        pairs = rows.space.scan(start, stop, False, most if index.plain else SLOW_BATCH_ROWS)
        _prefetch_entries(core, index, StoredRows(rows.space).decoded(layout, pairs))
    if is_alive is None and not index.index.is_exclusion:
        mark, added = core.mark(), None
        if index.plain is not None:
            added = layout.format.add_entries(core, index.plain, start, stop, most)
        elif (documents := index.document_index()) is not None:
            plain = DocumentRows(core.engine, layout.keys.prefix, layout.keys.codec, (), None)
            if (progress := plain.add_entries(core, documents, start, stop, SLOW_BATCH_ROWS)) is not None:
                added = progress[0], progress[1] if progress[0] == SLOW_BATCH_ROWS else None
        if added is not None:
            return added
        core.rollback_to(mark)
    return _add_computed_entries(rows, writer, index, start, stop)


def _add_computed_entries(
    rows: RowTransaction, writer: TableWriter, index: IndexLayout, start: bytes, stop: bytes
) -> tuple[int, bytes | None]:
    """_add_entries() for an index whose entries Python computes. They are written together and in order, unless a row
    has to see those of the rows before it."""
    layout, core = writer.layout, rows.transaction.core
    is_alive = rows.life_test(layout)
    is_row_by_row = index.index.is_unique or index.index.is_exclusion or index.reads_own_entries
    gathered, count = SortedEntries(len(index.keys.prefix)), 0
    is_whole = is_row_by_row or is_alive is not None
    sources = [number if is_whole or at in index.inputs else None for number, at in layout.positions.items()]
    for found in layout.reader(core.engine, [*sources, ROW_KEY]).range(core, start, stop, SLOW_BATCH_ROWS):
        row, row_key = found[:-1], found[-1]
        if is_alive is not None and not is_alive(row):
            writer.delete(row_key)  # so that every stored row has its entries
        elif is_row_by_row:
            writer.add_entries(index, row, row_key)
        else:
            gathered.add(index.new_entries(core, row, row_key))
        count += 1
        start = layout.key_of(row_key) + b"\0"
        if gathered.is_full:
            break
    gathered.write(core)
    return count, start if count == SLOW_BATCH_ROWS or gathered.is_full else None


# -------------------------------------------------------------------- in steps


def unfinished_builds(catalog: Catalog) -> list[BuildIndex]:
    """The indexes to continue building after the database opens."""
    return [
        BuildIndex(item.id, index.id)
        for item in catalog.objects.values()
        if isinstance(item, Table)
        for index in item.indexes
        if index.state is IndexState.WRITE_ONLY
    ]


def build_index(
    tables: TableStore,
    table: int,
    index: int,
    progress: Callable[[int], None] | None = None,
    check: Callable[[], None] = lambda: None,
    groups: GroupWork | None = None,
) -> None:
    """Completes a WRITE_ONLY index whose definition is committed, and makes it public, while others write. It may be
    stopped at any time; the next call continues from there. `progress(rows)`: called after each batch with the number
    of rows added since the call began. `check`: called before each transaction; may raise to stop. Does nothing if the
    index was dropped or is complete.

    CONFLICTING_ROWS: two rows break the constraint, and the index is dropped. RetryableConflict: no batch could commit
    for STEP_TIMEOUT_S.
    """
    total, rounds = 0, _Rounds(groups, BuildIndex(table, index))

    def batch(transaction: KeyTransaction) -> tuple[int, bool]:
        check()
        return _batch(tables, transaction, table, index, rounds)

    try:
        is_over = False  # writers add the entries of later rows
        while not is_over:
            count, is_over = run_step(tables, batch, "snapshot")
            total += count
            if progress is not None and count:
                progress(total)
    except CONFLICTING_ROWS:
        run_step(tables, lambda transaction: _drop(tables, transaction, table, index), "serializable")
        raise
    run_step(tables, lambda transaction: _publish(tables, transaction, table, index), "serializable")


class _Rounds:
    """The rounds of one build in the groups."""

    def __init__(self, groups: GroupWork | None, item: BuildIndex) -> None:
        self._groups, self._item = groups, item
        self._reached: dict[RowShare, bytes] = {}
        self._version = self._passed = self._to_pass = 0

    def run(self, rows: RowTransaction, start: bytes, stop: bytes) -> Built | None:
        """Runs the next round for the rows between these keys. Returns None if the caller has to run a batch."""
        if self._groups is None or not rows.is_sharded(self._item.table):
            return None
        if self._to_pass:
            self._to_pass -= 1
            return None
        if self._version != rows.catalog.version:  # a definition may have emptied the index, to build it anew
            self._version, self._reached = rows.catalog.version, {}
        built = self._groups.build(rows, self._item, lambda share: max(start, self._reached.get(share, start)))
        if built is None:
            self._to_pass = self._passed = min(2 * self._passed + 1, MOST_PASSED)
            return None
        self._passed, self._reached = 0, {share: one.reached or stop for share, one in built.items()}
        reached = min(self._reached.values())
        return Built(sum([one.row_count for one in built.values()]), None if reached == stop else reached)


def build_share(
    tables: TableStore, item: BuildIndex, share: RowShare, start: bytes, check: Callable[[], None]
) -> Built | None:
    """Adds the entries of a share's rows from `start` on, in batches, for ROUND_S. It is right on any node, and moves
    no row on the one that leads the share's group. Returns None if the index is not being built here, or the table has
    another rule. Raises as build_index(), but drops nothing."""
    deadline, (first, stop) = time.monotonic() + ROUND_S, id_range(item.table)
    most = -(-BATCH_ROWS // 4)  # more would commit in pieces, which go into the log twice

    def batch(start: bytes, transaction: KeyTransaction) -> Built | None:
        check()
        rows, routing = tables.rows(transaction), transaction.core.engine.routing
        if routing is None or not _is_building(rows.catalog, item.table, item.index):
            return None
        if rule_of(rows, item.table) != share.rule:
            return None
        statement = RowStatement(rows)
        writer, total = statement.writer(item.table, is_maintenance=True), 0
        while True:  # a commit for a few entries would move more bytes than they have
            with routing.fetching.confined(_ROWS + start, _ROWS + stop, share.hash_slots):
                count, reached = _add_entries(rows, writer, writer.layout.index(item.index), start, stop, most)
            total += count
            is_full = total >= BATCH_ROWS or transaction.core.write_count >= SLOW_BATCH_ROWS
            if reached is None or is_full or time.monotonic() >= deadline:
                statement.finish()
                return Built(total, reached)
            start = reached

    total, start = 0, max(start, first + b"\0")  # no key lies between, and any other scan of the table stays whole
    while (built := run_step(tables, partial(batch, start), "snapshot")) is not None:
        total += built.row_count
        if built.reached is None or time.monotonic() >= deadline:
            return Built(total, built.reached)
        start = built.reached
    return None


def _batch(
    tables: TableStore, transaction: KeyTransaction, table: int, index: int, rounds: _Rounds
) -> tuple[int, bool]:
    """Adds the entries of the next rows; returns how many rows there were, and whether they were the last."""
    rows = tables.rows(transaction)
    if not _is_building(rows.catalog, table, index):
        return 0, True
    layout = rows.layout(table)
    start, stop = layout.range()
    progress_key = _progress_key(index)
    start = rows.catalog_space.get(progress_key) or start
    if (built := rounds.run(rows, start, stop)) is None:
        statement = RowStatement(rows)
        built = Built(
            *_add_entries(
                rows, statement.writer(table, is_maintenance=True), layout.index(index), start, stop, BATCH_ROWS
            )
        )
        statement.finish()
    count, reached = built
    if count:
        # A transaction that drops the index deletes this key, so the two conflict here.
        rows.catalog_space.put(progress_key, reached or stop)
    return count, reached is None


def _publish(tables: TableStore, transaction: KeyTransaction, table: int, index: int) -> None:
    rows = tables.rows(transaction)
    if _is_building(rows.catalog, table, index):
        tables.catalogs.change(
            transaction, catalog_constraints.set_index_state(rows.catalog, table, index, IndexState.PUBLIC)
        )
        rows.catalog_space.delete(_progress_key(index))


def _drop(tables: TableStore, transaction: KeyTransaction, table: int, index: int) -> None:
    rows = tables.rows(transaction)
    if _is_building(rows.catalog, table, index):
        change = _without_index(rows.catalog, table, index)
        rows.catalog = change.catalog
        tables.catalogs.change(transaction, execute(rows, change.work))


def _without_index(catalog: Catalog, table: int, index: int) -> Change:
    of = catalog.table(table)
    definition = next(item for item in of.indexes if item.id == index)
    drop = catalog_constraints.drop_constraint if definition.is_constraint else catalog_constraints.drop_index
    return drop(catalog, table, definition.name, cascade=True)


def _is_building(catalog: Catalog, table: int, index: int) -> bool:
    definition = catalog.get(table)
    return isinstance(definition, Table) and any(
        item.id == index and item.state is IndexState.WRITE_ONLY for item in definition.indexes
    )


def _progress_key(index: int) -> bytes:
    return PROGRESS + id_prefix(index)


def run_step(tables: TableStore, function: Callable[[KeyTransaction], T], isolation: Isolation) -> T:
    """Calls `function` in transactions of its own until one commits. Raises RetryableConflict if none did within
    STEP_TIMEOUT_S."""
    return run(
        lambda age: KeyTransaction(tables.store, CATALOG_PREFIX, isolation, age), function, timeout_s=STEP_TIMEOUT_S
    )
