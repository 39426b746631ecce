"""watch(): the change feed as PyMongo's change events.

One commit is a batch of changes, one for each document. Each becomes an event with a token, which is the commit
timestamp, the position in the batch and a checksum of the keys up to there; another stream can continue just after it:

    {"_id": {"_data": token}, "operationType": "update", "ns": ..., "documentKey": {"_id": 1}, "updateDescription": ...}

The feed has the old and the new document, but not the kind of change: a replacement is an "update", too. $match,
$project and the other stages that MongoDB allows run over the events. All events of a commit have one clusterTime, its
commit timestamp in another form. If the collection is renamed or dropped, the stream reports it and ends."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from hashlib import blake2b
from itertools import accumulate, islice
from operator import xor
from typing import TYPE_CHECKING, Any, Self

from bson import Timestamp

from phantomdb.core.storage.timestamps import LOGICAL_BITS, moment_of
from phantomdb.frontends.document import values
from phantomdb.frontends.document.column_order import within
from phantomdb.frontends.document.errors import BadValue, CommandNotSupported, InvalidResumeToken
from phantomdb.frontends.document.stages.column_types import in_column_types
from phantomdb.frontends.document.stages.compiler import Context, Pipeline, compile_pipeline
from phantomdb.frontends.document.storage.tables import ID, document_table
from phantomdb.frontends.document.values import Document
from phantomdb.plugin import SnapshotTooOld, Table

if TYPE_CHECKING:
    from phantomdb.plugin import QueryEngine, Row, RowBatch, RowChange, Session

_STAGES = ("$addFields", "$match", "$project", "$replaceRoot", "$replaceWith", "$redact", "$set", "$unset")
_WHEN_THERE = ("updateLookup", "whenAvailable", "required")
_LOGICAL = (1 << LOGICAL_BITS) - 1
_WHOLE = 0xFFFFFFFF  # the position after all changes of a commit
_WITH_COLUMNS = ("documentKey", "fullDocument", "fullDocumentBeforeChange", "updateDescription.updatedFields")
AWAIT_S = 1.0  # try_next() without max_await_time_ms


class ChangeStream:
    """A change stream as in PyMongo: iterating waits for events, try_next() only for a short time. One thread at a time
    may use it, but any may close() it. `name`: of the collection; None: all collections of the session's database, or
    of every database with `is_everywhere`. Such a stream does not report renamed collections."""

    def __init__(
        self,
        session: Session,
        name: str | None,
        table: int | None,
        pipeline: Pipeline | None = None,
        full_document: str | None = None,
        full_document_before_change: str | None = None,
        token: Mapping[str, object] | None = None,
        start: Timestamp | None = None,
        max_await_time_ms: int | None = None,
        is_everywhere: bool = False,
    ) -> None:
        for stage in pipeline or ():
            if next(iter(stage), "") not in _STAGES:
                raise CommandNotSupported(f"{next(iter(stage), '')} is not permitted in a $changeStream pipeline")
        if full_document not in (None, "default", *_WHEN_THERE):
            raise BadValue(f"no value of full_document: {full_document!r}")
        if full_document_before_change not in (None, "off", *_WHEN_THERE[1:]):
            raise BadValue(f"no value of full_document_before_change: {full_document_before_change!r}")
        self._engine, self._database, self._name = session.engine, session.name, name
        self._is_everywhere = is_everywhere
        self._databases: dict[int, str] = {}  # by the ids of their schemas
        self._pipeline, self._run = pipeline or [], compile_pipeline(pipeline or [], Context())
        self._typed_for: Table | None = None  # `_run` compares in the types of its columns
        self._gives_new, self._gives_old = full_document in _WHEN_THERE, full_document_before_change in _WHEN_THERE
        self._await_s = AWAIT_S if max_await_time_ms is None else max_await_time_ms / 1000
        self._events: deque[tuple[Document, Mapping[str, Any]]] = deque()
        self._steps: Iterator[bool] = iter(())  # each adds the events of one more change of the present batch
        since, self._behind = None, (0, 0, 0)  # the token of the last event seen
        if token is not None:
            self._behind = _read_token(token)
            since = self._behind[0] - (self._behind[1] < _WHOLE)
        elif start is not None:
            since = _commit_timestamp(start) - 1
        self._table = table
        self._rows = session.change_stream(None if table is None else {table}, since, has_definitions=name is not None)
        self._rows._as_stored()
        self._token: Mapping[str, Any] = token or _token(self._rows._token, _WHOLE)

    @property
    def resume_token(self) -> Mapping[str, Any]:
        """The position after the last event, to pass as `resume_after`."""
        return self._token

    @property
    def alive(self) -> bool:
        return not self._rows.is_closed

    def next(self) -> Document:
        """Waits for the next event. Raises StopIteration if the stream is closed, or the collection is gone."""
        while (event := self._poll(None)) is None:
            if not self.alive:
                raise StopIteration
        return event

    def __next__(self) -> Document:
        return self.next()

    def __iter__(self) -> Iterator[Document]:
        return self

    def try_next(self) -> Document | None:
        """The next event, or None after max_await_time_ms."""
        return self._poll(self._await_s)

    def _poll(self, timeout_s: float | None) -> Document | None:
        """The next event, or None after so many seconds."""
        deadline = None if timeout_s is None else time.monotonic() + timeout_s
        while not self._events:  # the pipeline may drop all events of a batch
            if next(self._steps, False) or self._events:  # its end may add some, too
                continue
            batch = self._rows.next(None if deadline is None else max(deadline - time.monotonic(), 0.0))
            if batch is None:
                return None
            self._steps = self._take(batch)
        event, self._token = self._events.popleft()
        if event.get("operationType") == "invalidate":
            self._events.clear()
            self._steps = iter(())
            self.close()
        return event

    def close(self) -> None:
        self._rows.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    # ---- events

    def _take(self, batch: RowBatch) -> Iterator[bool]:
        """Adds the events of a batch, and yields after each change, since a commit may be larger than memory."""
        count, seen, is_dropped = len(batch.changes), 0, False
        timestamp, position, checksum = self._behind
        if batch.timestamp == timestamp and checksum in islice(
            _checksums(batch.changes), position, min(position + 1, count)
        ):
            seen = position  # else the commit has another order now, and all its events come again
        sums = islice(_checksums(batch.changes), 1, None)
        for position, change in enumerate(batch.changes, 1):
            checksum = next(sums) if position < count else 0
            where = self._where(batch.timestamp, change.table)
            if position > seen and where is not None:
                self._take_column_types(change.table)
                if position < count:
                    self._add(batch.timestamp, position, where, self._events_of(change), checksum)
                else:
                    self._add(batch.timestamp, _WHOLE, where, self._events_of(change))
                is_dropped |= self._name is None and change.key is None
            yield True
        if (
            is_dropped
            and not self._is_everywhere
            and (self._engine.tables.catalogs.as_of(0).database(self._database) is None)
        ):
            self._add(
                batch.timestamp,
                _WHOLE,
                (self._database, ""),
                ({"operationType": "dropDatabase", "ns": {"db": self._database}}, {"operationType": "invalidate"}),
            )
        if not batch.changes and self._table is not None:
            self._look_for_rename(self._table, batch.timestamp)

    def _take_column_types(self, table: Table) -> None:
        if self._pipeline and table is not self._typed_for:
            columns = document_table(self._engine, table).operands.types
            types = {path: type_ for field in _WITH_COLUMNS for path, type_ in within(field, columns).items()}
            self._run = compile_pipeline(in_column_types(self._pipeline, types, lambda _name: {}), Context())
            self._typed_for = table

    def _look_for_rename(self, number: int, timestamp: int) -> None:
        """Goes by the definitions of that time, since changes from before a later renaming may be yet to come."""
        try:
            table = self._engine.tables.catalogs.as_of(timestamp).get(number)
        except SnapshotTooOld:
            table = self._engine.tables.catalogs.as_of(0).get(number)
        if isinstance(table, Table) and table.name != self._name:
            self._renamed(timestamp, table.name)

    def _where(self, timestamp: int, table: Table) -> tuple[str, str] | None:
        """Returns the database and the collection of a change; None if the stream does not cover it."""
        if self._name is not None and table.name != self._name:
            if table.id == self._table:
                self._renamed(timestamp, table.name)
            return None
        if (name := self._database_of(timestamp, table.schema)) != self._database and not self._is_everywhere:
            return None
        if self._name is not None:
            self._table = table.id  # it may not have existed at first
        return name, table.name

    def _database_of(self, timestamp: int, schema: int) -> str:
        """The name of the database, also if the commit has dropped it."""
        name = self._databases.get(schema)
        for as_of in (0, timestamp - 1):
            if name is None:
                with suppress(SnapshotTooOld):
                    name = self._engine.tables.catalogs.as_of(as_of).database_name(schema)
        name = self._databases[schema] = name or ""
        return name

    def _renamed(self, timestamp: int, name: str) -> None:
        self._add(
            timestamp,
            0,
            (self._database, self._name or ""),
            ({"operationType": "rename", "to": {"db": self._database, "coll": name}}, {"operationType": "invalidate"}),
        )

    def _add(
        self, timestamp: int, position: int, where: tuple[str, str], events: Iterable[Document], checksum: int = 0
    ) -> None:
        """Adds the events of one change, with the fields that all events have."""
        token = _token(timestamp, position, checksum)
        for event in events:
            whole: Document = {
                "_id": token,
                "operationType": event.pop("operationType"),
                "clusterTime": _cluster_time(timestamp),
                "wallTime": moment_of(timestamp).replace(tzinfo=None),
                "ns": {"db": where[0], "coll": where[1]},
                **event,
            }
            self._events.extend((shown, token) for shown in self._run([whole]))

    def _events_of(self, change: RowChange) -> Iterator[Document]:
        if change.key is None:
            yield {"operationType": "drop"}
            if self._name is not None:
                yield {"operationType": "invalidate"}
            return
        old, new = self._document(change, change.old), self._document(change, change.new)
        event: Document = {"documentKey": {ID: (new or old or {}).get(ID)}}
        if new is None:
            event |= {"operationType": "delete"}
        elif old is None:
            event |= {"operationType": "insert", "fullDocument": new}
        else:
            event |= {"operationType": "update", "updateDescription": difference(old, new)}
            if self._gives_new:
                event["fullDocument"] = new
        if self._gives_old and old is not None:
            event["fullDocumentBeforeChange"] = old
        yield event

    def _document(self, change: RowChange, row: Row | None) -> Document | None:
        if row is None:
            return None
        table = document_table(self._engine, change.table)
        number: Any = (change.key or (None,))[0]
        key = table.layout.row_key([None] * len(row), number) if table.layout.has_hidden_key else b""
        return values.decode(table.encoded(key, row))


def difference(old: Document, new: Document) -> Document:
    """The changes between two documents, by paths."""
    updated: Document = {}
    removed: list[str] = []

    def compare(before: Document, after: Document, prefix: str) -> None:
        for name, value in after.items():
            if name not in before:
                updated[prefix + name] = value
            elif isinstance(value, dict) and isinstance(before[name], dict):
                compare(before[name], value, f"{prefix}{name}.")
            elif values.encode(value) != values.encode(before[name]):
                updated[prefix + name] = value
        removed.extend(prefix + name for name in before if name not in after)

    compare(old, new, "")
    return {"updatedFields": updated, "removedFields": removed, "truncatedArrays": []}


def now(engine: QueryEngine) -> Timestamp:
    """The newest visible commit, for `start_at_operation_time`."""
    return _cluster_time(engine.store.now())


def _cluster_time(timestamp: int) -> Timestamp:
    """The second of a commit timestamp, and the rest of it as a number: both together keep the order of commits."""
    milliseconds, logical = timestamp >> LOGICAL_BITS, timestamp & _LOGICAL
    return Timestamp(milliseconds // 1000, (milliseconds % 1000 << LOGICAL_BITS | logical) + 1)


def _commit_timestamp(operation_time: Timestamp) -> int:
    part = max(0, operation_time.inc - 1)
    return (operation_time.time * 1000 << LOGICAL_BITS) + part


def token_after(timestamp: int) -> Document:
    """The token of a stream that has had all commits up to this one."""
    return _token(timestamp, _WHOLE)


def _checksums(changes: Iterable[RowChange]) -> Iterator[int]:
    """For each count of the first changes, from 0: a checksum of the set of their keys. The log, the tables and the
    groups may each give a commit in another order, so a position alone does not tell which changes were seen."""
    digests = (blake2b(repr((change.table.id, change.key)).encode(), digest_size=8).digest() for change in changes)
    return accumulate(map(int.from_bytes, digests), xor, initial=0)


def _token(timestamp: int, position: int, checksum: int = 0) -> Document:
    return {"_data": f"{timestamp:016X}{position:08X}" + (f"{checksum:016X}" if checksum else "")}


def _read_token(token: Mapping[str, object]) -> tuple[int, int, int]:
    data = token.get("_data")
    try:
        if not isinstance(data, str) or len(data) not in (24, 40):
            raise ValueError
        return int(data[:16], 16), int(data[16:24], 16), int(data[24:] or "0", 16)
    except ValueError:
        raise InvalidResumeToken(f"this is not a token of a change stream: {token!r:.80}") from None
