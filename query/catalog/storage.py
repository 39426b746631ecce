"""The catalog in the store: loaded as of any timestamp, saved by a transaction, kept in memory while it is the newest.

    transaction        snapshot s ........................................ commit
    catalog.at         version row of now = the one in memory, which was there at s or before?   -> the one in memory
                       else the version row as of s; known by its content or loaded

A change of the catalog writes ordinary rows: the changed objects and the version row. Every change reads and writes the
version row, so only one of two concurrent changes commits. A statement that writes rows does not read the version row,
since it would then conflict with every change of the catalog. Instead it reads the fence of each object that it used
(`fence_key`): the object's own row, which is rewritten when the object, or a foreign key that references it, changes.

A transaction that locks what it defines (locks.py) does not hold the version row until its end, or other definitions
would wait for it. It writes a draft row instead: the stored version that it started from, and its own. If others commit
definitions meanwhile, it sees their rows beside its own, under a new version. `publish` makes that the stored one.
A transaction whose snapshot stays does not see them. It may define things as long as they are independent of its own.

Database "main" and schema "public" have no rows until somebody changes them. If one was dropped, its row is empty.
"""

from __future__ import annotations

import os
import threading
from binascii import crc32
from collections.abc import Callable, Container, Iterator, Mapping
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Protocol

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core._ext.storage.transactions import TransactionKeySpace
from phantomdb.core.errors import CorruptionError, RetryableConflict, SnapshotTooOld
from phantomdb.core.storage.consumers import followed_names
from phantomdb.core.storage.limits import FORMAT_OF_BACKLOGS, FORMAT_OF_DEFINITIONS
from phantomdb.core.storage.snapshots import local_snapshot
from phantomdb.query.catalog.catalog import IMPLIED, Catalog, changed_keys, changed_part, joined_version
from phantomdb.query.catalog.codec import decode, encode
from phantomdb.query.catalog.keys import (
    CATALOG_PREFIX,
    CONSUMERS,
    DROPPED_USERS,
    MEANINGS,
    OBJECTS,
    RESTART_COUNTERS,
    REVOKED,
    USAGES,
    VERSION_KEY,
    after,
    consumer_range,
    counter_key,
    draft_key,
    id_prefix,
    maintenance_key,
    meanings_key,
    object_key,
    restart_counter_key,
    restart_key,
    revoked_key,
    shown_fields_key,
    statistics_key,
    usages_key,
)
from phantomdb.query.catalog.objects import (
    CatalogObject,
    Database,
    Domain,
    Function,
    RoleDefinition,
    Sequence,
    Table,
    TableStatistics,
)
from phantomdb.query.catalog.resolved import Resolved
from phantomdb.query.catalog.resolved.holders import holders, with_holders
from phantomdb.query.errors import FeatureNotSupported, QueryError
from phantomdb.query.support.bounded import Bounded

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store
    from phantomdb.core.storage.transactions import KeyTransaction

VERSION_BYTES = 16
RECENT_COUNT = 16  # catalogs kept by version: those not yet committed, and those of older snapshots

Upgrade = Callable[[object, bytes], object]  # gives a decoded object today's form, by its row: query/upgrade/

fence_key: Callable[[int], bytes] = lru_cache(maxsize=4096)(object_key)


class Reader(Protocol):
    """A Snapshot or TransactionKeySpace over the catalog's prefix."""

    def get(self, key: bytes, /) -> bytes | None: ...
    def scan(self, start: bytes, stop: bytes, /) -> Iterator[tuple[bytes, bytes]]: ...


# -------------------------------------------------------------------- rows


def load_version(reader: Reader) -> int:
    """Version of the catalog; 0 if it was never changed."""
    return _version_of(reader.get(VERSION_KEY))


