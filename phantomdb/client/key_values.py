"""`db.kv` of a database in another process: ordered bytes to bytes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from functools import partial
from typing import Any, Self

from phantomdb.client import files, maintenance
from phantomdb.client.connection import Connection
from phantomdb.client.maintenance import value_of
from phantomdb.client.pages import Paged
from phantomdb.client.pool import Pool
from phantomdb.client.sources import Api, Only, Operation, Source, method
from phantomdb.client.states import NONE, SessionState
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.errors import SnapshotClosed, TransactionClosed
from phantomdb.core.storage.timestamps import AsOf, timestamp_of
from phantomdb.core.storage.transactions import TransactionKeyValue
from phantomdb.embedded import database
from phantomdb.protocol.answers import Done
from phantomdb.protocol.drivers import BLOCKING, Arguments, Keywords
from phantomdb.query.support.signatures import like

Pair = tuple[bytes, bytes]


def _bytes(value: Any, what: str = "a key") -> bytes:
    """Raises TypeError if the value is not bytes-like, in the words of phantomdb.open()."""
    try:
        return value if value.__class__ is bytes else memoryview(value).tobytes()
    except TypeError:
        hint = "; use str.encode()" if isinstance(value, str) else ""
        if value is None and what == "a value":
            hint = " (delete() removes a key)"
        raise TypeError(f"{what} must be bytes or a buffer, not {type(value).__name__}{hint}") from None


def _bound(value: object, what: str = "a key") -> bytes | None:
    return None if value is None else _bytes(value, what)


async def get(connection: Connection, key: bytes) -> bytes | None:
    value: bytes | None = Done.value_of(await connection.call(*connection.keys, "get", _bytes(key)))
    return value


async def multi_get(connection: Connection, keys: Iterable[bytes]) -> list[bytes | None]:
    values: list[bytes | None] = await value_of(connection, *connection.keys, "multi_get", list(map(_bytes, keys)))
    return values


async def _pairs(
    connection: Connection, start: bytes | None, stop: bytes | None, reverse: bool, limit: int | None
) -> Paged[Any]:
    answer = await connection.call(*connection.keys, "scan", _bound(start), _bound(stop), reverse, limit)
    return Paged.of(connection, answer, lambda page: list(map(tuple, page)))


class _TransactionScan(Iterator[Pair]):
    """Ends with its transaction, whether or not its pairs have arrived, so that its size makes no difference."""

    def __init__(self, session: SessionState, pairs: Paged[Pair]) -> None:
        self._session, self._ended_count, self._pairs = session, session.ended_count, pairs

    def __next__(self) -> Pair:
        if self._session.ended_count != self._ended_count:
            raise TransactionClosed
        return next(self._pairs)

    def close(self) -> None:
        self._pairs.close()


async def scan(
    connection: Connection, start: bytes | None, stop: bytes | None, reverse: bool, limit: int | None
) -> Any:
    """In asyncio the result is a list."""
    pairs = await _pairs(connection, start, stop, reverse, limit)
    if connection.session.transaction is NONE:
        return await pairs.as_suits(connection)
    return await pairs.as_suits(connection, partial(_TransactionScan, connection.session))


async def range_scan(connection: Connection, start: bytes | None, count: int) -> list[Pair]:
    return await (await _pairs(connection, start, None, False, count)).listed(connection)


async def put(connection: Connection, key: bytes, value: bytes) -> None:
    await connection.call("kv", "put", _bytes(key), _bytes(value, "a value"))


async def delete(connection: Connection, key: bytes) -> None:
    await connection.call("kv", "delete", _bytes(key))


async def write(
    connection: Connection, pairs: Iterable[tuple[bytes, bytes | None]] | Mapping[bytes, bytes | None]
) -> None:
    items = pairs.items() if isinstance(pairs, Mapping) else pairs
    checked = [(_bytes(key), _bound(value, "a value")) for key, value in items]
    await files.call_in_bulk(connection, "kv", "write", checked)


async def delete_range(connection: Connection, start: bytes | None, stop: bytes | None) -> None:
    await connection.call("kv", "delete_range", _bound(start), _bound(stop))


async def get_for_update(connection: Connection, key: bytes, *, timeout_s: float) -> bytes | None:
    """Only inside a transaction."""
    value: bytes | None = await value_of(connection, "kv", "get_for_update", _bytes(key), timeout_s)
    return value


class KeyReader(Api):
    """The read methods that `db.kv` and its snapshots share."""

    get, multi_get = method(KeySpace.get, get), method(KeySpace.multi_get, multi_get)
    scan, range_scan = method(KeySpace.scan, scan), method(KeySpace.range_scan, range_scan)


class KeyValue(KeyReader):
    """`kv` of a transaction or of a database. Only a database passes its pool, for the connections of snapshots."""

    def __init__(self, source: Source, pool: Pool | None = None) -> None:
        self._source, self._pool = source, pool

    put, delete = method(KeySpace.put, put), method(KeySpace.delete, delete)
    write, delete_range = method(KeySpace.write, write), method(KeySpace.delete_range, delete_range)
    get_for_update = method(TransactionKeyValue.get_for_update, get_for_update)
    compact = method(database.KeyValue.compact, maintenance.compact)

    def _snapshot(self, as_of: AsOf) -> Snapshot:
        if self._pool is None:
            raise AttributeError("a transaction already reads from a snapshot: use db.kv.snapshot() for another")
        return Snapshot(self._pool, timestamp_of(as_of), self._source.inherited())


class Snapshot(Only):
    """The Source of a snapshot, which has its own connection."""

    def __init__(self, pool: Pool, as_of: int, settings: dict[str, str]) -> None:
        self._pool, self.timestamp, self._settings = pool, as_of, settings

    async def open(self) -> Self:
        self.connection = connection = await self._pool.take(self._settings)
        try:
            number, self.timestamp = await value_of(connection, "kv", "snapshot", self.timestamp)
        except BaseException:
            connection.close()
            raise
        connection.keys = "snapshot", number
        return self

    def apply(self, operation: Operation, arguments: Arguments, named: Keywords) -> Any:
        if not self.connection.is_open:
            raise SnapshotClosed
        return super().apply(operation, arguments, named)


class _Container(KeyReader):
    """What cannot be awaited."""

    def __contains__(self, key: bytes) -> bool:
        return self.get(key) is not None

    def __iter__(self) -> Iterator[Pair]:
        pairs: Iterator[Pair] = self.scan()
        return pairs


class RemoteKeyValue(KeyValue, _Container):
    @like(database.KeyValue.snapshot)
    def snapshot(self, as_of: AsOf) -> RemoteSnapshot:
        return RemoteSnapshot(BLOCKING.finish(self._snapshot(as_of).open()))


class RemoteSnapshot(_Container):
    """Made by RemoteKeyValue.snapshot()."""

    def __init__(self, snapshot: Snapshot) -> None:
        self._source, self._connection, self.timestamp = snapshot, snapshot.connection, snapshot.timestamp

    def close(self) -> None:
        """Lets compaction discard what only this snapshot could see. Closing twice is fine."""
        self._connection.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()
