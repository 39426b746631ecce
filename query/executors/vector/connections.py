"""Connections to DuckDB, and the tables that a statement binds to one.

    DuckConnection   runs one statement at a time; it has slots scan_0, scan_1, ... and keeps recent relations
    Slot             a table registered with DuckDB, whose data each statement replaces
    Stream           a table that is produced while DuckDB reads it
    StoredTable      a table in DuckDB's own storage; a WITH before the text gives it the name of a slot

Registering a table costs half a millisecond; a slot that stays registered costs nothing. Making a relation of a text
binds it, which is a third of a small statement's time; so a relation is kept, and is valid while the slots have the
same columns.

DuckDB's limit of memory leaves out the batches in flight: three of each scan, the buffer of the result, and the batches
taken from it. So a statement reserves their room in the account, and gets smaller ones when many statements run.
"""

from __future__ import annotations

import contextlib
from collections import OrderedDict
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, Protocol

from msgspec import Struct

from phantomdb.query.arrow.columns import has_any_length, to_arrow
from phantomdb.query.executors.vector.functions import VectorFunctions
from phantomdb.query.executors.vector.lowering.plans import InputTable, Lowered
from phantomdb.query.memory_account import Room
from phantomdb.query.plans.plan import Expression, Scan, VirtualTable
from phantomdb.query.support import interruptible
from phantomdb.query.values import Type

if TYPE_CHECKING:
    import duckdb
    import pyarrow as pa

SCAN_BYTES = 4 << 20  # of a batch of a stream, if there is room. The next two sizes shrink with it
BATCH_BYTES = 2 << 20  # of a result, by an estimate
BUFFER_BYTES = 10 << 20  # that DuckDB computes of a result before it is read; its default
BATCH_ROWS = 122_880  # at most; DuckDB's own row group
VECTOR_ROWS = 2048  # that DuckDB computes at a time
VALUE_BYTES = 16  # at most, of a value that has no length
KEPT_RELATIONS = 100  # for each connection
FEW_ROWS = 64  # DuckDB may take a smaller table for one of a single row: any order of joins will do


class Stream(Struct, frozen=True):
    """A table that is not in memory. `open` begins to read it, each time with the same rows; `row_count` is a guess."""

    schema: pa.Schema
    row_count: int
    open: Callable[[], Iterable[pa.RecordBatch]]
    row_bytes: float = 0.0  # an estimate


class StoredTable(Struct, frozen=True):
    """Some columns of a copy (query/executors/copies). `hidden`: the identities (high, low) of rows that do not count;
    `added`: further rows, with the same names of columns."""

    relation: str
    columns: tuple[str, ...]
    row_count: int
    has_changed: bool  # since the copy was filled
    hidden: pa.Table | None = None
    added: pa.Table | None = None
    row_bytes: float = 0.0  # an estimate


class Holder(Protocol):
    """Keeps the stored tables of a statement."""

    def fail(self, error: Exception) -> None:
        """DuckDB could not read them."""

    def release(self) -> None: ...


class TableProvider(Protocol):
    """The tables as a statement sees them: its snapshot, with its own writes."""

    def begin(self, connection: DuckConnection | None, tables: Sequence[InputTable], batch_bytes: int) -> None:
        """Called before the scans, with all of them. Without a connection they must give no StoredTable.
        `batch_bytes`: how large a batch of a stream may be."""

    def scan(
        self, scan: Scan | VirtualTable, conditions: Sequence[Expression], scaled: Sequence[int]
    ) -> pa.Table | Stream | StoredTable:
        """The columns of the scan in their order (names do not matter), typed as by values.arrow_type(), and then the
        scales of the numerics at the positions `scaled`. A scan without columns gets one of any type, for its row
        count. Rows that fail one of `conditions` may be left out. A stream is read by DuckDB's threads, one at a
        time."""


# -------------------------------------------------------------------- slots


class _Slot:
    """An Arrow stream, by the PyCapsule interface, whose data can be exchanged."""

    def __init__(self) -> None:
        self.clear()

    def clear(self) -> None:
        """Drops the data."""
        self._data: pa.Table | Stream | None = None
        self._check: Callable[[], None] | None = None
        self.failure: Exception | None = None

    def set(self, data: pa.Table | Stream, check: Callable[[], None] | None = None) -> None:
        """`check` is called for each batch of a stream, and raises to end the statement."""
        self._data, self._check = data, check

    def rows(self) -> int | None:
        data = self._data
        return None if data is None else data.row_count if isinstance(data, Stream) else data.num_rows

    def schema(self) -> pa.Schema | None:
        return None if self._data is None else self._data.schema

    def __arrow_c_schema__(self) -> object:
        import pyarrow as pa

        schema = pa.schema([("x", pa.null())]) if self._data is None else self._data.schema
        return schema.__arrow_c_schema__()

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        """Opened once for each time that DuckDB reads the table."""
        import pyarrow as pa

        data = self._data
        assert data is not None
        if not isinstance(data, Stream):
            return data.__arrow_c_stream__(requested_schema)
        return pa.RecordBatchReader.from_batches(data.schema, self._batches(data)).__arrow_c_stream__(requested_schema)

    def _batches(self, data: Stream) -> Iterator[pa.RecordBatch]:
        """Yields the batches of a stream. DuckDB passes on only an error's text, so the error itself is kept in
        `failure`."""
        try:
            for batch in data.open():
                if self._check is not None:
                    self._check()
                yield batch
        except Exception as error:
            self.failure = error
            raise