def load(
    reader: Reader, new_id: Callable[[], int], upgrade: Upgrade, decoded: dict[bytes, object] | None = None
) -> Catalog:
    """The catalog as the reader sees it. May raise CorruptionError. `decoded` keeps the objects of one load for the
    next, by their rows: a definition changes few of them, and decoding is most of the work."""
    objects = dict(IMPLIED)
    decoded = {} if decoded is None else decoded
    unused = decoded.copy()  # other threads may load at the same time
    meanings = dict(reader.scan(MEANINGS, after(MEANINGS)))
    for key, data in reader.scan(OBJECTS, after(OBJECTS)):
        number = int.from_bytes(key[1:], "big")
        if not data:
            objects.pop(number, None)
            continue
        both = data + (meant := meanings.get(meanings_key(number), b""))
        if (item := unused.pop(both, None)) is None:
            item = decoded[both] = upgrade(_with_meanings(data, meant) if meant else decode(data, object), data)
        if not isinstance(item, CatalogObject) or item.id != number:
            raise CorruptionError(f"the row of object {number} of the catalog holds something else")
        objects[number] = item
    for data in unused:
        decoded.pop(data, None)
    for key, data in reader.scan(RESTART_COUNTERS, after(RESTART_COUNTERS)):
        if isinstance(sequence := objects.get(int.from_bytes(key[1:], "big")), Sequence):
            objects[sequence.id] = replace(sequence, restart_counter=int.from_bytes(data, "big"))
    for key, _ in reader.scan(REVOKED, after(REVOKED)):
        if isinstance(function := objects.get(int.from_bytes(key[1:], "big")), Function):
            objects[function.id] = replace(function, is_revoked=True)
    for key, data in reader.scan(USAGES, after(USAGES)):
        if isinstance(database := objects.get(int.from_bytes(key[1:], "big")), Database):
            apart = decode(data, Database)
            defaults = database.default_grants + apart.default_grants
            objects[database.id] = replace(database, default_grants=defaults, usages=apart.usages)
    try:
        catalog = Catalog(objects.values(), load_version(reader), new_id)
    except QueryError as error:  # a name that occurs twice
        raise CorruptionError(f"the catalog contradicts itself: {error}") from error
    catalog.followed = followed_names(reader.scan(CONSUMERS, after(CONSUMERS)))
    return catalog


def save(keys: TransactionKeySpace, before: Catalog, catalog: Catalog, private: Container[int] = ()) -> None:
    """Writes the differences between `before` and `catalog`, which was derived from it. The counters of `private`
    objects stay: see SequenceStore.forget(). Raises CorruptionError if `before` is not what is stored."""
    if load_version(keys) != before.version:  # this also counts the row as read: see the head
        raise CorruptionError("a catalog is saved over one that it was not derived from")
    if catalog.version != before.version:
        _save_objects(keys, before, catalog, private)
        keys.put(VERSION_KEY, version_row(catalog.version))


def _save_objects(keys: TransactionKeySpace, before: Catalog, catalog: Catalog, private: Container[int]) -> None:
    touched: set[int] = set()  # tables whose incoming foreign keys changed
    for number in catalog.objects.differences(before.objects):
        old, item = before.objects.get(number), catalog.objects.get(number)
        touched |= {key.target for key in set.union(*changed_keys(old, item))}
        _mark_maintenance(keys, number, old, item)
        _mark_dropped_user(keys, old, item)
        item = _save_usages(keys, old, _save_restart_counter(keys, old, _save_revoked(keys, old, item)))
        if item is not None:
            _save_object(keys, old, item)
            continue
        if number in IMPLIED:
            keys.put(object_key(number), b"")
        else:
            keys.delete(object_key(number))
        if _meanings_of(old):
            keys.delete(meanings_key(number))
        keys.delete(statistics_key(number))
        if isinstance(old, Table) and old.is_flexible:
            keys.delete(shown_fields_key(number))
        if isinstance(old, Database):
            for key, _ in list(keys.scan(*consumer_range(number))):
                keys.delete(key)
        if number not in private:
            keys.delete(counter_key(number))
            if isinstance(old, Sequence):
                keys.delete(restart_key(number))
    for number in touched:
        target = catalog.objects.get(number)
        if target is not None and target is before.objects.get(number):
            _save_object(keys, target, target)


def _save_object(keys: TransactionKeySpace, old: CatalogObject | None, item: CatalogObject) -> None:
    """Stores the object's resolved definitions in a row of their own, which earlier releases pass over. These may
    change the object meanwhile, so that row has the checksum of the one that it belongs to."""
    keys.put(object_key(item.id), data := encode(item))
    if meanings := _meanings_of(item):
        keys.put(meanings_key(item.id), encode((crc32(data), *meanings)))
    elif old is not None and _meanings_of(changed_part(old, item)):  # the columns that stay have none
        keys.delete(meanings_key(item.id))


def _meanings_of(item: CatalogObject | None) -> tuple[object, ...]:
    found = item.base_domain if isinstance(item, Domain) else None, *[holder.resolved for holder in holders(item)]
    return found if any(found) else ()


