"""The executors of one server, over the store of one group.

A group has no catalog: each fragment brings the definitions of its tables. It has no present either, since a prepared
transaction may yet write versions at an earlier timestamp. So its column copies move only to the snapshots of
fragments, for which the participant has made sure that no more versions will come.
"""

from __future__ import annotations

import math
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from types import SimpleNamespace
from typing import TYPE_CHECKING, TypeVar, cast

from msgspec import msgpack
from msgspec.structs import replace

from phantomdb.cluster.fragments.locality import names_tenant
from phantomdb.cluster.fragments.messages import WRITES_BYTES, Answer, Declined, Past, Start
from phantomdb.cluster.fragments.row_sets import RowCodec, RowSet
from phantomdb.core._ext.storage.engine import KeySpace, Snapshot
from phantomdb.core._ext.storage.sharding import decode, encode_range, reads_of
from phantomdb.core._ext.storage.transactions import TransactionCore, TransactionKeySpace
from phantomdb.core.errors import DatabaseClosed, PhantomError
from phantomdb.core.storage.sharding.changes import Page, Piece, in_pieces
from phantomdb.core.storage.sharding.messages import Read, encode_request
from phantomdb.core.storage.sharding.router import NotNow
from phantomdb.core.storage.transactions import Reader
from phantomdb.query import context
from phantomdb.query.catalog import codec
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.keys import ID_BYTES, ROWS_PREFIX, id_range
from phantomdb.query.catalog.objects import Table
from phantomdb.query.catalog.storage import CatalogCache
from phantomdb.query.engine import QueryEngine
from phantomdb.query.execution.plan_cache import PreparedQueries
from phantomdb.query.execution.queries import QueryExecutor
from phantomdb.query.executors.copies.changes import ChangedKeys
from phantomdb.query.executors.copies.manager import ColumnCopies
from phantomdb.query.executors.vector.results import VectorResult
from phantomdb.query.planning.statistics import StatisticsCache
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.result import Row, RowStream
from phantomdb.query.support.bounded import Bounded
from phantomdb.query.support.budgets import Budget, run_within
from phantomdb.query.support.cancellation import Cancellation
from phantomdb.query.support.long_calls import enforcing
from phantomdb.query.tables.rows import RowTransaction
from phantomdb.query.types.styles import Styles
from phantomdb.query.upgrade import upgraded
from phantomdb.query.values import BIGINT, Type

if TYPE_CHECKING:
    from phantomdb.core.storage.sharding.participant import Participant
    from phantomdb.core.storage.store import Store
    from phantomdb.query.execution.session_state import SessionState
    from phantomdb.query.executors.vector.executor import VectorExecutor

T = TypeVar("T")
DEFINITIONS = 200  # of fragments, that a group keeps decoded
PIECE_BYTES = 1 << 20
ENCODED_ROWS = 256  # of the row executor at a time
MOST_ROWS = 500_000  # of the row executor, which has all rows of a result in memory before it gives the first
UNUSED_S = 3600.0  # after which the copies of a table go, which may have been dropped
FEW_WRITES = 20_000  # a group's log is read for so many, and for as many as the copy has rows
FEW_READS = 256  # of a table or index, which always travel one by one
READ_SHARE = 1 / 8  # of a table's rows; more lookups count as a read of all
_ROWS = bytes((ROWS_PREFIX,))
_decode_page = msgpack.Decoder(Page).decode
_decode_piece = msgpack.Decoder(Piece).decode


class _Definition:
    """A decoded fragment. Raises CorruptionError or Declined if the bytes are none."""

    def __init__(self, data: bytes) -> None:
        match codec.decode(data, tuple):
            case plan.Query() as query, tuple(tables), tuple(types) if all(isinstance(one, Table) for one in tables):
                self.query, self.tables = query, list[Table](tables)
                self.parameter_types = list[Sequence[Type]](types)
            case _:
                raise Declined
        self.limited = replace(query, plan=plan.Limit(query.plan, plan.Literal(BIGINT, MOST_ROWS + 1)))
        self.given = {part.parameter for part in walk(query.plan) if isinstance(part, plan.GivenRows)}
        self.codec = RowCodec([column.type for column in query.columns])

    def parameters(self, encoded: Sequence[bytes]) -> Iterator[object]:
        for index, (types, data) in enumerate(zip(self.parameter_types, encoded, strict=True)):
            rows = RowSet(types)
            rows.add([data], is_arrow=False)
            yield rows if index in self.given else next(rows.rows([0]), [None])[0]


