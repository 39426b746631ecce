"""The rows of a statement that DuckDB runs: Arrow batches as they come, or Python rows made of them."""

from __future__ import annotations

import json
import re
import weakref
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, TypeVar

from phantomdb.core.errors import PhantomError, database_closed
from phantomdb.query.arrow.columns import arrow_type, is_open, with_scale
from phantomdb.query.arrow.kept import KeptBatches
from phantomdb.query.arrow.results import ArrowRows, Row
from phantomdb.query.arrow.values import require_short_intervals
from phantomdb.query.executors.vector.bounds import Outgrown
from phantomdb.query.executors.vector.functions import translate
from phantomdb.query.plans.plan import Query
from phantomdb.query.support import interruptible
from phantomdb.query.values import Kind

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.query._ext.wire import Columns
    from phantomdb.query.executors.vector.connections import DuckConnection, Holder
    from phantomdb.query.executors.vector.profiles import VectorProfile
    from phantomdb.query.executors.vector.watch import Calls, Watch
    from phantomdb.query.memory.workspace import Workspace

T = TypeVar("T")
# A reader of Arrow passes on only the text of DuckDB's error.
_OF_STORAGE = re.compile(
    r"(?i)\b(IO|Fatal|Internal|Serialization|Catalog|Binder|Data ?Corruption) ?(Error|Exception)"
    r"|Corrupt database file"
)


class StorageFailed(PhantomError):
    """DuckDB has failed in a way that a column copy may have caused. The statement can be run from the rows."""

    holder: Holder | None = None  # of its copies

    def blame_copies(self) -> None:
        """Discards the statement's copies. Call it when the statement has succeeded without them."""
        if self.holder is not None:
            self.holder.fail(self)


def is_fatal(error: Exception) -> bool:
    """Whether DuckDB may refuse all further statements, as after a checkpoint that failed."""
    return type(error).__name__ in ("FatalException", "InternalException") or "has been invalidated" in str(error)