def _named(data: pa.Table | Stream, names: list[str]) -> pa.Table | Stream:
    import pyarrow as pa

    if not isinstance(data, Stream):
        return data.rename_columns(names)
    schema = pa.schema([field.with_name(name) for field, name in zip(data.schema, names, strict=True)])
    return Stream(schema, data.row_count, lambda: (batch.rename_columns(names) for batch in data.open()))


def _row_bytes(data: pa.Table | Stream | StoredTable) -> float:
    return data.row_bytes if isinstance(data, Stream | StoredTable) else data.get_total_buffer_size() / (len(data) or 1)


def _with_row_count(slot: str, column_count: int, row_count: int) -> str:
    """A query for the rows of a slot, of which DuckDB expects about `row_count`.

    An Arrow stream cannot tell its length, and DuckDB would build a join's hash table from the larger side. So the slot
    is united with a branch that is estimated at that many rows, and gives none. Its limit and its NULLs are no
    constants: DuckDB would drop the branch, or count one distinct value."""
    nulls = ", ".join(["if(range < 0, NULL, NULL)"] * column_count)
    rounded = 1 << row_count.bit_length()  # so that the text comes again
    return f"FROM temp.main.{slot} UNION ALL (SELECT {nulls} FROM range({rounded}) LIMIT (SELECT 0))"


def _computed_rows(table: InputTable) -> pa.Table:
    """The rows that were computed while the text was printed."""
    import pyarrow as pa

    values: Iterable[Sequence[object]] = zip(*table.rows, strict=True) if table.rows else [()] * len(table.columns)
    return pa.Table.from_arrays(
        [to_arrow(column_values, column.type) for column_values, column in zip(values, table.columns, strict=True)],
        [f"c{column.id}" for column in table.columns] or ["x"],
    )


# -------------------------------------------------------------------- connections