class GroupQueries(QueryEngine):
    """Runs fragments for one participant. Each table has one definition here, the first that has come.

    It serves one set of hash slots: a split drops rows without a change in the feed, so the copies would keep them.
    Raises Declined during a split."""

    is_of_group = True

    def __init__(self, root: QueryEngine, participant: Participant, *, keeps_copies: bool) -> None:
        if (hash_slots := participant.settled_hash_slots()) is None:
            raise Declined
        super().__init__(participant.store, root.shortcuts)
        self._hash_slots = hash_slots
        self._root, self._participant, self._is_closed = root, participant, False
        self._definitions: Bounded[bytes, _Definition] = Bounded(DEFINITIONS)
        self._prepared, self._changes = PreparedQueries(self), _GroupChanges(participant)
        self.tables.catalogs = self._catalogs = _SentCatalog(self.store)
        vars(self).update(statistics=StatisticsCache(self.tables), copies=ColumnCopies(self, self._changes))
        self.copies.is_allowed &= keeps_copies

    @property
    def vector(self) -> VectorExecutor:
        if self._is_closed:  # the root may be too, and would start DuckDB anew
            raise DatabaseClosed
        return self._root.vector

    @property
    def temporary_folder(self) -> str | None:
        return self._root.temporary_folder

    @property
    def is_unused(self) -> bool:
        return not self._participant.is_current or self._has_split or self._changes.is_unused()

    @property
    def _has_split(self) -> bool:
        return self._participant.hash_slots != self._hash_slots

    def close(self) -> None:
        """Discards the copies. Fragments that are running may fail."""
        self.copies.discard_all()
        self._is_closed = True

    def _definition(self, data: bytes) -> _Definition:
        return self._definitions.get(data) or self._definitions.put(data, _Definition(data))

    def takes(self, participant: Participant, request: Start) -> bool:
        """Learns the request's tables, and returns whether it can run the request. For one thread at a time."""
        if participant is not self._participant or self._has_split:
            return False
        return self._catalogs.learn(self._definition(request.definition).tables)

    def run(self, snapshot: int, request: Start, cancellation: Cancellation, give: Callable[[Answer], None]) -> None:
        """Calls `give` with each piece of the fragment's result, as it is computed."""
        last, reads = self._at(snapshot, request, cancellation, partial(self._stream, request, give))
        give(replace(last, is_last=True, reads=reads))

    def consumed(
        self,
        snapshot: int,
        request: Start,
        cancellation: Cancellation,
        consume: Callable[[Sequence[object], Iterable[Row]], T],
    ) -> tuple[T, bytes]:
        """Returns consume(the parameters, the rows) for a fragment of stored records, which need not fit into memory;
        and a batch of what the fragment has read."""

        def work(definition: _Definition, rows: RowTransaction) -> T:
            parameters = list(definition.parameters(request.parameters))
            return self._executor(None).consumed(definition.query, rows, parameters, partial(consume, parameters))

        return self._at(snapshot, request, cancellation, work)

    def _at(
        self,
        snapshot: int,
        request: Start,
        cancellation: Cancellation,
        work: Callable[[_Definition, RowTransaction], T],
    ) -> tuple[T, bytes]:
        """Returns the result of the work on the fragment's tables, and a batch of what it has read."""
        definition, catalog, session = self._definition(request.definition), self._catalogs.known, request.session
        # This transaction is never committed. It shows the statement's own writes, and notes what is read.
        core = TransactionCore(self.store.engine, request.tracks_reads, snapshot, WRITES_BYTES)
        try:
            TransactionKeySpace(core, ROWS_PREFIX).write([(key[1:], value) for key, value, _ in decode(request.writes)])
            for table, row_count in zip(definition.tables, request.row_counts, strict=True):
                self.statistics.assume(catalog.table(table.id), row_count)
                self._changes.note_snapshot(table.id, core.snapshot_timestamp)
            then = request.then if isinstance(request, Past) else session.now
            rows = RowTransaction(Reader(core), catalog, self.tables.layouts, self.tables.sequences, lambda: then)
            statement = context.StatementContext(
                session.now,
                timezone=session.timezone,
                catalog=catalog,
                cancellation=cancellation,
                styles=Styles(*session.styles) if session.styles else None,
            )
            with context.use(statement), enforcing(statement.cancellation):
                budget = Budget(request.budget_bytes) if request.budget_bytes else None
                result = run_within(budget, partial(work, definition, rows))
            reads = reads_of(core)
            if reads and not names_tenant(definition.query.plan, catalog):  # tenants must not conflict with others
                reads = _widened(reads, definition.tables, request.row_counts)
        finally:
            core.rollback()
        return result, reads

    def _stream(
        self, request: Start, give: Callable[[Answer], None], definition: _Definition, rows: RowTransaction
    ) -> Answer:
        """Gives all pieces but the last, which it returns."""

        def in_pieces(result: RowStream) -> Answer:
            piece: list[bytes] = []
            if isinstance(result, VectorResult):
                encoded = result.streams(PIECE_BYTES)
            else:
                encoded = _records(definition.codec, result, math.inf if request.lease_s else MOST_ROWS)
            for data in encoded:
                if sum(map(len, piece)) >= PIECE_BYTES:
                    give(Answer(piece, isinstance(result, VectorResult)))
                    piece = []
                piece.append(data)
            return Answer(piece, isinstance(result, VectorResult))

        query = definition.limited if request.is_exact and not request.lease_s else definition.query
        executor = self._executor("row" if request.is_exact else None)
        return executor.stream(query, rows, list(definition.parameters(request.parameters)), in_pieces)

    def _executor(self, only: str | None) -> QueryExecutor:
        """Returns an executor with all that it needs of a session for a portable plan."""
        session = SimpleNamespace(
            engine=self,
            name="",
            cancellation=context.current().cancellation,
            settings=SimpleNamespace(only_executor=only),
            call_stack=SimpleNamespace(reads=None),  # the node that has sent the fragment notes them
        )
        return QueryExecutor(cast("SessionState", session), self._prepared)


