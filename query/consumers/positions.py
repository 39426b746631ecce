"""Creates, moves, drops and lists consumers, in the transaction of the caller.

A consumer reads the past and makes the database keep it. So it takes a writer, or a role with REPLICATION, as a
replication slot does in PostgreSQL. It belongs to the role that has created it, and to the admin.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core._ext.storage.transactions import TransactionKeySpace
from phantomdb.core.errors import FeedLost, RetryableConflict, SnapshotTooOld
from phantomdb.core.storage.consumers import END_KEY, FIRST_KEY, PREFIX, Consumer, decode, encode, followed_names
from phantomdb.core.storage.limits import FORMAT_OF_DEFINITIONS
from phantomdb.core.storage.timestamps import moment_of
from phantomdb.query.catalog.keys import ID_BYTES, consumer_range
from phantomdb.query.catalog.objects import DEFAULT_SCHEMA, RoleDefinition
from phantomdb.query.errors import (
    AlreadyAcknowledged,
    FeatureNotSupported,
    InsufficientPrivilege,
    InvalidParameterValue,
    ObjectInUse,
    ProgramLimitExceeded,
    ReadOnlyTransaction,
    UndefinedDatabase,
    UndefinedObject,
)
from phantomdb.query.roles import Role
from phantomdb.query.sessions.services import SessionLocks, own_lock

if TYPE_CHECKING:
    from phantomdb.query.execution.session_state import SessionState
    from phantomdb.query.tables.rows import RowTransaction

NAME_BYTES_MAX = 200
CONSUMERS_MAX = 1000  # each compaction reads them all


def require_name(name: object) -> None:
    """Raises InvalidParameterValue if that is no name for a consumer."""
    if not isinstance(name, str) or not name.isprintable() or not 0 < len(name.encode()) <= NAME_BYTES_MAX:
        raise InvalidParameterValue(f"the name of a consumer is a printable text of 1 to {NAME_BYTES_MAX} bytes")


def position_of(session: SessionState, rows: RowTransaction, name: str) -> int | None:
    """None: there is no such consumer. Raises InsufficientPrivilege unless the session may use it."""
    _, consumer = _find(session, rows, name)
    return None if consumer is None else consumer.position


def create(
    session: SessionState,
    rows: RowTransaction,
    name: str,
    since: int | None = None,
    tables: Iterable[str] | None = None,
    subscribed: tuple[str, ...] | None = (),
) -> int:
    """Returns the position of the consumer. If there is none, it is created at `since`, or at the transaction's
    snapshot, and follows the `tables`. Raises FeedLost if the feed does not reach back to `since`."""
    key, consumer = _find(session, rows, name)
    if consumer is not None:
        return consumer.position
    keys, store = _keys_to_write(session, rows), session.engine.store
    if store.allowed_format() < FORMAT_OF_DEFINITIONS:
        raise FeatureNotSupported(
            "nodes of an earlier release keep no changes for consumers; upgrade them, and run `phantomdb cluster"
            " finalize`"
        )
    if sum(1 for _ in KeySpace(store.engine, PREFIX).scan(FIRST_KEY, END_KEY)) >= CONSUMERS_MAX:
        raise ProgramLimitExceeded(f"there may be {CONSUMERS_MAX:,} consumers; drop one with pg_drop_consumer()")
    if since is None:
        since = rows.transaction.snapshot_timestamp
        if not store.keep_changes(since, rows.transaction):
            raise RetryableConflict("the changes since this transaction began are gone, so no consumer can begin there")
    elif not (0 < since <= store.now() and store.keep_changes(since, rows.transaction)):
        raise FeedLost
    else:
        try:
            KeySpace(store.engine, PREFIX).snapshot_at(since).close()
        except SnapshotTooOld:
            raise FeedLost from None
    keys.put(key, encode(Consumer(since, _owner(session, rows), _plain_names(tables), subscribed)))
    _tell_writers(session, rows)
    return since


def follow(session: SessionState, rows: RowTransaction, name: str, tables: Collection[str] | None) -> None:
    """Adds to the tables of a consumer, whose writers then record the order of their changes. A consumer that has
    followed any table, as after pg_create_consumer(), follows only these from now on. Raises InvalidParameterValue if
    they leave out one that an earlier subscription has named."""
    key, consumer = _existing(session, rows, name)
    require_all_named(name, consumer, named := subscribed_names(tables))
    names = _plain_names(None if tables is None else [*tables, *(consumer.tables or ())])
    if (new := replace(consumer, tables=names, subscribed=named)) != consumer:
        _keys_to_write(session, rows).put(key, encode(new))
        _tell_writers(session, rows)


def unfollow_others(session: SessionState, rows: RowTransaction, name: str, tables: Iterable[str] | None) -> list[str]:
    """Lets subscriptions name only these tables, for a caller that alone uses the consumer. Returns the others."""
    key, consumer = _existing(session, rows, name)
    if others := _left_out(consumer, named := subscribed_names(tables)):
        _keys_to_write(session, rows).put(key, encode(replace(consumer, subscribed=named)))
    return others


def subscribed_names(tables: Iterable[str] | None) -> tuple[str, ...] | None:
    """The tables of a subscription as Consumer.subscribed has them."""
    return None if tables is None else tuple(sorted({name.removeprefix(f"{DEFAULT_SCHEMA}.") for name in tables}))


def require_all_named(name: str, consumer: Consumer, named: tuple[str, ...] | None) -> None:
    """There is one position for all tables, so a subscription would acknowledge the changes of those that it leaves
    out. Raises InvalidParameterValue."""
    if others := _left_out(consumer, named):
        raise InvalidParameterValue(
            f'consumer "{name}" also follows {", ".join(others)}, whose changes this subscription would skip; name '
            "them too, or use another consumer, which `since` can begin at this one's position in pg_consumers"
        )


def _left_out(consumer: Consumer, named: tuple[str, ...] | None) -> list[str]:
    if named is None:
        return []
    return ["all other tables"] if consumer.subscribed is None else sorted({*consumer.subscribed} - {*named})


def key_of(session: SessionState, rows: RowTransaction, name: str) -> bytes:
    return _find(session, rows, name)[0]


def _plain_names(tables: Iterable[str] | None) -> tuple[str, ...] | None:
    """A name stands for all schemas, since the search path may change."""
    return None if tables is None else tuple(sorted({name.rpartition(".")[2] for name in tables}))


def _tell_writers(session: SessionState, rows: RowTransaction) -> None:
    """Renews the catalog if the consumers now follow other names. Writers learn them there, at no cost of their own."""
    catalogs, core = session.engine.tables.catalogs, rows.transaction.core
    tracks_reads = core.track_reads(False)  # the acknowledgements of other consumers are no conflict
    try:
        followed = followed_names(TransactionKeySpace(core, PREFIX).scan(FIRST_KEY, END_KEY))
    finally:
        core.track_reads(tracks_reads)
    if (stored := catalogs.at(rows.transaction)).followed != followed:
        catalogs.change(rows.transaction, stored.with_followed(followed))
        rows.catalog = session.transaction_state.caught_up(rows, rows.catalog)


def acknowledge(session: SessionState, rows: RowTransaction, name: str, timestamp: int, database: str = "") -> None:
    """Moves the consumer forward. Of two transactions that acknowledge one batch, only one commits. `database` is
    that of the batch, since another one may have a consumer of the same name."""
    if database and database != session.name:
        raise InvalidParameterValue(f'a batch of the database "{database}" cannot be acknowledged in "{session.name}"')
    key, consumer = _existing(session, rows, name)
    if timestamp <= consumer.position:
        raise AlreadyAcknowledged(
            f'consumer "{name}" has already acknowledged the commit {timestamp}; does another process use its name?'
        )
    if timestamp > session.engine.store.now():
        raise InvalidParameterValue(f"no commit has the timestamp {timestamp} yet; acknowledge that of a batch")
    _keys_to_write(session, rows).put(key, encode(replace(consumer, position=timestamp)))


def handlers_lock(name: str) -> tuple[int]:
    """The advisory lock that a handler holds while it uses the consumer."""
    return own_lock(b"consumer", name)


def drop(session: SessionState, rows: RowTransaction, name: str) -> None:
    """Raises ObjectInUse while a handler runs on the consumer, as PostgreSQL does for an active replication slot."""
    key, _ = _existing(session, rows, name)
    keys = _keys_to_write(session, rows)
    if not SessionLocks(session, rows).acquire(handlers_lock(name), is_shared=True, is_local=True, waits=False):
        raise ObjectInUse(
            f'consumer "{name}" belongs to a running handler, which would miss changes; first remove the handler from '
            "the App, or pass over its backlog with pg_acknowledge()"
        )
    keys.delete(key)
    _tell_writers(session, rows)


def listed(session: SessionState, rows: RowTransaction) -> Iterator[dict[str, object]]:
    """The rows of pg_consumers: those of the session's database that it may use."""
    if (database := rows.catalog.database(session.name)) is None:
        return
    owner, newest = _owner(session, rows), moment_of(rows.transaction.snapshot_timestamp)
    for key, value in TransactionKeySpace(rows.transaction.core, PREFIX).scan(*consumer_range(database.id)):
        consumer = decode(value)
        if session.identity.role is Role.ADMIN or consumer.owner == owner:
            role = consumer.owner if isinstance(consumer.owner, str) else rows.catalog.get(consumer.owner)
            yield {
                "name": key[len(FIRST_KEY) + ID_BYTES :].decode(),
                "owner": role.name if isinstance(role, RoleDefinition) else role,
                "position": consumer.position,
                "lag_s": max(0.0, (newest - moment_of(consumer.position)).total_seconds()),
            }


