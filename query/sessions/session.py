"""A session: statements one after the other, each in the open transaction or in one of its own.

    autocommit    BEGIN [statement] COMMIT            a conflict runs the statement again: nobody has seen a result
    explicit      begin() ... commit()                a failed statement is undone, and the transaction refuses all
                                                      further ones until rollback, as in PostgreSQL

A session belongs to one thread at a time. Frontends pass it plans, definitions and parameters, and know nothing of
executors.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, closing, contextmanager, suppress
from functools import cache, partial
from importlib import import_module
from threading import get_ident
from types import ModuleType
from typing import TYPE_CHECKING, Any, Literal, Self, TypeVar
from weakref import ref

from phantomdb.core._ext.support import require_thread, revocably
from phantomdb.core.errors import PhantomError, RetryableConflict
from phantomdb.core.storage.locks.holder import LockAwaited
from phantomdb.core.storage.term import LOST
from phantomdb.core.storage.transactions import Isolation, KeyTransaction
from phantomdb.core.support.blocks import KEYS_IN_SESSION
from phantomdb.query import context as statement_context
from phantomdb.query.activity.backends import code_of
from phantomdb.query.errors import (
    ExclusionViolation,
    FeatureNotSupported,
    InvalidTransactionState,
    QueryError,
    UniqueViolation,
)
from phantomdb.query.execution.plan_cache import PreparedQueries
from phantomdb.query.execution.session_state import OpenDatabase, SessionState
from phantomdb.query.execution.statements import Executor
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import MODIFIES, SCANS, WRITES, facts
from phantomdb.query.roles import CLAIMS, OWNER, AnyRole, Role
from phantomdb.query.sessions import definitions
from phantomdb.query.sessions.runner import RETRY_TIMEOUT_S, StalePlan, StatementRunner
from phantomdb.query.sessions.services import SessionLocks, SessionSequences
from phantomdb.query.state.earlier_view import as_statement
from phantomdb.query.state.repetition import Repetition
from phantomdb.query.state.routines import SessionRoutines, SettingsOnDemand
from phantomdb.query.state.transaction_state import Savepoint, run_after_commit
from phantomdb.query.support.budgets import charged_to
from phantomdb.query.support.long_calls import cancel_fast
from phantomdb.query.support.nesting import with_free_stack

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.work import Change, PutOff
    from phantomdb.query.execution.guarded import Guarded
    from phantomdb.query.executors.rows.paused import LazyRows
    from phantomdb.query.feeds.hub import ChangeStream
    from phantomdb.query.planning.slices import Part
    from phantomdb.query.plugins.services import Interpreter
    from phantomdb.query.result import Result, Row, RowStream
    from phantomdb.query.support.savepoints import SavepointGuard
    from phantomdb.query.tables.rows import RowTransaction

__all__ = ["RETRY_TIMEOUT_S", "Session", "StalePlan"]
T = TypeVar("T")
S = TypeVar("S", bound=plan.Statement)
_ADMIN = Role.ADMIN  # members of enums are slow to look up


class Session(SessionState):
    """Made by Database.session()."""

    is_implicit = False  # Database has made it for a thread, so to the program its frontends are the database's
    outlives_joined = False  # it keeps its settings, temporary objects and locks after a transaction of join()
    has_escaped = False  # a program's function has got an object that refers to it, and may keep that
    thread_mark: object = None  # of the thread whose `db.kv` follows this session
    savepoint_guards: list[SavepointGuard] | None = None  # of the `with` blocks of its program's open savepoints

    def __init__(
        self, database: OpenDatabase, name: str = "main", user: str = OWNER, role: AnyRole = Role.ADMIN
    ) -> None:
        super().__init__(database, name, user, role)
        self.executor = self._unguarded = Executor(self, self.engine.shared(PreparedQueries, self.engine))
        self._guarded: Executor | None = None
        if role is not Role.ADMIN:
            self._choose_executor()
        self._make_routines = partial(SessionRoutines, ref(self))
        self._runner = StatementRunner(self, self._context, self._run_deferred)
        self._frontends: dict[str, Any] = {}
        self._interpreter: Interpreter | None = None

    def frontend(self, name: str) -> Any:
        """The frontend `name` in this session, the same object each time. Raises FeatureNotSupported if it is not
        installed."""
        if self.savepoint_guards:
            self.for_call()
        language = self._frontends.get(name)
        if language is None:
            from phantomdb.query.plugins import frontend

            if (start := getattr(frontend(name), "session", None)) is None:
                raise FeatureNotSupported(f'the frontend "{name}" has no interface for programs: it lacks session()')
            language = self._frontends[name] = start(self)
        return language

    def for_call(self) -> Self:
        """Returns this session. Raises InvalidTransactionState while another task or a generator is suspended in one of
        its savepoints."""
        if self.savepoint_guards:
            self.savepoint_guards[-1].require_inside()
        return self

    def interpreter(self) -> Interpreter:
        """What runs the bodies of users' functions in this session."""
        if self._interpreter is None:
            from phantomdb.query.plugins.services import service

            self._interpreter = service("interpreter")(self)
        return self._interpreter

    def take_stored_settings(self, catalog: Catalog | None = None) -> None:
        """Gives a client's new session the settings of ALTER DATABASE and ALTER ROLE. The role's for this database win
        over its own for all, and these over the database's. It waits for no other node."""
        catalog = catalog or self.engine.tables.catalogs.local()
        if (database := catalog.database(self.name)) is None:
            return
        stored = dict(database.settings)
        if (role := catalog.role(str(self.identity.login[1]))) is not None:
            for where in (0, database.id):
                stored.update({one.name: one.value for one in role.settings if one.database == where})
        if self.backend.is_user:
            stored.pop(CLAIMS, None)
        self._configuration().start_with(stored)

    def another(self) -> Self:
        """A new session with the same role, settings and search path."""
        session = type(self)(self._database, self.name)
        session.take_identity(self)
        return session

    def note_role(self) -> None:
        if self.identity.role is not Role.ADMIN and (rows := self.transaction_state.rows) is not None:
            rows.trusts_locks = False
        self._choose_executor()
        self.note_use_of_keys()

    def note_use_of_keys(self) -> None:
        """Makes `db.kv` and `txn.kv` ask this session while it has a say. They do not otherwise, for speed."""
        transaction, mark = self.transaction_state.transaction, self.thread_mark
        if (is_restricted := self.restricts_keys) and transaction is not None:
            transaction._guard_keys()
        if mark is not None:
            (KEYS_IN_SESSION.add if is_restricted or transaction is not None else KEYS_IN_SESSION.discard)(mark)

    def _choose_executor(self) -> None:
        """Chooses the executor for the role. Only the admin's plans run without the guard."""
        self.transaction_state.is_admins = self.identity.role is _ADMIN
        if self.transaction_state.is_admins:
            self.executor = self._unguarded
        else:
            self.executor = self._guarded = self._guarded or _enforcement("executor").GuardedExecutor(self._unguarded)

    def _configuration(self) -> statement_context.Configuration:
        return self.configuration or SettingsOnDemand(self)

    def guard(self, rows: RowTransaction) -> RowTransaction:
        """The rows as the session's role may use them (query/enforcement/rows.py)."""
        if self.identity.limited_rights(rows.catalog) is None:
            return rows
        guarded: RowTransaction = _enforcement("rows").GuardedRows(self, rows.unguarded)
        return guarded

    @property
    def rows(self) -> RowTransaction | None:
        """The rows of the open transaction, if there is one, as the session's role may use them."""
        rows = self.transaction_state.rows
        return None if rows is None else self.guard(rows)

    def guarded(self, statement: S, catalog: Catalog) -> Guarded[S] | None:
        """The statement as it runs for the session's role; None: as it is. May raise InsufficientPrivilege."""
        return self.executor.prepared.guarded(statement, catalog)

    def query_unguarded(self, rows: RowTransaction, query: plan.Query, parameters: Sequence[object]) -> list[Row]:
        """The rows of a query that has passed the guard."""
        return self._unguarded.rows_of(query, rows.unguarded, parameters)

    def execute_unguarded(self, rows: RowTransaction, statement: plan.Statement) -> Result:
        """Runs a statement whose rights have been checked."""
        return self._unguarded.execute(statement, rows.unguarded, (), "")

    def change_stream(
        self,
        tables: Iterable[int | str] | None = None,
        since: int | None = None,
        timeout_s: float | None = None,
        *,
        has_definitions: bool = False,
    ) -> ChangeStream:
        """Database.changes() with the rows and columns that the session's role may read. Tables are given by name or
        id. May raise InsufficientPrivilege."""

        def id_of(table: int | str) -> int:
            return table if isinstance(table, int) else self.engine.table_ids([table], self.name, self.search_path)[0]

        self.engine.store.check_usable()  # a forked child would wait for its parent's locks
        ids = None if tables is None else list(map(id_of, tables))
        if self.identity.role is Role.ADMIN:
            from phantomdb.query.feeds import hub as live

            return live.ChangeStream(self.engine.live, ids, since, timeout_s, has_definitions=has_definitions)
        own = self.another()
        own.settings.statement_timeout_s = self.settings.statement_timeout_s  # for the queries of policies
        stream: ChangeStream = _enforcement("changes").GuardedChanges(own, ids, since, timeout_s, has_definitions)
        return stream

    def nested(
        self,
        rows: RowTransaction,
        function: Callable[..., T],
        is_enclosed: bool,
        may_write: bool = True,
        arguments: tuple[object, ...] = (),
    ) -> T:
        """Calls `function`, whose statements run inside the running one, in the transaction of the unguarded `rows`.
        They end it only by outside_routines(), and their errors do not fail it. Raises StatementTooComplex if routines
        are nested too deeply."""
        state, call_stack = self.transaction_state, self.call_stack
        outer, outer_rows, was_owned, was_read_only = state.transaction, state.rows, state.is_owned, state.is_read_only
        depth, was_enclosed, start = call_stack.depth, call_stack.is_enclosed, call_stack.statement_start
        if depth:
            call_stack.require_depth()
            if self.cancellation is not None:  # a recursion can take for ever without a loop
                self.cancellation.check()
            self.sequence_values.update(rows.sequences.noted())  # they are noted by thread
        if not was_read_only:
            is_declared = outer is None and self.settings.values.get("default_transaction_read_only") == "on"
            if is_declared or not may_write:
                state.is_read_only, call_stack.is_call_read_only = True, not is_declared
        state.transaction, state.rows, state.is_owned = rows.transaction, rows, False
        call_stack.depth, call_stack.is_enclosed, call_stack.statement_start = (
            depth + 1,
            was_enclosed or is_enclosed,
            None,
        )
        call_stack.writing_depth += may_write
        try:
            return with_free_stack(partial(function, *arguments), self.interrupt) if depth else function(*arguments)
        finally:
            call_stack.depth, call_stack.is_enclosed, call_stack.statement_start = depth, was_enclosed, start
            call_stack.writing_depth -= may_write
            call_stack.is_call_read_only &= was_read_only
            state.is_owned = was_owned
            if state.rows is rows or state.rows is None:  # else the caller goes on in the routine's new transaction
                state.transaction, state.rows, state.is_read_only = outer, outer_rows, was_read_only

    @contextmanager
    def outside_routines(self) -> Iterator[None]:
        """Lets the running DO or CALL end its transaction and begin another, as a client does between statements."""
        state, call_stack = self.transaction_state, self.call_stack
        depths = call_stack.depth, call_stack.writing_depth, call_stack.ending_depth
        call_stack.depth = call_stack.writing_depth = call_stack.ending_depth = 0
        within, self.within, state.is_owned = self.within, self.cancellation, True
        try:
            yield
        finally:
            call_stack.depth, call_stack.writing_depth, call_stack.ending_depth = depths
            self.within, state.is_owned = within, False

    def renew_context(self, rows: RowTransaction) -> None:
        """Gives the rest of the running statement the context of another transaction."""
        statement_context.replace(self._context(rows))

    def _with_free_stack(self, function: Callable[[], T]) -> T:
        return with_free_stack(function, self.interrupt)

    def run_routine(self, function: Callable[[], T]) -> T:
        """Runs DO or CALL: one statement, whose own statements see what is committed when each begins."""

        def work(rows: RowTransaction) -> T:
            try:
                return self.nested(rows.unguarded, function, is_enclosed=False)
            except LockAwaited as error:
                if rows.transaction.is_open:
                    raise
                raise RetryableConflict(str(error)) from None  # it cannot start again in a transaction that has ended

        return self.run_statement(work, writes=False, uses_rows=False)

    def rows_of(self, transaction: KeyTransaction) -> RowTransaction:
        return self.guard(self.all_rows_of(transaction))

    # ---------------------------------------------------------------- transactions

    def begin(
        self, isolation: Isolation | None = None, *, read_only: bool | None = None, is_optimistic: bool = False
    ) -> None:
        """Begins a transaction as SQL's BEGIN does, by default at the session's level. `is_optimistic`: as
        Database.transaction() does instead, with a snapshot of now and no locks on tables. Raises
        InvalidTransactionState if a transaction is open."""
        state = self.transaction_state
        if state.transaction is not None:
            raise InvalidTransactionState("there is already a transaction in progress")
        self.complete_commit()
        settings = self.settings
        if read_only is None:
            read_only = settings.values.get("default_transaction_read_only") == "on"
        self._open(isolation or settings.default_isolation, is_optimistic)
        state.is_read_only, state.has_queried = read_only, False
        if self.thread_mark is not None:
            KEYS_IN_SESSION.add(self.thread_mark)

    def commit(self) -> None:
        """Commits; a failed transaction is rolled back instead, as in PostgreSQL. Raises InvalidTransactionState if
        none is open."""
        state = self.transaction_state
        rows = state.rows or state.current()[1]
        transaction = rows.transaction
        if not state.is_owned:
            raise InvalidTransactionState("this transaction is committed by the program that opened it")
        if state.is_failed:
            is_lost = state.is_lost
            self.rollback()
            if is_lost:
                raise RetryableConflict(LOST)
            return
        later, state.pending_builds, is_committed = state.pending_builds, [], False
        calls = state.after_commit
        try:
            is_special = self.backend.is_terminated or self.temporary.are_used or transaction._draft_key
            if is_special or transaction.holder.for_commit or not rows.skips_last_statement():
                self._prepare_commit(rows)
            if self.commits is not None:
                self.commits.take(transaction, is_all=False)
            with charged_to(None):  # a commit must not fail halfway
                self.commit_now(transaction, is_all=not (calls or later))
            is_committed = True
        except BaseException as error:
            transaction.rollback()
            self.backend.note_failure(self, "sql", "COMMIT", code_of(error))
            raise
        finally:
            self._end(is_committed)
            self.backend.count_transaction(self, is_committed)
        if self.private_objects:
            definitions.forget_private(self, rows.catalog)
        if calls:
            run_after_commit(calls)
        if later:
            self.build(later)

    def rollback(self, *, counts_as: Literal["rollback", "commit", "nothing"] = "rollback") -> None:
        """Undoes everything since begin(); without a transaction it does nothing. `counts_as`: for pg_stat_database,
        since a server also ends a transaction so whose writes it has committed, or that moves to another node."""
        state = self.transaction_state
        if state.transaction is None:
            return
        if not state.is_owned:
            raise InvalidTransactionState("this transaction is rolled back by the program that opened it")
        state.transaction.rollback()
        self._end(False)
        if counts_as != "nothing":
            self.backend.count_transaction(self, counts_as == "commit")

    def _open(self, isolation: Isolation, is_optimistic: bool, as_of: int = 0) -> None:
        """Makes a new transaction the open one."""
        transaction = KeyTransaction(self._tables.store, None, isolation, None, as_of)
        if not is_optimistic and self.identity.may_write:  # a reader holds up nobody
            transaction.begin_waiting()
        elif is_optimistic and self.pipeline is not None:  # that of BEGIN may outlast the request
            self.pipeline.begin(transaction.core)
        holder = transaction.holder
        transaction.is_programs, holder.thread = is_optimistic, get_ident()
        rows = self._start(transaction)
        if not is_optimistic:  # now() is the time of BEGIN; else that of its first use
            rows.now = self._tables.clock()
            rows.awaits_snapshot = not transaction.renews
        if holder.locks_tables:  # no lock keeps a role's rights
            rows.trusts_locks = self.identity.role is _ADMIN

    def _start(self, transaction: KeyTransaction) -> RowTransaction:
        """Makes this transaction the open one."""
        rows = self.all_rows_of(transaction, is_own=True)  # first: if it fails, the session is as it was
        state = self.transaction_state
        if transaction.is_pessimistic:
            rows.share_locks()
        state.transaction, state.rows, state.is_owned, state.is_failed = transaction, rows, True, False
        state.savepoints.clear()
        self.advisory_holder.has_changed = False
        self.backend.transaction_started_s = time.time()
        return rows

    def _end(self, is_committed: bool) -> None:
        """Called after the commit or rollback: ends what lasts as long as a transaction."""
        state = self.transaction_state
        if state.rows is not None and self.temporary.are_used:
            definitions.end_temporary(self, state.rows.catalog, is_committed=is_committed)
        if self.settings.after_rollback is not None or self.cursors:
            self.end_transaction(is_committed)
        state.transaction = state.rows = None
        state.is_failed = state.is_read_only = False
        state.savepoints.clear()
        state.pending_builds.clear()
        if state.after_commit:
            state.after_commit = []  # a new list, since the one who commits has the old one
        if self.thread_mark in KEYS_IN_SESSION:
            self.note_use_of_keys()

    def set_isolation(self, isolation: Isolation) -> None:
        """Sets the level of the open transaction, which must not have read or written yet. May raise
        InvalidTransactionState."""
        if self.transaction_state.current()[0].isolation != isolation:
            self.transaction_state.require_choice_of_level()
            self.begin_anew(isolation)

    def begin_anew(self, isolation: Isolation, as_of: int = 0) -> None:
        """Replaces the open transaction, which has neither read nor written. Its locks and its time stay."""
        state = self.transaction_state
        transaction, rows = state.current()
        self._open(isolation, False, as_of)
        state.current()[1].now = rows.now
        if transaction.holder.held:
            transaction.holder.hand_over(state.current()[0].holder)
        transaction.rollback()

    def is_before_first_query(self) -> bool:
        """Whether the transaction of BEGIN has not run a query yet, and none is running."""
        state = self.transaction_state
        return state.has_begun and self.cancellation is None and not state.has_queried and state.is_untouched()

    def join(self, transaction: KeyTransaction) -> None:
        """Joins an open transaction of the program. Its owner commits it, not this session."""
        state = self.transaction_state
        if state.transaction is not None:
            raise InvalidTransactionState("there is already a transaction in progress")
        is_read_only = state.is_declared_read_only
        self._start(transaction)
        state.is_owned, state.is_read_only = False, is_read_only
        if self.restricts_keys:
            transaction._guard_keys()

    def check_deferred(self) -> None:
        """Checks deferred constraints before a joined transaction commits. May raise IntegrityViolation."""
        self.backend.require_alive()
        if (rows := self.transaction_state.rows) is not None:
            self._check_deferred(rows)
            if self.temporary.are_used:
                (definitions.apply_on_commit if self.outlives_joined else definitions.drop_temporary)(self, rows)
            if (transaction := rows.transaction).holder.for_commit:
                transaction.holder.lock_for_commit(waits=transaction.isolation == "read committed")

    def leave(self, is_committed: bool = False) -> list[PutOff]:
        """Leaves the joined transaction, after it has ended. Returns the indexes to build() if it has committed."""
        state = self.transaction_state
        later, rows = list(state.pending_builds), state.rows
        self._end(is_committed and self.outlives_joined)
        self.backend.count_transaction(self, is_committed)
        if self.private_objects and rows is not None:
            definitions.forget_private(self, rows.catalog)
        if not self.outlives_joined:
            self.release_locks()
        return later

    def _prepare_commit(self, rows: RowTransaction) -> None:
        """Does what may precede a commit: deferred checks, ON COMMIT of temporary tables, the end of definitions."""
        transaction = rows.transaction
        self.backend.require_alive()
        self._check_deferred(rows)
        if self.temporary.at_commit and transaction.core.write_count:
            definitions.apply_on_commit(self, rows)
        if transaction._draft_key or transaction.holder.for_commit:
            self.run_statement(self._end_definitions, writes=False, uses_rows=False, is_query=False)

    def _end_definitions(self, rows: RowTransaction) -> None:
        rows.transaction.holder.lock_for_commit(waits=True)
        if rows.transaction._draft_key:
            self.engine.tables.catalogs.publish(rows.transaction)

    def savepoint(self, name: str) -> None:
        """Sets a savepoint in the open transaction, for rollback_to() and release()."""
        self.transaction_state.savepoints.append(self.mark(name))

    def mark(self, name: str = "") -> Savepoint:
        """Returns a savepoint for return_to(). One without a name belongs to the program, and no statement can release
        it."""
        state = self.transaction_state
        transaction, rows = state.current()
        if state.is_failed:
            state.refuse()
        return Savepoint(
            name,
            len(state.savepoints) + bool(name),
            transaction.core.mark(),
            transaction.mark_locks(),
            rows.catalog,
            self.settings.mark(),
            dict(self.cursors),
            rows.constraint_modes,
            state.is_read_only,
            len(state.after_commit),
        )

    def release(self, name: str) -> None:
        """Forgets a savepoint and those after it, and keeps their changes. READ ONLY ends with its savepoint."""
        state = self.transaction_state
        position = state.find_savepoint(name)
        state.is_read_only = state.savepoints[position].is_read_only
        del state.savepoints[position:]

    def rollback_to(self, name: str) -> None:
        """Undoes what was done since the savepoint, which stays."""
        state = self.transaction_state
        self.return_to(state.savepoints[state.find_savepoint(name)])

    def return_to(self, savepoint: Savepoint, written: int | None = None) -> None:
        """Undoes the writes, locks, definitions, settings, cursors and savepoints since mark(). `written`: an
        earlier mark in the writes, from before this session joined."""
        state = self.transaction_state
        transaction, rows = state.current()
        del state.savepoints[savepoint.depth :], state.after_commit[savepoint.after_commit :]
        rows.undo(savepoint.mark if written is None else written)
        transaction.release_since(savepoint.locks)
        rows.constraint_modes, state.is_read_only = savepoint.constraint_modes, savepoint.is_read_only
        definitions.set_catalog(self, rows, state.catalog_after_undo(rows, savepoint.catalog))
        self.settings.return_to(savepoint.settings)
        self.cursors = {key: cursor for key, cursor in self.cursors.items() if savepoint.cursors.get(key) is cursor}
        state.is_failed = False

    # ---------------------------------------------------------------- statements

    def run_statement(
        self,
        function: Callable[[RowTransaction], T],
        *,
        writes: bool = True,
        uses_rows: bool = True,
        is_query: bool = True,
        target: plan.Statement | int | None = None,
    ) -> T:
        """Calls `function` with the rows of the open transaction, or of a new one that is then committed. `uses_rows`
        False: only the routines that it calls read or write any. `is_query` False: it does not fix the snapshot.
        `target`: the change that it runs, or the table that it writes; READ ONLY allows that for temporary tables."""
        identity = self.identity
        if writes:
            if not identity.may_write:
                with self.failing():
                    identity.require_writing("change rows")
            function = partial(self._run_change, function)
            if target is not None and self.temporary.are_used and self.transaction_state.is_declared_read_only:
                writes = not self._is_temporary_change(target)
        if identity.role is not _ADMIN:
            function = partial(self._run_guarded, function)
        return self._runner.run(function, writes, uses_rows, is_query)

    def define(self, rows: RowTransaction, apply: Callable[[Catalog], Change], *, least: Role = Role.ADMIN) -> Change:
        """Changes the catalog in the transaction of `rows`, and does the resulting work on rows. The reads of that work
        are validated at every isolation level. Raises InsufficientPrivilege if the session's role is below `least`, the
        change affects more than its temporary objects, and it is none that the role may make as an owner."""
        return definitions.define(self, rows, apply, least=least)

    def require_defining(self) -> None:
        """Raises InsufficientPrivilege for the user of an application, who has come with claims, whatever the user's
        role owns."""
        definitions.require_defining(self)

    def lock_for_emptying(self, rows: RowTransaction, tables: Sequence[int], *, has_readers: bool = False) -> None:
        """Takes the locks of TRUNCATE. `has_readers`: transactions that only read the tables may go on."""
        definitions.lock_for_emptying(self, rows, tables, has_readers=has_readers)

    def _run_change(self, function: Callable[[RowTransaction], T], rows: RowTransaction) -> T:
        """Calls `function`, and keeps for currval() the numbers that its rows get. Writers note them by thread, where
        another session would find them."""
        self.running_changes += 1
        try:
            try:
                return function(rows)
            finally:
                self.running_changes -= 1
                self.sequence_values.update(rows.sequences.noted())
        except (UniqueViolation, ExclusionViolation):
            self.transaction_state.require_no_restart(rows, self.sequence_values)
            raise

    def _is_temporary_change(self, target: plan.Statement | int) -> bool:
        """Whether only temporary objects are changed, and no running function forbids all changes."""
        call_stack = self.call_stack
        return call_stack.writing_depth == call_stack.depth and self.temporary.include_changed(self.catalog, target)

    def attempts(self) -> Repetition:
        """A context for a caller that runs whole transactions again. It calls drop() between two attempts, so that the
        session is left with the advisory locks of the last one alone."""
        return Repetition(self, None)

    def _run_guarded(self, function: Callable[[RowTransaction], T], rows: RowTransaction) -> T:
        try:
            return function(self.guard(rows))
        except QueryError as error:
            self._hide_values(error, rows)
            raise

    def _hide_values(self, error: QueryError, rows: RowTransaction) -> None:
        if error.detail and (rights := self.identity.limited_rights(rows.catalog)) is not None:
            _enforcement("rows").hide_values(error, rights, rows.catalog)

    def end_probe(self, rows: RowTransaction) -> None:
        """Ends a probe() whose rows were read. What the functions of policies have written is committed, as after a
        query. May raise RetryableConflict."""
        transaction = rows.transaction
        try:
            if transaction.is_open and transaction.core.write_count:
                with self.context(rows.unguarded):
                    self._run_deferred(rows.unguarded)
                transaction.commit()
        finally:
            transaction.rollback()

    def warn(self, text: str) -> None:
        """Adds a warning to the notices of the running statement, once."""
        from phantomdb.query.state.notices import warn_once

        warn_once(self.notices, text)

    def _run_deferred(self, rows: RowTransaction) -> None:
        try:
            rows.check_deferred()
        except QueryError as error:
            self._hide_values(error, rows)
            raise

    def _check_deferred(self, rows: RowTransaction) -> None:
        """Raises IntegrityViolation if a deferred constraint does not hold."""
        if not self.temporary.are_used and rows.skips_last_statement():
            return
        if rows.has_deferred_triggers:  # as a statement, which can be cancelled
            self.run_statement(lambda _rows: rows.pending.fire_triggers(), writes=False)
        if rows.transaction.is_pessimistic:
            self.transaction_state.renew(rows)
            self._runner.run_pessimistic(self._run_deferred, rows)
        else:
            self._run_deferred(rows)

    def _context(self, rows: RowTransaction) -> statement_context.StatementContext:
        identity, engine, scope = self.identity, self.engine, self.scope
        return statement_context.StatementContext(  # by position: twenty names would take three times as long
            rows.now, None, scope.timezone, identity.user, identity.session_user, identity.role, self.name,
            scope.search_path, self.backend.number, self.configuration or self._configuration(),
            SessionSequences(self, rows), SessionLocks(self, rows), SessionRoutines(ref(self), ref(rows)), rows.catalog,
            engine.statistics.size_of, self.cancellation, (self, rows), engine.functions, get_ident(), scope.styles,
        )  # fmt: skip

    def context(self, rows: RowTransaction) -> AbstractContextManager[None]:
        """now(), current_user and the like, for the duration of a statement."""
        return statement_context.use(self._context(rows.unguarded))

    def computed(self, rows: RowTransaction, compute: Callable[[], T]) -> T:
        """Computes an expression of a routine as a statement of its own, as far as its STABLE functions can tell."""
        with self.context(rows):
            return as_statement(self.call_stack, rows, compute)

    def execute(
        self,
        statement: plan.Statement,
        parameters: Sequence[object] = (),
        tag: str = "",
        used: Iterable[int] = (),
        version: int | None = None,
    ) -> Result:
        """Runs a bound statement. `used` are the relations it names: the commit fails if the definition of one has
        changed, unless the statement only reads, in a transaction of its own. Raises StalePlan if the catalog is not at
        `version`. Raises FieldMismatch if a plan.Field has another type; the error's `label` is its path. After either
        error nothing was done, and the statement may be planned again."""
        traits = facts(statement.plan).traits if isinstance(statement, plan.Query) else MODIFIES
        writes = bool(traits & MODIFIES)
        result = self.run_statement(
            partial(self._execute, statement, parameters, tag, used, version, writes),
            writes=writes,
            uses_rows=not traits & WRITES or self._uses_rows(statement),
            target=statement,
        )
        if self.reports_conflicts_early:
            self.report_conflict()
        return result

    def report_conflict(self) -> None:
        """Fails a serializable transaction of BEGIN with the conflict that its commit is sure to meet."""
        state = self.transaction_state
        if state.has_begun and self.isolation == "serializable" and state.current()[0].holder.is_outdated():
            self.run_statement(_raise_conflict, writes=False, uses_rows=False)

    @property
    def may_run_inline(self) -> bool:
        """Whether a statement needs no other process for its locks and its commit, and leaves no further work."""
        state, store = self.transaction_state, self.engine.store
        return (state.transaction or store).term.leads and not (
            state.is_failed or self.temporary.are_used or store.is_attached or store.engine.has_rules
        )

    def run_inline(self, statement: Callable[[], T]) -> T:
        """Calls `statement` in a server's loop, if the session `may_run_inline`. After WouldBlock or any other error,
        the session is as it was before, and has given back its locks and the numbers of sequences."""
        rows, numbers = self.transaction_state.rows, self.sequence_values.copy()
        before = None if rows is None else (self.mark(), rows.has_read)
        try:
            return revocably(self._tables.sequences, statement)
        except BaseException:
            if rows is not None and before is not None and rows.transaction.is_open:
                self.return_to(before[0])
                rows.has_read = before[1]  # in a thread it is still the first statement, which may run again
            self.sequence_values = numbers
            raise

    def _execute(
        self,
        statement: plan.Statement,
        parameters: Sequence[object],
        tag: str,
        used: Iterable[int],
        version: int | None,
        writes: bool,
        rows: RowTransaction,
    ) -> Result:
        if version is not None and rows.catalog.version != version:
            raise StalePlan
        rows.use_tables(used)
        is_alone = self.transaction_state.transaction is None
        result = self.executor.execute(statement, rows, parameters, tag, is_last=is_alone)
        if writes or not is_alone:  # afterwards: FOR UPDATE must be the first to read
            rows.fence_all(used, writes=writes)
        return result

    def _uses_rows(self, statement: plan.Statement) -> bool:
        """Whether the statement itself reads or writes rows. It is False for SELECT f(1) at "read committed", so that
        each statement of the function may have a new snapshot."""
        transaction = self.transaction_state.transaction
        return not (
            transaction is not None
            and transaction.is_pessimistic
            and isinstance(statement, plan.Query)
            and facts(statement.plan).traits & (WRITES | MODIFIES | SCANS) == WRITES
        )

    def stream(
        self,
        query: plan.Query,
        parameters: Sequence[object],
        use: Callable[[RowStream], T],
        version: int | None = None,
        used: Iterable[int] = (),
    ) -> T:
        """Calls `use` with the rows of a bound query while its transaction is open. The rows are computed on demand, so
        they need not fit into memory. `used` and StalePlan as for execute()."""

        def work(rows: RowTransaction) -> T:
            _require_version(rows, version)
            rows.use_tables(used)
            return self.executor.stream(query, rows, parameters, use)

        return self.run_statement(work, writes=False, uses_rows=self._uses_rows(query))

    def paused(
        self, query: plan.Query, parameters: Sequence[object], used: Iterable[int], version: int
    ) -> LazyRows | Result | None:
        """Begins a bound query in the open transaction, whose further rows are computed as they are asked for. Returns
        None if the query is not for that. The last two arguments as for execute()."""
        require_thread()
        rows = self.transaction_state.rows
        if rows is None or rows.catalog.version != version or not self.executor.may_pause(query, rows):
            return None
        from phantomdb.query.sessions.resuming import Resumption

        def work(rows: RowTransaction) -> LazyRows | Result | None:
            _require_version(rows, version)
            rows.use_tables(used)
            begun = self.executor.paused(query, rows, parameters, Resumption(self))
            rows.fence_all(used, writes=False)
            return begun

        return self.run_statement(work, writes=False)

    def stream_part(
        self,
        query: plan.Query,
        parameters: Sequence[object],
        part: Part,
        use: Callable[[RowStream], T],
        version: int | None,
        used: Iterable[int],
    ) -> T:
        """stream() for one part of a query of sharded tables, which calls `use` for each piece of its rows."""

        def work(rows: RowTransaction) -> T:
            _require_version(rows, version)
            rows.use_tables(used)
            with closing(self.executor.stream_part(query, rows, parameters, part)) as pieces:
                return [use(piece) for piece in pieces][-1]

        return self.run_statement(work, writes=False)

    def execute_many(
        self, statement: plan.Statement, parameters: Sequence[Sequence[object]], version: int | None = None
    ) -> int:
        """Runs a bound change for each row of parameters, atomically, and returns the number of changed rows. StalePlan
        as for execute()."""

        def work(rows: RowTransaction) -> int:
            _require_version(rows, version)
            if isinstance(statement, plan.Query):
                return sum(max(0, self.executor.execute(statement, rows, row, "").row_count) for row in parameters)
            return self.executor.execute_many(statement, rows, parameters)

        return self.run_statement(work, target=statement)

    def insert_rows(
        self, statement: plan.Insert, parameters: Sequence[Sequence[object]], used: Iterable[int], version: int
    ) -> Result | None:
        """Runs Executor.insert_rows() as a statement. The last two arguments as for execute()."""

        def work(rows: RowTransaction) -> Result | None:
            _require_version(rows, version)
            rows.fence_all(used, writes=True)
            return self.executor.insert_rows(statement, rows, parameters)

        return self.run_statement(work, target=statement)

    def interrupt(self) -> None:
        """Ends the running statement with StatementCancelled at its next check. Any thread may call this."""
        if (running := self.cancellation) is not None:
            running.cancel()
        else:
            cancel_fast(self)

    # ---------------------------------------------------------------- the end

    def discard_temporary(self) -> None:
        """Drops all temporary tables, views, sequences and functions."""
        if self.temporary.are_used:
            self.run_statement(
                partial(definitions.drop_temporary, self), writes=False
            )  # a transaction that only reads may do it, too

    def close(self) -> None:
        """Rolls back the open transaction, releases advisory locks and drops temporary objects. In a forked child it
        does nothing: they are the parent's."""
        if self.engine.store.engine.in_child:
            return
        state = self.transaction_state
        if state.transaction is not None and state.is_owned:
            self.rollback()
        self.release_locks()
        with suppress(PhantomError):  # on failure, the next open drops them
            self.discard_temporary()
        self.backend.close()


@cache
def _enforcement(module: str) -> ModuleType:
    """A module of query/enforcement, which a program that is the admin never loads."""
    return import_module(f"phantomdb.query.enforcement.{module}")


def _raise_conflict(_rows: RowTransaction) -> None:
    raise RetryableConflict


def _require_version(rows: RowTransaction, version: int | None) -> None:
    if version is not None and rows.catalog.version != version:
        raise StalePlan