def _widened(reads: bytes, tables: Sequence[Table], row_counts: Sequence[float]) -> bytes:
    """Returns the reads with one range for each table or index of which they name a large share, as if the plan had
    scanned it. The keys of a join's lookups would be more than its result."""
    ranges = [(int.from_bytes(key[1 : 1 + ID_BYTES]), key, stop or key + b"\0") for key, _, stop in decode(reads)]
    counts = Counter([number for number, _, _ in ranges])
    whole = {
        number: id_range(number)
        for table, row_count in zip(tables, row_counts, strict=True)
        for number in (table.id, *[index.id for index in table.indexes])
        if counts[number] > max(FEW_READS, READ_SHARE * row_count)
    }
    if not whole:
        return reads
    kept = [encode_range(start, stop) for number, start, stop in ranges if number not in whole]
    return b"".join([*kept, *[encode_range(_ROWS + start, _ROWS + stop) for start, stop in whole.values()]])


def _records(row_codec: RowCodec, result: RowStream, most_rows: float) -> Iterator[bytes]:
    while rows := result.fetchmany(ENCODED_ROWS):
        if (most_rows := most_rows - len(rows)) < 0:
            raise Declined
        try:
            yield row_codec.encode(rows)
        except (TypeError, ValueError, OverflowError):  # a value that no table could store
            raise Declined from None


class _SentCatalog(CatalogCache):
    """The tables that fragments have brought, as the catalog of all times."""

    def __init__(self, store: Store) -> None:
        self.known = Catalog(())
        super().__init__(store, self.known.new_id, upgraded)

    def as_of(self, timestamp: int) -> Catalog:
        return self.known

    def learn(self, tables: Sequence[Table]) -> bool:
        """Adds the tables that are new. Returns False if one is known by another definition."""
        if any(self.known.get(table.id) not in (None, table) for table in tables):
            return False
        if new := [table for table in tables if self.known.get(table.id) is None]:
            self.known = Catalog([*self.known.objects.values(), *new], self.known.version + 1)
        return True


class _GroupChanges(ChangedKeys):
    """The changed keys of a group's copies. It follows nothing: each question reads the group's share of the feed."""

    def __init__(self, participant: Participant) -> None:
        super().__init__(participant.store, lambda _table: None)
        self._participant = participant
        self._newest: dict[int, tuple[int, float]] = {}  # by table: the newest snapshot of a fragment, and when it came

    def note_snapshot(self, table: int, snapshot: int) -> None:
        self._newest[table] = max(snapshot, self._newest.get(table, (0,))[0]), time.monotonic()

    def is_unused(self, table: int | None = None) -> bool:
        """Whether no fragment has read the table for long; by default, any table."""
        since = time.monotonic() - UNUSED_S
        return all(asked_at < since for number, (_, asked_at) in list(self._newest.items()) if table in (None, number))

    def begin(self, table: int) -> Snapshot:
        return KeySpace(self._participant.engine, ROWS_PREFIX).snapshot_at(self._newest[table][0])

    def pending(self, table: int, timestamp: int) -> tuple[int, int] | None:
        return None if self.is_unused(table) else (timestamp, 0)

    def between(self, table: int, one: int, other: int, row_count: int = 0) -> set[bytes] | None:
        try:
            return self._between(*id_range(table), min(one, other), max(one, other), FEW_WRITES + row_count)
        except (PhantomError, NotNow):
            return None

    def _between(self, start: bytes, stop: bytes, after: int, until: int, most_writes: int) -> set[bytes] | None:
        def ask(kind: Read, timestamp: int, low: bytes = _ROWS + start, high: bytes = _ROWS + stop) -> bytes:
            return self._participant.read(encode_request(kind, 0, until, timestamp, encode_range(low, high)), True)

        def piece_of(timestamp: int, low: bytes, high: bytes) -> Piece:
            return _decode_piece(ask(Read.PIECE, timestamp, low, high))

        keys: set[bytes] = set()
        while after < until and ask(Read.CHANGED, after):
            after, commits = _decode_page(ask(Read.CHANGES, after))
            for timestamp, writes in commits:
                for key, _, end in writes or in_pieces(partial(piece_of, timestamp), _ROWS + start, _ROWS + stop):
                    most_writes -= 1
                    if most_writes < 0 or (end is not None and key < stop and end > start):
                        return None
                    if start <= key < stop:
                        keys.add(key)
        return keys