def _with_meanings(data: bytes, meant: bytes) -> object:
    item, stored = decode(data, object), decode(meant, tuple)
    if stored[:1] != (crc32(data),):
        return item
    if len(stored) != 2 + len(holders(item)) or not all(isinstance(one, Resolved | None) for one in stored[2:]):
        raise CorruptionError("the resolved definitions of an object do not fit it")
    each = iter(stored[2:])
    item = with_holders(item, lambda holder: replace(holder, resolved=next(each)))
    return replace(item, base_domain=stored[1]) if isinstance(item, Domain) else item


def version_row(version: int) -> bytes:
    """A version of the catalog as it is stored. Fast statements compare it to know that they are still valid."""
    return version.to_bytes(VERSION_BYTES, "big")


def _save_restart_counter(
    keys: TransactionKeySpace, old: CatalogObject | None, item: CatalogObject | None
) -> CatalogObject | None:
    """Stores that field of a sequence in a row of its own, which earlier releases pass over. Returns the rest."""
    if isinstance(item, Sequence) and item.restart_counter:
        keys.put(restart_counter_key(item.id), id_prefix(item.restart_counter))
        return replace(item, restart_counter=0)
    if isinstance(old, Sequence) and old.restart_counter:
        keys.delete(restart_counter_key(old.id))
    return item


def _save_revoked(
    keys: TransactionKeySpace, old: CatalogObject | None, item: CatalogObject | None
) -> CatalogObject | None:
    """Stores a function's `is_revoked` in a row of its own, which earlier releases pass over. Returns the rest."""
    if isinstance(item, Function) and item.is_revoked:
        keys.put(revoked_key(item.id), b"")
        return replace(item, is_revoked=False)
    if isinstance(old, Function) and old.is_revoked:
        keys.delete(revoked_key(old.id))
    return item


def _save_usages(
    keys: TransactionKeySpace, old: CatalogObject | None, item: CatalogObject | None
) -> CatalogObject | None:
    """Stores a database's `usages` and newer default grants in a row of their own, which earlier releases pass over.
    Returns the rest."""
    if isinstance(item, Database) and (apart := _stored_apart(item)) is not None:
        keys.put(usages_key(item.id), encode(apart))
        return replace(
            item, usages=(), default_grants=tuple([one for one in item.default_grants if not one.is_stored_apart])
        )
    if isinstance(old, Database) and _stored_apart(old) is not None:
        keys.delete(usages_key(old.id))
    return item


def _stored_apart(database: Database) -> Database | None:
    defaults = tuple([one for one in database.default_grants if one.is_stored_apart])
    return (
        Database(database.id, "", default_grants=defaults, usages=database.usages)
        if defaults or database.usages
        else None
    )


def _mark_maintenance(
    keys: TransactionKeySpace, number: int, old: CatalogObject | None, item: CatalogObject | None
) -> None:
    """Keeps a row for each table that needs maintenance. Opening the database thus learns whether there is work,
    without loading the rest of the catalog."""
    needed, needs = (isinstance(one, Table) and one.needs_maintenance for one in (old, item))
    if needs and not needed:
        keys.put(maintenance_key(number), b"")
    elif needed and not needs:
        keys.delete(maintenance_key(number))


def _mark_dropped_user(keys: TransactionKeySpace, old: CatalogObject | None, item: CatalogObject | None) -> None:
    """Leaves a tombstone for a name that no longer logs in. Without one, a server could not tell that user's clients
    from those of the admin, who may give any name as long as there are no users."""
    before, now = (one.name if isinstance(one, RoleDefinition) and one.is_user else "" for one in (old, item))
    if before and before != now:
        keys.put(DROPPED_USERS + before.encode(), b"")


def save_statistics(keys: TransactionKeySpace | KeySpace, statistics: TableStatistics) -> None:
    """Leaves the version of the catalog unchanged."""
    keys.put(statistics_key(statistics.table), encode(statistics))


def load_statistics(reader: Reader, table: int) -> TableStatistics | None:
    """The results of ANALYZE. May raise CorruptionError."""
    data = reader.get(statistics_key(table))
    return None if data is None else decode(data, TableStatistics)


def _version_of(row: bytes | None) -> int:
    if row is None:
        return 0
    if len(row) != VERSION_BYTES:
        raise CorruptionError("the version row of the catalog cannot be read")
    return int.from_bytes(row, "big")


# -------------------------------------------------------------------- in memory


class _Newest(Struct, frozen=True):
    """A version row and its catalog, which is valid from `since_ts` on, as long as the row does not change."""

    row: bytes | None
    catalog: Catalog
    since_ts: int