def _owner(session: SessionState, rows: RowTransaction) -> int | str:
    """The session's role as Consumer has it. An id survives a rename, and does not pass to a new role of that name."""
    role = session.identity.role
    definition = rows.catalog.role(role) if isinstance(role, str) else None
    return str(role) if definition is None else definition.id


def _find(session: SessionState, rows: RowTransaction, name: str) -> tuple[bytes, Consumer | None]:
    """The consumer's key, and the consumer. The commit checks at every isolation level that it has not changed."""
    identity = session.identity
    identity.require_writing("use consumers")
    if isinstance(identity.role, str) and not identity.rights.may_read_past:
        raise InsufficientPrivilege(f"permission denied for consumers: it takes ALTER ROLE {identity.role} REPLICATION")
    require_name(name)
    if (database := rows.catalog.database(session.name)) is None:
        raise UndefinedDatabase(f'database "{session.name}" does not exist')
    key = consumer_range(database.id)[0] + name.encode()
    if (value := TransactionKeySpace(rows.transaction.core, PREFIX).get_validated(key)) is None:
        return key, None
    consumer = decode(value)
    if identity.role is not Role.ADMIN and consumer.owner != _owner(session, rows):
        raise InsufficientPrivilege(f'must be owner of consumer "{name}"')
    return key, consumer


def _existing(session: SessionState, rows: RowTransaction, name: str) -> tuple[bytes, Consumer]:
    key, consumer = _find(session, rows, name)
    if consumer is None:
        raise UndefinedObject(f'consumer "{name}" does not exist')
    return key, consumer


def _keys_to_write(session: SessionState, rows: RowTransaction) -> TransactionKeySpace:
    state = session.transaction_state
    if state.is_read_only or state.is_declared_read_only or session.call_stack.earlier_view is not None:
        raise ReadOnlyTransaction(
            "a consumer cannot change in a read-only transaction or a function that is not VOLATILE"
        )
    return TransactionKeySpace(rows.transaction.core, PREFIX)
