"""Dependencies on keys and values. These have a feed of their own, and so a hub of their own.

They have no tables. A Dependency has KEY and (key,), or RANGE and (start, stop), in place of its table and values.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from phantomdb.core.storage.limits import KV_PREFIX
from phantomdb.core.storage.transactions import TransactionKeyValue
from phantomdb.query.feeds.hub import ChangeHub, FeedReader, Watcher
from phantomdb.query.planning.dependencies import Dependency

if TYPE_CHECKING:
    from typing_extensions import Buffer

    from phantomdb.core._ext.storage.transactions import TransactionScan
    from phantomdb.core.storage.feed import Writes

KEY, RANGE = -1, -2
ALL_KEYS = Dependency(RANGE, (), (b"", None), None)


class NotedKeys(TransactionKeyValue):
    """The keys of a transaction, which add what is read of them to `noted`."""

    def __init__(self, keys: TransactionKeyValue, noted: set[Dependency]) -> None:
        super().__init__(keys._core, KV_PREFIX, keys._term, keys._holder)
        self._noted = noted

    def get(self, key: Buffer) -> bytes | None:
        value = super().get(key)
        self._noted.add(_on_key(bytes(key)))
        return value

    def __contains__(self, key: Buffer) -> bool:
        return self.get(key) is not None

    def multi_get(self, keys: Iterable[Buffer]) -> list[bytes | None]:
        return list(map(self.get, keys))

    def scan(
        self, start: Buffer | None = None, stop: Buffer | None = None, reverse: bool = False, limit: int | None = None
    ) -> TransactionScan:
        pairs = super().scan(start, stop, reverse, limit)
        self._noted.add(Dependency(RANGE, (), (bytes(start or b""), None if stop is None else bytes(stop)), None))
        return pairs


def _on_key(key: bytes) -> Dependency:
    return Dependency(KEY, (), (key,), None)


class KeyHub(ChangeHub):
    """The watchers of keys in one database."""

    def _open_reader(self) -> FeedReader:
        return FeedReader(self.tables, lambda _until: None, KV_PREFIX)

    def _publish(self, reader: FeedReader, timestamp: int, writes: Writes) -> None:
        outdated: set[Watcher] = set()
        for key, _, stop in writes:
            with self._mutex:
                if (keys := self._watched.get(KEY)) is not None:  # a deleted range concerns all, as TRUNCATE does
                    outdated.update(keys.by_dependency.get(_on_key(key), ()) if stop is None else keys.all())
                if (ranges := self._watched.get(RANGE)) is not None:
                    for dependency, watchers in ranges.by_dependency.items():
                        if stop is not None or _has(dependency, key):
                            outdated |= watchers
        for watcher in outdated:
            watcher._outdated(timestamp)


def _has(keys: Dependency, key: bytes) -> bool:
    start, stop = keys.values
    return isinstance(start, bytes) and start <= key and (not isinstance(stop, bytes) or key < stop)
