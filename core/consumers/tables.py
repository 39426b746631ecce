"""The tables that a consumer follows. It is given names, and a migration may pass a name on to another table."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import TYPE_CHECKING

from phantomdb.core._ext.storage.keyspace import KeySpace
from phantomdb.core.catalog.keys import CATALOG_PREFIX, VERSION_KEY
from phantomdb.core.errors import SnapshotTooOld
from phantomdb.core.errors.statements import UndefinedTable

if TYPE_CHECKING:
    from phantomdb.core.query.sessions.session import Session


class NamedTables:
    """`ids` are those of all tables that have had one of the names from `since` on. Raises UndefinedTable for a name
    that no table has had."""

    def __init__(self, session: Session, names: Iterable[str], since: int) -> None:
        self._engine, self._database, self._path = session.engine, session.name, session.search_path
        self._keys = KeySpace(session.engine.store.engine, CATALOG_PREFIX)
        self._by_name: dict[str, set[int]] = {name: set() for name in names}
        now = session.engine.store.now()
        self._known_ts = min(max(since, 1), now)
        self._version: bytes | None = None  # the catalog's, at _known_ts
        with suppress(SnapshotTooOld):
            self._add(self._known_ts)
        self.follow(now)
        for name, ids in self._by_name.items():
            if not ids:
                raise UndefinedTable(f'relation "{name}" does not exist')

    @property
    def ids(self) -> set[int]:
        return {number for ids in self._by_name.values() for number in ids}

    def follow(self, until_ts: int) -> bool:
        """Takes in the definitions up to this timestamp. Returns whether there are more tables now. What is too old to
        be read is passed over here, since the change stream raises FeedLost for it."""
        if until_ts <= self._known_ts:
            return False
        before = self.ids
        try:
            version = self._version_at(until_ts)
            for timestamp in list(self._commits(self._known_ts, self._version, until_ts, version)):
                self._add(timestamp)
        except SnapshotTooOld:
            self._add(until_ts := self._engine.store.now())
        self._known_ts = until_ts
        return self.ids != before

    def _commits(self, after_ts: int, first: bytes | None, until_ts: int, last: bytes | None) -> Iterator[int]:
        """The commits that have changed the catalog's version from `first` to `last`, by bisection."""
        if first == last:
            return
        if until_ts == after_ts + 1:
            yield until_ts
            return
        middle_ts = (after_ts + until_ts) // 2
        middle = self._version_at(middle_ts)
        yield from self._commits(after_ts, first, middle_ts, middle)
        yield from self._commits(middle_ts, middle, until_ts, last)

    def _version_at(self, timestamp: int) -> bytes | None:
        with self._keys.snapshot_at(timestamp) as snapshot:
            return snapshot.get(VERSION_KEY)

    def _add(self, timestamp: int) -> None:
        self._version = self._version_at(timestamp)
        for name, ids in self._by_name.items():
            with suppress(UndefinedTable):
                ids.update(self._engine.table_ids([name], self._database, self._path, timestamp))
