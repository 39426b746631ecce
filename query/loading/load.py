"""Loading many rows: what COPY and Database.load() do.

    batches -> rows in Arrow columns (whole_rows.py)  -> insert   through TableWriter, in the transaction
               or Python's values (values.py)         -> ingest   keys and records sorted, made tables at once

A transaction holds its writes in memory, so it has a limit. A session without an open transaction may load more into an
empty table: rows and index entries are written as finished tables of the store, bypassing log and memtable, and appear
all at once (storage/ingest.py). At that moment, while commits wait, the load checks that the table and the parents of
its foreign keys have not changed since it began; otherwise it inserts the rows instead. A cluster node shares its log
with the others and cannot ingest tables, so there a load is one large transaction.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import chain, compress
from typing import TYPE_CHECKING, Any

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.errors import LimitExceeded, PhantomError, RetryableConflict
from phantomdb.core.storage.locks import Mode
from phantomdb.core.support.stopping import check
from phantomdb.query._ext.rows import DistinctPairs
from phantomdb.query._ext.rows.arrow import encode_rows, insert_rows
from phantomdb.query._ext.rows.writing import separated
from phantomdb.query.catalog.keys import CATALOG_PREFIX, ROWS_PREFIX
from phantomdb.query.catalog.objects import Column, Table, View
from phantomdb.query.catalog.storage import fence_key
from phantomdb.query.errors import (
    DatatypeMismatch,
    DuplicateColumn,
    DuplicateTable,
    FeatureNotSupported,
    GeneratedColumn,
    QueryError,
    UndefinedColumn,
    UndefinedTable,
)
from phantomdb.query.functions.text.quoting import quote_ident
from phantomdb.query.indexes.keys import ByteRange, Row
from phantomdb.query.loading.documents import WHOLE, documents_of, import_documents
from phantomdb.query.loading.frames import GAPS, columns_of, reader_of, refuse_periods
from phantomdb.query.loading.names import Name, as_collection, find_table, name_of
from phantomdb.query.loading.replay import CannotRepeat, Rereading, repeatable
from phantomdb.query.loading.runs import Pair, SortedRuns
from phantomdb.query.loading.values import Batch, RowInErrors, column_type, values_or_errors
from phantomdb.query.loading.whole_rows import WholeRows, defaults_of, has_volatile_checks, suits, whole_rows
from phantomdb.query.memory_account import Claim
from phantomdb.query.sessions.implicit import run_implicit
from phantomdb.query.state.earlier_view import as_statement
from phantomdb.query.tables import violations
from phantomdb.query.tables.constraints import Reference
from phantomdb.query.tables.layout import TableLayout
from phantomdb.query.tables.rows import DEFAULT, RowTransaction
from phantomdb.query.tables.statement import RowStatement
from phantomdb.query.tables.writer import TableWriter
from phantomdb.query.values import JSON

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.query.sessions.session import Session

FEW_ROWS = 20_000  # up to this many, a transaction is the better way
FEW_BYTES = 16 << 20  # of rows that are read ahead to find that out
SORT_BYTES = 128 << 20  # of rows and index entries in memory, all together
BATCH_ROWS, BATCH_BYTES = 65_536, 16 << 20
CACHED_PARENTS = 1_000_000  # parent keys cached for each foreign key


def load(
    session: Session,
    table: str,
    data: object,
    columns: Sequence[str] | None = None,
    *,
    schema: str = "",
    execute: Callable[[str], object] | None = None,
) -> int:
    """Adds the rows of anything with __arrow_c_stream__; see Database.load(). With `execute`, which runs SQL in the
    session, a missing table is created, and dropped again if the load fails."""
    reader, name = reader_of(data), name_of(session, table, schema)
    fields = columns_of(reader.schema)
    refuse_periods(reader.schema, fields)
    names = fields if columns is None else list(columns)
    if len(names) != len(fields):
        raise DatatypeMismatch(f"{len(names)} columns are named, but the data has {len(fields)}")
    if (match := find_table(session, name)) is not None:
        if match[1].is_flexible:
            return _load_documents(session, match[0], reader, fields, names)
        return load_batches(session, match[1], names, _arrow_batches(reader, fields, names))
    if execute is None:
        raise UndefinedTable(f'relation "{table}" does not exist; create=True makes it', table=table)
    try:
        execute(f"CREATE TABLE {name} ({column_definitions(reader, names)})")
    except DuplicateTable:  # another session was quicker
        return load(session, table, reader, columns, schema=schema)
    try:
        return load(session, table, reader, columns, schema=schema)
    except BaseException:
        with contextlib.suppress(PhantomError):  # a failed transaction takes the table back itself
            execute(f"DROP TABLE {name}")
        raise


def _load_documents(
    session: Session, collection: Name, reader: pa.RecordBatchReader, fields: Sequence[str], names: Sequence[str]
) -> int:
    """Each row becomes a document, as the rows of a file do."""
    types = [
        JSON if name == WHOLE else column_type(reader.schema.field(field).type)
        for name, field in zip(names, fields, strict=True)
    ]
    documents = documents_of(_stoppable(_arrow_batches(reader, fields, names)), names, types)
    with as_collection(session, collection) as name:
        return import_documents(session, name, documents, replaces=False, batch_rows=None, report=lambda _count: None)


def column_definitions(reader: pa.RecordBatchReader, columns: Sequence[str] | None = None) -> str:
    """The columns of a table for the data, as CREATE TABLE lists them. May raise FeatureNotSupported."""
    fields = columns_of(reader.schema)
    return ", ".join(
        f"{quote_ident(name)} {column_type(reader.schema.field(field).type)}"
        for name, field in zip(columns or fields, fields, strict=False)
    )


def _arrow_batches(reader: pa.RecordBatchReader, fields: Sequence[str], names: Sequence[str]) -> Iterator[Batch]:
    done = 0
    positions = [position for position, name in enumerate(reader.schema.names) if name in fields]
    all_gaps = [(reader.schema.field(position).metadata or {}).get(GAPS, b"") for position in positions]
    for whole in reader:
        step = min(BATCH_ROWS, 1 + whole.num_rows * BATCH_BYTES // (1 + whole.nbytes))
        for start in range(0, whole.num_rows, step):
            batch = whole.slice(start, step)
            columns = [batch.column(position) for position in positions]
            gaps = [marks[done : done + batch.num_rows] for marks in all_gaps]
            yield Batch(names, columns, batch.num_rows, partial(_locate, done + 1), gaps=gaps)
            done += batch.num_rows


def _locate(first: int, row: int) -> str:
    return f"row {first + row}"


def load_batches(
    session: Session, table: Table, names: Sequence[str], batches: Iterable[Batch], *, statement_triggers: bool = True
) -> int:
    """Adds the rows of `batches`, each with the columns `names`, to the table and returns their number. Runs in the
    session's transaction if one is open, else atomically. Errors as for INSERT. Raises LimitExceeded if the load is too
    large for a transaction, and as repeatable() does. `statement_triggers`: whether the table's triggers FOR EACH
    STATEMENT fire."""
    columns = _columns(table, names)
    if isinstance(view := session.catalog.get(table.id), View):
        return _load_instead(session, view, columns, batches, statement_triggers)
    with session.failing():
        is_free = _require_loading(session, table)
    with repeatable(batches) as source:
        if not statement_triggers and any(trigger.for_statement for trigger in table.triggers):
            insert = partial(_insert, session, table.id, columns, source, statement_triggers=False)
            loaded = (
                session.run_statement(insert, target=table.id)
                if session.in_transaction
                else _commit(session, table.id, insert)
            )
        elif session.in_transaction:
            loaded = _run_insert(session, table.id, columns, source)
        else:
            loaded = _load_alone(session, table.id, columns, source, is_free=is_free)
    session.engine.statistics.note(table.id, loaded)
    return loaded


def _run_insert(session: Session, number: int, columns: Sequence[Column], batches: Iterable[Batch]) -> int:
    """Inserts as one statement, each of whose attempts iterates over `batches`."""
    return session.run_statement(partial(_insert, session, number, columns, batches), target=number)


def _taken(batches: list[Batch], claim: Claim) -> Iterator[Batch]:
    """The batches, each of which is freed when it has been used."""
    while batches:
        yield batches.pop(0)
    claim.release()


def _load_alone(
    session: Session, number: int, columns: Sequence[Column], batches: Iterable[Batch], *, is_free: bool
) -> int:
    """Loads outside of a transaction, in the way that suits the number of rows and the store."""
    pending, few, count, size = _stoppable(batches), [], 0, 0
    claim, is_small = Claim("load", session.engine.limits), True
    while is_small and (batch := next(pending, None)) is not None:
        few.append(batch)
        count, size = count + batch.row_count, size + batch.memory_bytes
        is_small = count <= FEW_ROWS and size <= FEW_BYTES and claim.has_room(size)
    if is_small:
        return _commit_insert(session, number, columns, few)
    whole, store = Rereading(chain(_taken(few, claim), pending), lambda: _stoppable(batches)), session.engine.store
    is_local = store.replica is None and store.engine.routing is None and not store.is_attached
    if is_free and is_local and not session.needs_receipt:
        with _transaction(session):
            if session.run_statement(lambda rows: _may_ingest(rows.unguarded, number), writes=False):
                with contextlib.suppress(RetryableConflict):  # it has left nothing, and an insert can wait
                    return session.run_statement(
                        lambda rows: _Ingest(session, rows.unguarded, number, columns).run(whole), target=number
                    )
    return _commit_insert(session, number, columns, whole)


def _commit_insert(session: Session, number: int, columns: Sequence[Column], batches: Iterable[Batch]) -> int:
    return _commit(session, number, partial(_insert, session, number, columns, batches))


def _commit(session: Session, number: int, insert: Callable[[RowTransaction], int]) -> int:
    """Inserts in a transaction of its own, and tries again after a conflict, as a single statement does."""

    def work() -> int:
        count = session.run_statement(insert, target=number)
        session.commit()
        return count

    with session.attempts() as attempts:
        return run_implicit(session, attempts, partial(session.begin, "snapshot", is_optimistic=True), work)


def _load_instead(
    session: Session, view: View, columns: Sequence[Column], batches: Iterable[Batch], runs_if_empty: bool
) -> int:
    """Passes the rows to the triggers INSTEAD OF INSERT of a view. They are held in memory, since the statement may
    have to run again."""
    from phantomdb.query.changes.instead import ViewChange

    if (rights := session.identity.limited_rights(session.catalog)) is not None:
        rights.require_use(view)
        rights.require("insert", view, [column.id for column in columns])
    types, change = (
        [column.type for column in columns],
        ViewChange(view, "INSERT", [one.id - 1 for one in columns], None),
    )
    values = [row for batch in _stoppable(batches) for row in zip(*batch.values(types), strict=True)]

    def insert(rows: RowTransaction) -> None:
        rows.write_to(view.id, (view.id,))
        change.run(None, rows.unguarded, values, ())

    if values or runs_if_empty:
        session.run_statement(insert, target=view.id)
    return len(values)  # as in PostgreSQL, whatever the triggers return


def _require_loading(session: Session, table: Table) -> bool:
    """Whether the rows need no checks of the role's rights. Raises FeatureNotSupported if policies apply, as in
    PostgreSQL."""
    rights = session.identity.limited_rights(session.catalog)
    if rights is not None and rights.has_policies(table):
        raise FeatureNotSupported(
            "COPY FROM and loads are not supported with row-level security; use INSERT", table=table.name
        )
    if rights is None:
        return True
    from phantomdb.query.access.calls import revoked_calls

    rights.require("insert", table, ())
    return rights.is_free_in(table) and not revoked_calls(session.catalog, rights, table)


def _stoppable(batches: Iterable[Batch]) -> Iterator[Batch]:
    """Yields the batches, with a check for cancellation before each."""
    for batch in batches:
        check()
        yield batch


@contextlib.contextmanager
def _transaction(session: Session) -> Iterator[None]:
    session.begin("snapshot", is_optimistic=True)
    try:
        yield
        session.commit()
    except BaseException:
        session.rollback()
        raise


def _columns(table: Table, names: Sequence[str]) -> list[Column]:
    """Returns the columns with these names. May raise UndefinedColumn, DuplicateColumn or GeneratedColumn, and raises
    FeatureNotSupported for a collection."""
    if table.is_flexible:
        raise FeatureNotSupported(f'loading into the collection "{table.name}"')
    columns = []
    for name in names:
        column = table.column(name) or table.column(name.lower())  # as SQL reads names without quotes
        if column is None:
            raise UndefinedColumn(
                f'column "{name}" of relation "{table.name}" does not exist', table=table.name, column=name
            )
        if column.generated is not None:
            raise GeneratedColumn(f'column "{name}" is a generated column', table=table.name, column=name)
        if column in columns:
            raise DuplicateColumn(f'column "{name}" specified more than once', column=name)
        columns.append(column)
    return columns


def _insert(
    session: Session,
    number: int,
    columns: Sequence[Column],
    batches: Iterable[Batch],
    rows: RowTransaction,
    *,
    statement_triggers: bool = True,
) -> int:
    statement = RowStatement(rows)
    writer = statement.writer(number, is_of_partition=not statement_triggers)
    return as_statement(session.call_stack, rows, partial(_write, statement, writer, columns, batches))


def _write(statement: RowStatement, writer: TableWriter, columns: Sequence[Column], batches: Iterable[Batch]) -> int:
    rows = statement.rows
    types = {column.id: column.type for column in writer.layout.table.columns}
    if any(types.get(column.id) != column.type for column in columns):  # it has waited for ALTER TABLE
        raise CannotRepeat
    try:
        # Other writers check a role's rights on Python's values, and rows of groups are fetched ahead by them.
        if type(writer) is TableWriter and suits(writer.layout) and not rows.transaction.core.engine.has_rules:
            batches = _filled(writer.layout, columns, batches, writer.default)
            count = sum(_insert_whole(rows, writer, whole) for whole in whole_rows(writer, columns, batches))
        else:
            batches = _filled(writer.layout, columns, batches, lambda _position: DEFAULT)
            count = sum(_insert_values(writer, columns, batch) for batch in batches)
        writer.announce(writer.rules.inserting(tuple(range(len(types)))))  # if no row has done so
        statement.finish()
    except LimitExceeded as error:
        raise LimitExceeded(
            f"{error}. A load outside of a transaction into an empty table has no such limit; or load "
            "in parts, or open the database with a larger memtable_bytes"
        ) from None
    return count


def _filled(
    layout: TableLayout, columns: Sequence[Column], batches: Iterable[Batch], default: Callable[[int], object]
) -> Iterator[Batch]:
    """The batches with default(position of the column) where a dict has lacked a key."""
    for batch in batches:
        if not any(batch.gaps):
            yield batch
            continue
        lists = [list(values) for values in batch.values([column.type for column in columns])]
        with RowInErrors(batch) as at:
            for column, values, marks in zip(columns, lists, batch.gaps, strict=True):
                for at.row in compress(range(batch.row_count), marks):
                    values[at.row] = default(layout.positions[column.id])
        yield Batch(batch.names, lists, batch.row_count, batch.locate, is_converted=True)


def _insert_whole(rows: RowTransaction, writer: TableWriter, whole: WholeRows) -> int:
    layout, count = writer.layout, whole.valid_count()
    first = rows.sequences.next_row_ids(layout.table.id, count).start if layout.has_hidden_key and count else 0
    with RowInErrors(whole.batch) as at:
        insert_rows(
            writer,
            writer.rules.inserting(tuple(range(len(whole.arrays)))),
            [array.slice(0, count) for array in whole.arrays],
            count,
            first,
            at,
        )
    whole.refuse(count)
    return count


def _insert_values(writer: TableWriter, columns: Sequence[Column], batch: Batch) -> int:
    lists, count = batch.values([column.type for column in columns]), 0
    with RowInErrors(batch) as at:
        for at.row, row in enumerate(writer.expecting(_with_defaults(writer.layout, columns, lists, batch.row_count))):
            count += writer.insert(row) is not None
    return count


def _with_defaults(
    layout: TableLayout, columns: Sequence[Column], lists: Sequence[list[Any]], count: int
) -> Iterable[Row]:
    """Whole rows from the values of some columns, with DEFAULT in the others."""
    by_position: list[Any] = [[DEFAULT] * count] * len(layout.table.columns)
    for column, values in zip(columns, lists, strict=True):
        by_position[layout.positions[column.id]] = values
    return zip(*by_position, strict=True)


def load_accepted(session: Session, table: Table, names: Sequence[str], batch: Batch) -> dict[int, QueryError]:
    """Adds the valid rows of a batch in one transaction, and returns the errors of the others. Foreign keys are checked
    at the end, and a violation rejects the whole batch. Errors as for load_batches()."""
    columns = _columns(table, names)
    _require_loading(session, table)
    refused: dict[int, QueryError] = {}

    def insert(rows: RowTransaction) -> int:
        refused.clear()
        lists = []
        for data, column in zip(batch.columns, columns, strict=True):
            values, errors = values_or_errors(data, column.type, batch.locate)
            lists.append(values)
            refused.update(errors)
        statement = RowStatement(rows)
        writer = statement.writer(table.id)
        for row, cells in enumerate(writer.expecting(_with_defaults(writer.layout, columns, lists, batch.row_count))):
            if row not in refused:
                try:
                    writer.insert(cells)
                except QueryError as error:  # before anything of the row was written
                    refused[row] = error
        statement.finish()
        return batch.row_count - len(refused)

    loaded = _commit(session, table.id, insert)
    session.engine.statistics.note(table.id, loaded)
    return refused


# -------------------------------------------------------------------- ingestion, which bypasses the transaction


def _may_ingest(rows: RowTransaction, number: int) -> bool:
    """Whether the table is empty and nothing about it needs to see its own new rows."""
    layout = rows.layout(number)
    keys = layout.table.foreign_keys
    if any(trigger.is_block and trigger.is_enabled for trigger in layout.table.triggers):
        return False
    if has_volatile_checks(layout):
        return False
    is_replica = rows.routines is not None and rows.routines.is_replica
    if layout.table.skips_foreign_keys or (is_replica and (keys or layout.triggers)):
        return False
    if any(other.first_interval is not None for other in (layout.keys, *(index.keys for index in layout.indexes))):
        return False  # equal intervals can have different keys
    if any(index.index.is_exclusion or index.reads_own_entries for index in layout.indexes):
        return False
    if layout.expiry is not None or any(key.target == number or key.is_deferrable for key in keys):
        return False
    if any(parent.expiry or parent.table.shard_prefix for parent in [rows.layout(key.target) for key in keys]):
        return False  # the check of such a parent may write
    return next(rows.space.scan(*layout.range(), False, 1), None) is None


class _Ingest:
    """One load into an empty table."""

    def __init__(self, session: Session, rows: RowTransaction, number: int, columns: Sequence[Column]) -> None:
        self.session, self.rows, self.columns = session, rows, columns
        self.writer = RowStatement(rows).writer(number)
        self.layout: TableLayout = self.writer.layout
        self.table = self.layout.table
        self.outgoing: list[tuple[Reference, set[bytes]]] = [(key, set()) for key in self.writer.rules.parents]
        self.snapshot = rows.transaction.snapshot_timestamp
        store = session.engine.store
        self._claim = Claim("load", session.engine.limits)
        limit = self._claim.reserve(SORT_BYTES) // (1 + len(self.layout.indexes))
        folder = store.options.temporary_folder
        self.runs = {self.table.id: SortedRuns(limit, folder)}
        self.runs |= {index.index.id: SortedRuns(limit, folder) for index in self.layout.indexes}
        if self.table.large_values_id is not None:
            self.runs[self.table.large_values_id] = SortedRuns(limit, folder)
        layout = self.layout
        self.indexes = [(index.plain, self.runs[index.index.id].pairs) for index in layout.indexes if index.plain]
        # whether all that is stored follows from the bytes of the given values
        self.takes_columns = layout.keys.is_plain and len(self.indexes) == len(layout.indexes) and suits(layout)

    def run(self, batches: Iterable[Batch]) -> int:
        store = self.session.engine.store
        batches = _filled(self.layout, self.columns, batches, self.writer.default)
        with contextlib.ExitStack() as stack:
            stack.callback(self._claim.release)
            for runs in self.runs.values():
                stack.enter_context(runs)
            count = sum(
                map(self.add_whole, whole_rows(self.writer, self.columns, batches))
                if self.takes_columns
                else map(self.add, batches)
            )
            store.ingest(ROWS_PREFIX, self.pairs(), self.check)
        self.writer.rules.counts.inserted += count
        return count

    def add_whole(self, whole: WholeRows) -> int:
        """Adds the keys, records and index entries of a batch to the sorted runs."""
        layout, batch, count = self.layout, whole.batch, whole.batch.row_count
        whole.refuse(whole.valid_count())
        if self.outgoing:
            rows = whole.values({position for outgoing, _ in self.outgoing for position in outgoing.child_positions})
            for outgoing, verified in self.outgoing:
                self.require_parents(outgoing, verified, rows, batch)
        first = self.rows.sequences.next_row_ids(self.table.id, count).start if layout.has_hidden_key else 0
        encode_rows(layout.format, whole.arrays, count, first, self.runs[self.table.id].pairs, self.indexes)
        for runs in self.runs.values():
            runs.spill()
        return count

    def add(self, batch: Batch) -> int:
        """Adds a batch by way of Python values: for generated columns, triggers, and keys that are computed."""
        rows = self.complete(batch)
        layout = self.layout
        if not layout.indexes and not self.outgoing:
            first = (
                self.rows.sequences.next_row_ids(self.table.id, batch.row_count).start
                if (layout.has_hidden_key)
                else None
            )
            self.runs[self.table.id].add(self.writer.encoded(rows, first))
            return batch.row_count
        rows = list(rows)
        prefix = layout.keys.prefix
        if layout.has_hidden_key:
            row_keys = list(map(layout.row_key, rows, self.rows.sequences.next_row_ids(self.table.id, len(rows))))
        else:
            row_keys = list(map(layout.row_key, rows))
        keys = [prefix + key for key in row_keys]
        self.runs[self.table.id].add(list(zip(keys, map(layout.record, rows), strict=True)))
        for index in layout.indexes:
            entries = partial(index.new_entries, self.rows.transaction.core)
            self.runs[index.index.id].add(
                [pair for row, key in zip(rows, row_keys, strict=True) for pair in entries(row, key).items()]
            )
        for outgoing, verified in self.outgoing:
            self.require_parents(outgoing, verified, rows, batch)
        return len(rows)

    def complete(self, batch: Batch) -> Iterable[Row]:
        """The rows with defaults and generated columns, after the per-row checks. The result can be iterated once."""
        layout, writer, count = self.layout, self.writer, batch.row_count
        supplied: dict[int, list[Any]] = dict(
            zip(
                [layout.positions[column.id] for column in self.columns],
                batch.values([column.type for column in self.columns]),
                strict=True,
            )
        )
        generated = {position for position, _ in layout.generated}
        positions = range(len(self.table.columns))
        supplied |= defaults_of(writer, [at for at in positions if at not in supplied and at not in generated], batch)
        lists = [supplied.get(position) or [None] * count for position in positions]
        rows: Iterable[Row] = zip(*lists, strict=True)
        if layout.generated or layout.checks or layout.triggers:
            completed = []
            with RowInErrors(batch) as at:
                for at.row, row in enumerate(rows):
                    completed.append(writer.checked(row))
            return completed
        for position in layout.not_null:
            if None in lists[position]:
                with RowInErrors(batch) as at:
                    at.row = lists[position].index(None)
                    raise violations.not_null(self.table, position, tuple(values[at.row] for values in lists))
        return rows

    def require_parents(self, outgoing: Reference, verified: set[bytes], rows: Sequence[Row], batch: Batch) -> None:
        """Raises ForeignKeyViolation if a row has no parent. These reads are not recorded one by one, since check()
        covers the whole parent table."""
        keys = [outgoing.parent_key(row) for row in rows]
        new_keys = [key for key in set(keys) - verified if key]
        parents = self.rows.space.multi_get(new_keys)
        missing = {key for key, parent in zip(new_keys, parents, strict=True) if parent is None}
        with RowInErrors(batch) as at:
            for at.row, (key, row) in enumerate(zip(keys, rows, strict=True)):
                if key == b"" or key in missing:
                    outgoing.require_parent(self.rows.transaction.core, self.rows, row)
        if len(verified) > CACHED_PARENTS:
            verified.clear()
        verified.update(new_keys)

    def pairs(self) -> Iterator[Pair]:
        """All keys in order. May raise UniqueViolation."""
        return chain.from_iterable(map(self.pairs_of, sorted(self.runs)))

    def pairs_of(self, number: int) -> Iterator[Pair]:
        """The large values are taken from the rows as these pass. Their id is the last."""
        pairs = DistinctPairs(self.runs[number], partial(self.duplicate, number))
        if number != self.table.id or (large := self.table.large_values_id) is None:
            return pairs
        return separated(self.writer.core, self.writer.rules, pairs, self.runs[large].add)

    def duplicate(self, number: int, key: bytes) -> Exception:
        if number == self.table.id:
            return violations.duplicate_key(self.table, self.layout.key_values(key, None))
        index = self.layout.index(number)
        return violations.duplicate_entry(self.table, index.index, index.keys.types, index.keys.decode(key))

    def check(self) -> None:
        """Runs just before the rows become visible, while commits wait. RetryableConflict, or a cancellation."""
        check()
        engine = self.session.engine.store.engine
        rows, catalog = KeySpace(engine, ROWS_PREFIX), KeySpace(engine, CATALOG_PREFIX)
        ranges: list[ByteRange] = [self.layout.range()]
        fences = [fence_key(self.table.id)]
        for key in self.table.foreign_keys:
            parent = self.rows.layout(key.target)
            ranges += [parent.range(), *((index.keys.start, index.keys.stop) for index in parent.indexes)]
            fences.append(fence_key(key.target))
        # an open transaction that has claimed rows of a table holds a lock on it
        holder = self.rows.transaction.holder
        locks = [(key.target, Mode.EXCLUSIVE) for key in self.table.foreign_keys] + [
            (self.table.id, Mode.SHARE_ROW_EXCLUSIVE)
        ]
        is_in_use = not all(holder.table.try_acquire(holder, ("relation", table), mode) for table, mode in locks)
        if (
            is_in_use
            or any(rows.changed_since(self.snapshot, start, stop) for start, stop in ranges)
            or any(
                catalog.changed_since(self.snapshot, fence, fence + b"\0")
                or engine.holder(bytes((CATALOG_PREFIX,)) + fence)
                for fence in fences
            )
        ):
            raise RetryableConflict(
                f'table "{self.table.name}", or one its foreign keys point to, was changed during '
                "the load; nothing was loaded, run it again"
            )