class VectorResult(ArrowRows):
    """The rows of a statement, for one thread at a time. `close` ends the statement early; so does the garbage
    collector."""

    def __init__(
        self,
        release: Callable[[DuckConnection, Watch], None],
        connection: DuckConnection,
        watch: Watch,
        query: Query,
        calls: Calls,
    ) -> None:
        super().__init__(query.names, [column.type for column in query.columns])
        self._connection, self.watch, self._calls = connection, watch, calls
        self._pending: deque[pa.RecordBatch] = deque()
        self._all: KeptBatches | None = None  # of a result that is not streamed
        self._kept: Iterator[pa.RecordBatch] = iter(())  # those of them that are not yet fetched
        self._rows: list[Row] = []  # converted, not yet fetched
        self._at = 0
        self.fixed_scales: Mapping[int, int] = {}  # see Lowered
        self._end = weakref.finalize(self, release, connection, watch)
        self._end.atexit = False  # the executor closes them all

    def start(self, sql: str, parameters: Sequence[object], workspace: Workspace | None) -> None:
        """Runs the text and keeps all batches in the workspace; without one it computes only the first."""
        connection = self._connection
        reader = self._call(lambda: connection.run(sql, parameters, self.types))
        self.watch.reader = reader
        self._schema = self._result_schema(reader.schema)
        if workspace is not None:
            kept = KeptBatches(self._schema if self.types else reader.schema, workspace)
            for batch in self._unfetched():
                kept.add(batch)
            self._all, self._kept = kept, iter(kept)
        elif (first := self._next()) is None:
            self.close()
        else:
            self._pending.append(first)
            self.watch.growth_bytes_max = None  # it is too late for another executor

    def read_once(self) -> None:
        """Makes it a stream, even if all its rows are kept."""
        self._all = None

    def buffer(self, bytes_max: int) -> bool:
        """Computes up to about `bytes_max` of a stream ahead. Returns whether that is all of it."""
        size = sum(batch.nbytes for batch in self._pending)
        while size <= bytes_max:
            if (batch := self._next()) is None:
                return True
            self._pending.append(batch)
            size += batch.nbytes
        return False

    def discard(self) -> None:
        """Computes the rest of a stream for the sake of its errors."""
        deque(self._unfetched(), maxlen=0)

    @property
    def row_bytes(self) -> float:
        return self._connection.row_bytes

    @property
    def is_worth_attempts(self) -> bool:
        """Whether it reads a copy, and calls no function that may have effects."""
        functions = self.watch.functions
        return bool(self._connection.stored) and functions is not None and not functions.asks_context

    def cancel(self) -> None:
        """Cancels the statement. Any thread may call this."""
        self.watch.cancellation.cancel()

    def profile(self, sql: str, parameters: Sequence[object]) -> VectorProfile:
        """Runs the text and returns DuckDB's profile."""

        def run(before: str) -> list[Any]:
            text = before + self._connection.whole_text(sql)
            return list(self._call(lambda: self._connection.cursor.execute(text, list(parameters) or None).fetchall()))

        report = json.loads(run("EXPLAIN (ANALYZE, FORMAT JSON) ")[0][1])
        if "operator" not in report:  # DuckDB has answered from the statistics of a copy
            return {"operator": [{"type": "RESULT", "extra_info": {}, "intermediate_rows": len(run("")), "timing": 0}]}
        return {"operator": report["operator"]}

    def _call(self, function: Callable[[], T]) -> T:
        def translated() -> T:
            try:
                return function()
            except Exception as error:  # noqa: BLE001 - of DuckDB, of Arrow, of the source's stream
                own = self._translate(error)
                try:
                    raise own from own.__cause__  # that of a Python function, and not DuckDB's
                finally:
                    del own  # a cycle of error and frame would keep the rows of all callers

        try:
            with self._calls.one():
                return interruptible.call(translated, self.cancel)
        except BaseException:
            self.close()
            raise

    def _translate(self, error: Exception) -> BaseException:
        if self.watch.is_closing:
            return database_closed()
        cause = (
            self._connection.failure()
            or (error if isinstance(error, PhantomError) else None)
            or self.watch.cancellation.reason()
            or (Outgrown(self.watch.grown_bytes) if self.watch.has_outgrown else None)
        )
        if cause is not None:
            return cause
        translated = translate(error)
        holder = self._connection.holder
        if type(translated) is PhantomError and (holder is not None or is_fatal(error)):
            if holder is not None and _OF_STORAGE.search(f"{type(error).__name__} {error}"):
                holder.fail(error)
            failure = StorageFailed(str(translated))
            failure.holder = holder
            return failure
        return translated

    def _next(self) -> pa.RecordBatch | None:
        """The next batch of DuckDB; None at the end."""
        reader = self.watch.reader
        if reader is None:
            return None

        def read() -> pa.RecordBatch | None:
            if self.watch.has_outgrown:
                raise Outgrown(self.watch.grown_bytes)
            self.watch.cancellation.check()  # the watchdog may be later than this reader
            batch = self._connection.next_batch(reader)
            return None if batch is None else self._converted(batch)

        return self._call(read)

    def _result_schema(self, schema: pa.Schema) -> pa.Schema:
        import pyarrow as pa

        fields = []
        for position, (name, type_) in enumerate(zip(self.names, self.types, strict=True)):
            wanted = schema.types[position] if is_open(type_) else arrow_type(type_)
            if position in self.fixed_scales:
                wanted = with_scale(wanted, self.fixed_scales[position])
            fields.append(pa.field(name, wanted))
        fields += [pa.field("", pa.int32()) for _ in self.varying]
        return pa.schema(fields)

    def _converted(self, batch: pa.RecordBatch) -> pa.RecordBatch:
        import pyarrow as pa

        assert self._schema is not None
        if not self.types:
            return batch
        for position, type_ in enumerate(self.types):
            if type_.innermost.kind is Kind.INTERVAL:
                require_short_intervals(batch.column(position))
        columns = [
            column if column.type == field.type else column.cast(field.type)
            for column, field in zip(batch.columns, self._schema, strict=True)
        ]
        return pa.RecordBatch.from_arrays(columns, schema=self._schema)

    def batches(self) -> Iterator[pa.RecordBatch]:
        """The batches not yet fetched, as Arrow."""
        return map(self._for_users, self._unfetched())

    def _unfetched(self) -> Iterator[pa.RecordBatch]:
        while self._pending:
            yield self._pending.popleft()
        while (batch := next(self._kept, None)) is not None:  # `yield from` would close it with this generator
            yield batch
        while (batch := self._next()) is not None:
            yield batch
        self.close()

    def close(self) -> None:
        """Ends the statement and releases its connection."""
        self._end()

    def fetchmany(self, size: int = 1) -> list[Row]:
        """The next rows, at most `size`; none at the end."""
        rows: list[Row] = []
        while len(rows) < size:
            if self._at == len(self._rows):
                batch = next(self._unfetched(), None)
                if batch is None:
                    break
                self._rows, self._at = self._rows_of(batch), 0
            part = self._rows[self._at : self._at + size - len(rows)]
            self._at += len(part)
            rows += part
        return rows

    def fetchall(self) -> list[Row]:
        """All rows not yet fetched."""
        rows = self._rows[self._at :]
        self._rows, self._at = [], 0
        for batch in self._unfetched():
            rows += self._rows_of(batch)
        return rows

    def parts(self, size: int, start: int = 0) -> Iterator[list[Row]]:
        """All rows from `start` on, at most `size` at a time. A result that is not streamed can be read repeatedly."""
        return self._parts(self._unfetched() if self._all is None else self._all, size, start)

    def columns_once(self, most_rows: int, most_bytes: int) -> Iterator[Columns] | None:
        """All rows for unconverted() of result/portions.py."""
        if self._rows:
            return None
        return self._columns(self._unfetched() if self._all is None else self._all, most_rows, most_bytes)

    @property
    def row_count(self) -> int:
        """The number of rows of a result that is not streamed."""
        return 0 if self._all is None else self._all.row_count

    def streams(self, size: int) -> Iterator[bytes]:
        """All rows, for ReceivedRows in another process; of a streamed result those not yet fetched."""
        return self._streams(self._unfetched() if self._all is None else self._all, size)

    def arrow(self) -> pa.Table:
        """All rows as a table; of a streamed result those not yet fetched."""
        import pyarrow as pa

        return pa.Table.from_batches(self._remaining(), self._user_schema())

    def _remaining(self) -> Iterator[pa.RecordBatch]:
        return self.batches() if self._all is None else map(self._for_users, self._all)

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        """Gives the rows of arrow() batch by batch."""
        import pyarrow as pa

        return pa.RecordBatchReader.from_batches(self._user_schema(), self._remaining()).__arrow_c_stream__(
            requested_schema
        )
