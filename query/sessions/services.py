"""The services that a session provides to functions: sequences and advisory locks."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from math import inf

from msgspec import Struct

from phantomdb.core._ext.support import WouldBlock, journal
from phantomdb.core.errors import OwnSessionNeeded, RetryableConflict
from phantomdb.core.storage.locks import Mode, Owner, Target
from phantomdb.core.storage.locks.table import is_timeout
from phantomdb.query.catalog.catalog import Catalog, relation_named
from phantomdb.query.catalog.objects import DEFAULT_SCHEMA, TEMPORARY_SCHEMA
from phantomdb.query.catalog.objects import Sequence as SequenceObject
from phantomdb.query.errors import (
    InvalidParameterValue,
    LockNotAvailable,
    NotInThatState,
    QueryError,
    UndefinedSchema,
    UndefinedTable,
    WrongObjectType,
)
from phantomdb.query.execution.session_state import SessionState
from phantomdb.query.roles import Role
from phantomdb.query.tables.rows import RowTransaction

_UNSTORED_SCHEMAS = ("pg_catalog", "information_schema", TEMPORARY_SCHEMA)


def _missing(name: str, catalog: Catalog, database: str) -> QueryError:
    """The error for a name that no relation has."""
    from phantomdb.query.functions.text.quoting import parse_ident

    with suppress(InvalidParameterValue):
        for schema in parse_ident(name.strip().removesuffix("[]"))[-2:-1]:
            found = catalog.database(database)
            if schema not in _UNSTORED_SCHEMAS and not (found and catalog.schema(found.id, schema)):
                error = UndefinedTable(f'schema "{schema}" does not exist')
                vars(error)["sqlstate"] = UndefinedSchema.sqlstate
                return error
    return UndefinedTable(f'relation "{name}" does not exist')


class SessionSequences(Struct, eq=False):
    """nextval() and related functions for one statement: sequences by name, and this session's last values. A direct
    run gives its `catalog`, and outside a transaction has no `rows`."""

    session: SessionState
    rows: RowTransaction | None
    catalog: Catalog | None = None

    @property
    def _catalog(self) -> Catalog:
        catalog = self.catalog if self.rows is None else self.rows.catalog
        assert catalog is not None
        return catalog

    def _find(self, name: str, catalog: Catalog, *privileges: str) -> SequenceObject:
        """The sequence of this name. The session keeps it, as long as names mean the same. Raises InsufficientPrivilege
        if the session's role has none of the privileges."""
        session = self.session
        version, scope = catalog.version, (session.scope, session.identity.definer)
        found = session.sequences_by_name.get(name)
        if found is None or found[0] != version or found[1] != scope:
            found = session.sequences_by_name.put(name, (version, scope, self._look_up(name, catalog)))
        if (rights := session.identity.limited_rights(catalog)) is not None:
            rights.require_one(privileges, found[2])
        return found[2]

    def _look_up(self, name: str, catalog: Catalog) -> SequenceObject:
        database = catalog.database(self.session.name)
        searched = *self.session.usable_path(catalog), *self.session.search_path  # a sequence needs no USAGE
        relation = None if database is None else relation_named(catalog, database.id, searched, name)
        if relation is None or database is None:
            raise _missing(name, catalog, self.session.name)
        if (definer := self.session.identity.definer) is not None and relation.owned_by not in ("", definer.role):
            # the caller's search path must not hide the definer's own sequence
            paths = ([schema] for schema in (*self.session.search_path, DEFAULT_SCHEMA))
            others = filter(None, (relation_named(catalog, database.id, path, name) for path in paths))
            relation = next((other for other in others if other.owned_by in ("", definer.role)), relation)
        if not isinstance(relation, SequenceObject):
            raise WrongObjectType(f'"{name}" is not a sequence')
        return relation

    def next_value(self, name: str) -> int:
        session, catalog, sequences = self.session, self.catalog or self._catalog, self.session.engine.tables.sequences
        if not session.identity.may_write:
            session.identity.require_writing("take values of sequences")
        sequence = self._find(name, catalog, "usage", "update")
        session.transaction_state.require_writable("nextval()", sequence.id, catalog)
        if self.rows is not None:
            self.rows.use_for_writing(sequence.id)
        elif sequence.id in session.engine.store.term.locks.strong:
            raise WouldBlock
        value = sequences.next(sequence)
        if (taken := journal()) is not None:
            taken.append((sequence, value))
        last = self._last_values() if session.running_changes else session.sequence_values
        last[sequence.id] = last[0] = value
        return value

    def _last_values(self) -> dict[int, int]:
        """The values that the session has taken last, with those of the rows that it is writing now: a default, a
        trigger or RETURNING may ask for the number of its own row."""
        if self.session.running_changes:
            self.session.sequence_values.update(self.session.engine.tables.sequences.noted())
        return self.session.sequence_values

    def current_value(self, name: str) -> int:
        sequence = self._find(name, self._catalog, "usage", "select")
        return self._taken(sequence.id, f'currval of sequence "{sequence.name}"')

    def _taken(self, sequence: int, what: str) -> int:
        if (value := self._last_values().get(sequence)) is not None:
            return value
        if not self.session.is_borrowed:
            raise NotInThatState(f"{what} is not yet defined in this session")
        if self.session.call_stack.has_committed:  # the client would run the procedure again
            raise NotInThatState(
                f"a routed procedure cannot get {what} from an earlier statement after COMMIT; read it before"
            )
        raise OwnSessionNeeded

    def state(self, sequence: int, *others: str) -> tuple[int, int, bool]:
        """last_value, log_cnt and is_called of the sequence with this id. It takes SELECT, or one of `others`."""
        found = self._catalog.sequence(sequence)
        if (rights := self.session.identity.limited_rights(self._catalog)) is not None:
            rights.require_one(("select", *others), found)
        value, is_called = self.session.engine.tables.sequences.current(found)
        return value, 0, is_called

    def last_value(self) -> int:
        return self._taken(0, "lastval")

    def set_value(self, name: str, value: int, is_called: bool) -> int:
        self.session.identity.require_writing("set sequences")
        sequence = self._find(name, self._catalog, "update")
        self.session.transaction_state.require_writable("setval()", sequence.id, self._catalog)
        self.session.engine.tables.sequences.set(sequence, value, is_called)
        if is_called:
            self._last_values()[sequence.id] = value
        return value


