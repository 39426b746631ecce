"""`db.kv` of a database in another process: ordered bytes to bytes."""
from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any, Self

from phantomdb.client.pages import items_of
from phantomdb.core.storage.timestamps import AsOf, timestamp_of
from phantomdb.core.errors import PhantomError, SnapshotClosed
from phantomdb.core.storage.transactions import LOCK_TIMEOUT_S

if TYPE_CHECKING:
    from phantomdb.client.connection import ServerConnection


def _bytes(value: Any) -> bytes:
    """Raises TypeError if the value is not bytes-like."""
    return value if value.__class__ is bytes else memoryview(value).tobytes()


def _bound(value: Any) -> bytes | None:
    return None if value is None else _bytes(value)


class RemoteReader:
    """The read methods that `db.kv` and its snapshots share."""

    def _ask(self, method: str, *arguments: Any) -> tuple[ServerConnection, list[Any]]:
        """The connection that was asked, and the answer."""
        raise NotImplementedError

    def get(self, key: bytes) -> bytes | None:
        value: bytes | None = self._ask("get", _bytes(key))[1][1]
        return value

    def multi_get(self, keys: Iterable[bytes]) -> list[bytes | None]:
        values: list[bytes | None] = self._ask("multi_get", list(map(_bytes, keys)))[1][1]
        return values

    def scan(self, start: bytes | None = None, stop: bytes | None = None, reverse: bool = False,
             limit: int | None = None) -> Iterator[tuple[bytes, bytes]]:
        """(key, value) in order, of one snapshot."""
        return map(tuple, items_of(*self._ask("scan", _bound(start), _bound(stop), reverse, limit)))

    def range_scan(self, start: bytes | None, count: int) -> list[tuple[bytes, bytes]]:
        """The first `count` pairs with key >= start."""
        return list(self.scan(start, None, False, count))

    def __contains__(self, key: bytes) -> bool:
        return self.get(key) is not None

    def __iter__(self) -> Iterator[tuple[bytes, bytes]]:
        return self.scan()


class RemoteKeyValue(RemoteReader):
    """`kv` of a transaction or of a database. Only a database passes `take`, which returns a connection for a
    snapshot."""

    def __init__(self, connection: Callable[[], ServerConnection], take: Callable[[], ServerConnection] | None = None
                 ) -> None:
        self._connection, self._take = connection, take

    def _ask(self, method: str, *arguments: Any) -> tuple[ServerConnection, list[Any]]:
        connection = self._connection()
        return connection, connection.call("kv", method, *arguments)

    def put(self, key: bytes, value: bytes) -> None:
        self._ask("put", _bytes(key), _bytes(value))

    def delete(self, key: bytes) -> None:
        self._ask("delete", _bytes(key))

    def write(self, pairs: Iterable[tuple[bytes, bytes | None]] | Mapping[bytes, bytes | None]) -> None:
        items = pairs.items() if isinstance(pairs, Mapping) else pairs
        self._ask("write", [(_bytes(key), _bound(value)) for key, value in items])

    def delete_range(self, start: bytes | None = None, stop: bytes | None = None) -> None:
        self._ask("delete_range", _bound(start), _bound(stop))

    def get_for_update(self, key: bytes, *, timeout_s: float = LOCK_TIMEOUT_S) -> bytes | None:
        """Only inside a transaction; like get_for_update() of phantomdb.open()."""
        value: bytes | None = self._ask("get_for_update", _bytes(key), timeout_s)[1][1]
        return value

    def snapshot(self, as_of: AsOf = None) -> RemoteSnapshot:
        """The keyspace as of now, or as of an earlier moment inside the retention window."""
        if self._take is None:
            raise AttributeError("a transaction already reads from a snapshot: use db.kv.snapshot() for another")
        return RemoteSnapshot(self._take(), timestamp_of(as_of))

    def compact(self) -> None:
        """Merges everything into the bottom level."""
        self._connection().call("database", "compact")


class RemoteSnapshot(RemoteReader):
    """Made by RemoteKeyValue.snapshot(). It has its own connection."""

    def __init__(self, connection: ServerConnection, as_of: int) -> None:
        self._own = connection
        try:
            self._number, self.timestamp = connection.call("kv", "snapshot", as_of)[1]
        except PhantomError:
            connection.close()
            raise

    def _ask(self, method: str, *arguments: Any) -> tuple[ServerConnection, list[Any]]:
        if not self._own.is_open:
            raise SnapshotClosed
        return self._own, self._own.call("snapshot", self._number, method, *arguments)

    def close(self) -> None:
        """Lets compaction discard what only this snapshot could see. Closing twice is fine."""
        self._own.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()