class CatalogCache:
    """The catalogs that transactions use. All threads may share the cache."""

    def __init__(self, store: Store, new_id: Callable[[], int], upgrade: Upgrade) -> None:
        self._keys = KeySpace(store.engine, CATALOG_PREFIX)
        self._store, self._new_id, self._upgrade = store, new_id, upgrade
        self._decoded: dict[bytes, object] = {}
        self._mutex = threading.Lock()  # guards the fields below
        self._recent: Bounded[int, Catalog] = Bounded(RECENT_COUNT)  # by version
        self._newest = _Newest(None, Catalog(new_id=new_id), 0)

    def at(self, transaction: KeyTransaction) -> Catalog:
        """The catalog as the transaction sees it: as of its snapshot, with its own changes."""
        if transaction._changes_catalog:
            return self._with_own_changes(transaction)
        newest = self._newest
        if newest.since_ts <= transaction.core.snapshot_timestamp and self._keys.get(VERSION_KEY) == newest.row:
            return newest.catalog
        try:
            return self.as_of(transaction.snapshot_timestamp)
        except SnapshotTooOld:
            # The transaction is older than the retention window, so nobody else may read its snapshot any more. Reading
            # through the transaction counts as a read, so it will not commit after a catalog change that came in
            # between.
            return self._cached_or_loaded(TransactionKeySpace(transaction.core, CATALOG_PREFIX))

    def unchanged(self) -> Catalog | None:
        """The newest catalog, found without a transaction. None: it has changed since one has last asked."""
        newest = self._newest
        return newest.catalog if self._keys.get(VERSION_KEY) == newest.row else None

    @property
    def last_seen(self) -> Catalog:
        """The committed catalog that was the newest when a transaction last asked."""
        return self._newest.catalog

    def _with_own_changes(self, transaction: KeyTransaction) -> Catalog:
        keys = TransactionKeySpace(transaction.core, CATALOG_PREFIX)
        if not transaction._draft_key or (draft := keys.get(transaction._draft_key)) is None:
            return self._cached_or_loaded(keys)
        stored, start, own = load_version(keys), _version_of(draft[:VERSION_BYTES]), _version_of(draft[VERSION_BYTES:])
        version = own if stored == start else joined_version(stored, own)
        catalog = self._recent.get(version)
        if catalog is None:
            catalog = load(keys, self._new_id, self._upgrade, self._decoded)
            catalog.version = catalog.stored_version = version
            self._recent.put(version, catalog)
        return catalog

    def publish(self, transaction: KeyTransaction) -> None:
        """Called before the commit of a transaction with a draft: writes the version row. That waits only for others
        that commit. Raises RetryableConflict after a wait that was too long, or a deadlock."""
        keys, core = TransactionKeySpace(transaction.core, CATALOG_PREFIX), transaction.core
        transaction.renews = True  # no statement follows
        own = self.at(transaction)
        while keys.get(transaction._draft_key) is not None:
            core.renew()
            if transaction._draft_start is not None:  # a statement may have missed a commit that was not visible yet
                _require_independent(transaction, own, self.as_of(core.snapshot_timestamp), is_late=False)
            mark, version = core.mark(), self.at(transaction).version
            keys.put(VERSION_KEY, version_row(version))
            keys.delete(transaction._draft_key)
            if not transaction.validate_and_lock():
                core.rollback_to(mark)

    def as_of(self, timestamp: int) -> Catalog:
        """The committed catalog as of a commit timestamp (0: now). May raise SnapshotTooOld."""
        with self._keys.snapshot_at(timestamp) as snapshot:
            row, catalog, timestamp = snapshot.get(VERSION_KEY), self._cached_or_loaded(snapshot), snapshot.timestamp
        now = self._keys.get(VERSION_KEY)
        with self._mutex:
            before = self._newest.catalog
            if row == self._newest.row:
                timestamp = min(timestamp, self._newest.since_ts)
            if row == now:
                self._newest = _Newest(row, catalog, timestamp)
        if row == now and before.version < catalog.version:
            changed = catalog.objects.differences(before.objects)
            self._forget([number for number in changed if number not in catalog.objects], timestamp)
        return catalog

    def _forget(self, dropped: list[int], timestamp: int) -> None:
        """A hook for freeing what belongs to objects that any process has dropped by this timestamp."""

    def local(self) -> Catalog:
        """The newest committed catalog that this node has. It asks no other node, so it never waits, and may lag."""
        if not self._store.engine.visible_timestamp:
            return self._newest.catalog
        with local_snapshot(self._store.engine, CATALOG_PREFIX) as snapshot:
            return self.as_of(snapshot.timestamp)

    def learn_from(self, original: CatalogCache) -> None:
        """Spares the copy of a database the loading of the catalog, if it has the version that the original has."""
        catalog = original.local()
        self._recent.put(catalog.version, catalog.with_ids_of(self._new_id))

    def change(self, transaction: KeyTransaction, catalog: Catalog, private: Container[int] = ()) -> None:
        """From here on the transaction sees `catalog`, derived from what at() returned; all others see it after the
        commit. If this raises, the transaction must be rolled back, at least to an earlier savepoint."""
        keys = TransactionKeySpace(transaction.core, CATALOG_PREFIX)
        before = self.at(transaction)
        self._require_format(before, catalog)
        if transaction.holder.locks_tables and transaction.is_pessimistic and not transaction.is_holding:
            if transaction.is_passing:  # a draft relies on locks alone
                raise RetryableConflict("end this thread's other transaction, whose lock is in the way of this DDL")
            if transaction.isolation == "snapshot":
                if not transaction._draft_key or keys.get(transaction._draft_key) is None:
                    transaction._draft_start = before
                transaction.term.catch_up()
                _require_independent(transaction, catalog, self.as_of(0), is_late=True)
                stored = load_version(keys)
            else:
                stored = _version_of(keys.get_validated(VERSION_KEY))  # the statement must have seen all definitions
            transaction._draft_key = transaction._draft_key or draft_key(os.urandom(8))
            _save_objects(keys, before, catalog, private)
            keys.put(transaction._draft_key, version_row(stored) + version_row(catalog.version))
        else:
            save(keys, before, catalog, private)
        transaction._changes_catalog = True
        self._recent.put(catalog.version, catalog)

    def _require_format(self, before: Catalog, catalog: Catalog) -> None:
        """Raises the folder's format if the change needs that. Raises FeatureNotSupported if some node may not read
        it."""
        for item in filter(None, map(catalog.objects.get, catalog.objects.differences(before.objects))):
            needed = _format_for(changed_part(item, before.objects.get(item.id)))  # the rest has been checked
            if needed > self._store.allowed_format():
                raise FeatureNotSupported(
                    f'the cluster has an older format than the definition of "{item.name}" needs: '
                    "upgrade all nodes, then run phantomdb cluster finalize"
                )
            self._store.raise_format(needed)

    def has_dropped_user(self, name: str | None = None) -> bool:
        """Whether a user of this name was ever dropped or renamed; without a name, any user."""
        if name is not None:
            return self._keys.get(DROPPED_USERS + name.encode()) is not None
        return any(True for _ in self._keys.scan(DROPPED_USERS, after(DROPPED_USERS), limit=1))

    def statistics(self, table: int) -> TableStatistics | None:
        """The latest results of ANALYZE."""
        return load_statistics(self._keys, table)

    def shown_fields(self, table: int) -> dict[str, Any]:
        """The types that GraphQL shows for a collection's fields: (type, the same for nested fields) by name. May raise
        CorruptionError."""
        data = self._keys.get(shown_fields_key(table))
        return {} if data is None else decode(data, dict)

    def save_shown_fields(self, table: int, fields: Mapping[str, object]) -> None:
        self._keys.put(shown_fields_key(table), encode(fields))

    def _cached_or_loaded(self, reader: Reader) -> Catalog:
        version = load_version(reader)
        newest = self._newest.catalog
        catalog = newest if newest.version == version else self._recent.get(version)
        return (
            self._recent.put(version, load(reader, self._new_id, self._upgrade, self._decoded))
            if catalog is None
            else catalog
        )


def _format_for(item: CatalogObject) -> int:
    """Version gating: the format that a folder needs for a definition. A cluster may have nodes of 0.4.0, so a class or
    field which that release lacks must be found here."""
    has_namesake = isinstance(item, Table) and any(column.has_namesake for column in item.columns)
    return FORMAT_OF_BACKLOGS if has_namesake else FORMAT_OF_DEFINITIONS


def _require_independent(transaction: KeyTransaction, own: Catalog, stored: Catalog, *, is_late: bool) -> None:
    """Raises RetryableConflict unless a transaction's definitions fit those that were committed since its snapshot."""
    from phantomdb.query.catalog.locks import are_independent

    start = transaction._draft_start
    assert isinstance(start, Catalog)
    if stored.version != start.version and not are_independent(start, own, stored, is_late=is_late):
        raise RetryableConflict("DDL has changed a related object since the snapshot; run the transaction again")