def own_lock(purpose: bytes, name: str) -> tuple[int]:
    """The numbers of an advisory lock of the database's own. It is beyond `bigint`, so no statement can take it."""
    from hashlib import blake2b  # slow to import, and most programs need no such lock

    return (int.from_bytes(blake2b(name.encode(), digest_size=8, person=purpose).digest()) | 1 << 63,)


class SessionLocks(Struct, eq=False):
    """pg_advisory_lock() and related functions for one statement. One or two `numbers` identify a lock."""

    session: SessionState
    rows: RowTransaction

    def take(self, numbers: tuple[int, ...], *, is_shared: bool, is_local: bool, waits: bool) -> bool:
        """Whether the lock was acquired. A transaction that has read nothing yet then sees what the previous holder has
        committed. Raises LockNotAvailable if lock_timeout has expired. Raises NotLeader if there is no leader to grant
        it."""
        session = self.session
        is_application = (
            isinstance(session.identity.role, str)
            and not session.backend.is_user
            and session.identity.rights.is_application
        )
        if not (is_application and session.identity.may_write):
            session.identity.require(Role.WRITER, "take advisory locks")  # or a reader could hold up writers
        return self.acquire(numbers, is_shared=is_shared, is_local=is_local, waits=waits)

    def acquire(self, numbers: tuple[int, ...], *, is_shared: bool, is_local: bool, waits: bool) -> bool:
        """take() for the database's own use, whatever the role."""
        session, transaction = self.session, self.rows.transaction
        transaction.term.require()
        target, mode = self._lock(numbers, is_shared)
        owner = transaction.holder if is_local else session.advisory_holder.owner
        owner.pid, owner.age = session.backend.number, transaction.age
        if not is_local:
            session.advisory_holder.enter(transaction.term)
        is_new = (target, mode) not in owner.held
        is_taken = transaction.term.locks.try_acquire(owner, target, mode)
        if waits and not is_taken:
            is_taken = self._wait(owner, target, mode)
        session.advisory_holder.has_changed |= is_taken
        if is_taken and not is_local:
            session.advisory_holder.count(transaction.term, target, mode)
        if is_taken and (repetition := session.repetition) is not None:
            if is_local:
                repetition.note_lock((target, mode), is_new=is_new)
            else:
                repetition.note_taken(partial(session.advisory_holder.release, target, mode))
        if not session.transaction_state.refresh(self.rows) and is_taken:
            session.transaction_state.note_lock(self.rows, numbers, guards_calls=waits)
        return is_taken

    def _lock(self, numbers: tuple[int, ...], is_shared: bool) -> tuple[Target, Mode]:
        return ("advisory", (self.session.name, numbers)), Mode.SHARE if is_shared else Mode.EXCLUSIVE

    def _wait(self, owner: Owner, target: Target, mode: Mode) -> bool:
        """Waits for a lock. A job may hold an advisory lock for hours, so the default of lock_timeout does not
        apply."""
        timeout_s = self.session.settings.lock_timeout_s if "lock_timeout" in self.session.settings.values else inf
        try:
            self.rows.transaction.term.locks.acquire(owner, target, mode, timeout_s)
        except RetryableConflict as conflict:
            if is_timeout(conflict):
                raise LockNotAvailable("canceling statement due to lock timeout") from None
            raise
        return True

    def give_back(self, numbers: tuple[int, ...], *, is_shared: bool) -> bool:
        """Releases a session lock; False: the session does not hold it."""
        lock, repetition = self._lock(numbers, is_shared), self.session.repetition

        def release() -> bool:
            self.session.call_stack.forget_lock(numbers)
            return self.session.advisory_holder.release(*lock)

        return release() if repetition is None else repetition.release(lock, release)

    def give_back_all(self) -> None:
        """Releases all session locks."""
        self.session.release_locks(are_local=False)