class DuckConnection:
    """A connection to DuckDB. Other threads use `cursor` to interrupt it."""

    def __init__(self, cursor: duckdb.DuckDBPyConnection, functions: VectorFunctions) -> None:
        self.cursor, self.functions = cursor, functions
        self.slots: list[_Slot] = []
        self._relations: OrderedDict[tuple[object, ...], duckdb.DuckDBPyRelation] = OrderedDict()
        self.holder: Holder | None = None
        self.stored: dict[int, StoredTable] = {}  # by position among the tables of the statement
        self._common: list[str] = []  # the WITH queries that define tables
        self._is_in_transaction = False
        self._most_slots = 0
        self._room: Room | None = None  # of the statement's batches
        self._divisor = 1  # of the sizes of batches and buffer
        self._batch_rows = BATCH_ROWS  # of the statement's result
        self.row_bytes = 0.0  # of a row of each table together

    def bind(
        self, lowered: Lowered, provider: TableProvider, check: Callable[[], None], *, may_be_stored: bool = True
    ) -> None:
        """Puts the tables of a statement into the slots. Raises what `provider` and `check` raise."""
        tables = lowered.tables
        self._most_slots = 3 * len(tables)  # a stored table may have hidden and added rows
        self.row_bytes = 0.0
        self._make_room()
        provider.begin(self if may_be_stored else None, tables, SCAN_BYTES // self._divisor)
        for position, table in enumerate(tables):
            check()
            names = [f"c{column.id}" for column in table.columns] or ["x"]
            node = table.node
            data = _computed_rows(table) if node is None else provider.scan(node, table.conditions, table.scaled)
            self.row_bytes += _row_bytes(data)
            if isinstance(data, StoredTable):
                select = self._select(data, len(tables) + 2 * len(self.stored), lowered.takes_top_rows)
                self._common.append(f"{table.name}({', '.join(names)}) AS NOT MATERIALIZED ({select})")
                self.stored[position] = data
            else:
                slot = self.put(position, _named(data, names), check)
                row_count = self.slots[position].rows() or 0
                if len(tables) > 1 and row_count >= FEW_ROWS:
                    select = _with_row_count(slot, len(names), row_count)
                    self._common.append(f"{table.name} AS NOT MATERIALIZED ({select})")

    def _make_room(self) -> None:
        """Sizes change by powers of two, so that the setting seldom does."""
        self._room = Room("batches", 2 * SCAN_BYTES)
        divisor = 1 << ((2 * SCAN_BYTES - 1) // self._room.reserve()).bit_length()
        if divisor != self._divisor:
            self.execute(f"SET max_streaming_buffer_size = '{BUFFER_BYTES // divisor}B'")
            self._divisor = divisor

    def _select(self, table: StoredTable, free_slot: int, takes_top_rows: bool) -> str:
        select = f"SELECT {', '.join(table.columns) or 'TRUE'} FROM "
        if table.hidden is None:
            # For ORDER BY with LIMIT, DuckDB skips row groups by extremes that deleted and replaced values have left in
            # its statistics, and so misses rows. Below any filter it only reads the most promising groups first.
            keeps_groups = " WHERE low IS NOT DISTINCT FROM low" if takes_top_rows and table.has_changed else ""
            return select + table.relation + keeps_groups
        # OFFSET keeps conditions above the join: they must not fail for a row that is hidden.
        hidden = self.put(free_slot, table.hidden)
        text = f"({select}{table.relation} ANTI JOIN {hidden} USING (high, low) OFFSET 0)"
        if table.added is None or not table.added.num_rows:
            return text
        return f"{text} UNION ALL {select}{self.put(free_slot + 1, table.added)}"

    def put(self, position: int, data: pa.Table | Stream, check: Callable[[], None] | None = None) -> str:
        """Fills a slot, and returns its name."""
        self._register(position + 1)
        self.slots[position].clear()
        self.slots[position].set(data, check)
        return f"scan_{position}"

    def _register(self, count: int) -> None:
        while len(self.slots) < count:
            slot = _Slot()
            interruptible.complete(partial(self.cursor.register, f"scan_{len(self.slots)}", slot))
            self.slots.append(slot)

    def whole_text(self, sql: str) -> str:
        """The text with the definitions of its tables."""
        return f"WITH {', '.join(self._common)} {sql}" if self._common else sql

    def freeze(self, relation: str) -> None:
        """From now until clear() the connection sees this stored table as it is now."""
        if not self._is_in_transaction:
            self._register(self._most_slots)  # a rollback would take back those that come later
            self._is_in_transaction = True
            self.execute("BEGIN")
        self.execute(f"SELECT 1 FROM {relation} LIMIT 0")  # a transaction begins in each database at its first use

    def execute(self, sql: str, parameters: Sequence[object] = ()) -> list[tuple[Any, ...]]:
        """Runs a text of our own. Errors are DuckDB's, or those of a stream."""

        def fetch() -> list[tuple[object, ...]]:
            try:
                return self.cursor.execute(sql, parameters or None).fetchall()
            except Exception as error:  # noqa: BLE001 - DuckDB passes on only the text of a stream's error
                raise (self.failure() or error) from None

        return interruptible.call(fetch, self.cursor.interrupt)

    def count(self, sql: str, parameters: Sequence[object] = ()) -> int:
        """Runs a change, and returns the number of its rows."""
        return int(self.execute(sql, parameters)[0][0])

    def run(self, sql: str, parameters: Sequence[object], types: Sequence[Type]) -> pa.RecordBatchReader:
        """Runs a text over the slots, for next_batch(). `types`: of the result. Its texts and documents are taken to be
        as long as the rows that they come from. They may be far longer, so such a result comes a vector at a time."""
        sql = self.whole_text(sql)
        relation = self.cursor.sql(sql, params=list(parameters)) if parameters else self._relation(sql)
        may_widen = any(map(has_any_length, types))
        row_bytes = VALUE_BYTES * (len(types) + 1) + self.row_bytes * may_widen
        self._batch_rows = min(int(BATCH_BYTES / self._divisor / row_bytes) + 1, BATCH_ROWS)
        return relation.to_arrow_reader(min(self._batch_rows, VECTOR_ROWS if may_widen else BATCH_ROWS))

    def next_batch(self, reader: pa.RecordBatchReader) -> pa.RecordBatch | None:
        """Joins what the reader of run() gives until a batch has its rows or its bytes. None at the end."""
        import pyarrow as pa

        pieces, row_count, size = [], 0, 0
        for piece in reader:
            pieces.append(piece)
            row_count += piece.num_rows
            if row_count >= self._batch_rows or (size := size + piece.get_total_buffer_size()) >= BATCH_BYTES:
                break
        return pa.concat_batches(pieces) if len(pieces) > 1 else pieces[0] if pieces else None

    def _relation(self, sql: str) -> duckdb.DuckDBPyRelation:
        """The relation of a text over the present columns of the slots; the most recently used ones are kept."""
        key = sql, *(slot.schema() for slot in self.slots)
        if key not in self._relations:
            self._relations[key] = self.cursor.sql(sql)
            if len(self._relations) > KEPT_RELATIONS:
                self._relations.popitem(last=False)
        self._relations.move_to_end(key)
        return self._relations[key]

    def failure(self) -> Exception | None:
        return next((slot.failure for slot in self.slots if slot.failure is not None), None)

    def clear(self) -> None:
        """Releases the data of the last statement."""
        for slot in self.slots:
            slot.clear()
        self.stored, self._common, self._room = {}, [], None
        holder, self.holder = self.holder, None
        try:
            if self._is_in_transaction:
                interruptible.complete(self._roll_back)
        finally:
            if holder is not None:
                holder.release()

    def _roll_back(self) -> None:
        self._is_in_transaction = False
        with contextlib.suppress(Exception):  # DuckDB has failed, or is closed
            self.execute("ROLLBACK")

    def close(self) -> None:
        self.cursor.close()
