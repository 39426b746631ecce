"""Runs functions, procedures and triggers in the session that calls them. A frontend interprets their bodies.

Their statements share all that the session has: its transaction, locks, settings and notices. At "read committed" a
statement sees what is committed when it begins. That holds for those of a routine, too, unless it is *enclosed*: the
statement around it reads or writes rows, so that the snapshot must not move. Then both are validated as one, and they
run again if the routine has taken a lock that another transaction may have held since the snapshot.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from functools import partial
from threading import local
from typing import TYPE_CHECKING, Any, Protocol, TypeVar
from weakref import ref

from msgspec import Struct

from phantomdb.query import context
from phantomdb.query.catalog.objects import DEFAULT_SCHEMA, Function, Table
from phantomdb.query.catalog.signatures import instance_of, needs_instance
from phantomdb.query.errors import FeatureNotSupported, ObjectInUse, ReadOnlyTransaction, UndefinedFunction
from phantomdb.query.state.earlier_view import EarlierView

if TYPE_CHECKING:
    from random import Random

    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.objects import Trigger
    from phantomdb.query.indexes.keys import Row
    from phantomdb.query.plugins.services import Interpreter
    from phantomdb.query.state.call_stack import CallStack
    from phantomdb.query.state.identity import Identity
    from phantomdb.query.state.settings import Settings
    from phantomdb.query.state.transaction_state import TransactionState
    from phantomdb.query.support.cancellation import Cancellation
    from phantomdb.query.tables.row_triggers import BlockTrigger, Changes
    from phantomdb.query.tables.rows import RowTransaction
    from phantomdb.query.values import Type

T = TypeVar("T")


class Caller(Protocol):
    """A session for whose statement routines run in another thread."""

    call_stack: CallStack


class CallingSession(Protocol):
    """What routines need of a Session."""

    settings: Settings
    identity: Identity
    transaction_state: TransactionState
    call_stack: CallStack
    cancellation: Cancellation | None

    @property
    def search_path(self) -> tuple[str, ...]: ...
    @search_path.setter
    def search_path(self, path: tuple[str, ...]) -> None: ...
    def nested(
        self,
        rows: RowTransaction,
        function: Callable[..., T],
        is_enclosed: bool,
        may_write: bool = True,
        arguments: tuple[object, ...] = (),
    ) -> T: ...
    def run_statement(
        self, function: Callable[[RowTransaction], T], *, writes: bool = True, uses_rows: bool = True
    ) -> T: ...
    def interpreter(self) -> Interpreter: ...
    def take_identity(self, other: Any) -> None: ...


class _Called(Struct):
    """What the calls of a function have in common, as long as `types` and `catalog` are the same objects."""

    types: Sequence[Type]
    catalog: Catalog
    instance: Function
    call: Callable[..., object]


class SessionRoutines(Struct, eq=False):
    """Runs routines for one session and one transaction. `rows` refers to this object, so the references back are weak:
    in a cycle, a forgotten transaction would keep its snapshot and locks until the garbage collector runs."""

    _session: Callable[[], CallingSession | None]
    _rows: Callable[[], RowTransaction | None]
    _called: dict[int | Function, _Called] = {}

    def _running(self) -> tuple[CallingSession, RowTransaction]:
        session, rows = self._session(), self._rows()
        assert session is not None and rows is not None  # one of their statements is running
        return session, rows

    @property
    def trigger_depth(self) -> int:
        return self._running()[0].call_stack.trigger_depth

    @trigger_depth.setter
    def trigger_depth(self, depth: int) -> None:
        self._running()[0].call_stack.trigger_depth = depth

    @property
    def counter(self) -> CallStack:
        return self._running()[0].call_stack

    @property
    def is_replica(self) -> bool:
        return self._running()[0].settings.values.get("session_replication_role") == "replica"

    def as_owner(self, table: Table) -> AbstractContextManager[None]:
        """See row_triggers.Routines. Raises InsufficientPrivilege if the table calls what its owner may not execute."""
        from phantomdb.query.access.calls import require_calls_of_writes

        session, rows = self._running()
        require_calls_of_writes(rows.catalog, table)
        return session.identity.as_owner(table)

    def defer(self, trigger: BlockTrigger, new: Row | None, old: Row | None) -> bool:
        return self._running()[1].pending.defer_trigger(trigger, new, old)

    @contextmanager
    def with_transition(self, changes: Changes) -> Iterator[None]:
        call_stack = self._running()[0].call_stack
        before, call_stack.transition = call_stack.transition, changes
        try:
            yield
        finally:
            call_stack.transition = before

    def transition_rows(self, are_new: bool) -> Iterator[Row]:
        """Returns the rows of the new or the old transition table of the running trigger."""
        rows = (new if are_new else old for new, old in self._running()[0].call_stack.transition)
        return (row for row in rows if row is not None)

    def fire(self, table: Table, trigger: Trigger, operation: str, new: Row | None, old: Row | None) -> Row | None:
        """Runs a trigger, and returns the row that its function returns, or None for NULL. Raises ObjectInUse if the
        function has changed the table's columns or indexes, by which the row is about to be written."""
        session, rows = self._running()
        catalog, call_stack = rows.catalog, session.call_stack
        if session.cancellation is not None:
            session.cancellation.check()
        call_stack.trigger_depth += 1
        try:
            returned: Row | None = session.nested(
                rows, session.interpreter().fire, True, True, (table, trigger, operation, new, old)
            )
        finally:
            call_stack.trigger_depth -= 1
        is_before_writing = not trigger.is_after and operation != "TRUNCATE"
        if rows.catalog is not catalog and is_before_writing and isinstance(catalog.get(table.id), Table):
            now = rows.catalog.get(table.id)
            if not isinstance(now, Table) or (now.columns, now.indexes) != (table.columns, table.indexes):
                raise ObjectInUse(
                    f'trigger "{trigger.name}" cannot alter or drop table "{table.name}" because it is '
                    "being used by active queries in this session",
                    table=table.name,
                )
        return returned

    def call(
        self,
        function: int | Function,
        arguments: Sequence[object],
        may_write: bool,
        columns: Sequence[Type] | None = None,
        types: Sequence[Type] = (),
    ) -> Any:
        """See context.Routines. It also takes a function that is not in the catalog. Raises FeatureNotSupported if the
        function changes rows although it may not."""
        session, rows, known = self._session(), self._rows(), self._called.get(function)
        assert session is not None and rows is not None  # one of their statements is running
        if known is None or known.types is not types or known.catalog is not rows.catalog:
            called = function if isinstance(function, Function) else _function(rows.catalog, function)
            called = instance_of(called, types) if needs_instance(called, types) else called
            call = session.interpreter().prepared(called, rows.catalog)
            known = self._called[function] = _Called(types, rows.catalog, called, call)
        called, call_stack, call = known.instance, session.call_stack, known.call
        if (view := call_stack.earlier_view) is not None:
            call = partial(view.with_all_writes, call) if called.volatility == "volatile" else call
        elif (start := call_stack.statement_start) and called.volatility == "stable" and start.has_writes_to_hide(rows):
            call = partial(EarlierView(rows.transaction.core, start.mark).run, call_stack, call)
        try:
            return session.nested(rows, call, not may_write, may_write, (arguments, columns))
        except ReadOnlyTransaction:
            state = session.transaction_state
            if may_write or state.is_read_only or state.is_declared_read_only:
                raise
            why = f"it is {called.volatility.upper()}" if called.volatility != "volatile" else "not in this query"
            raise FeatureNotSupported(f"function {called.name} may not change rows: {why}") from None


class DetachedRoutines:
    """Runs functions where no session can be used: for the maintenance of indexes, and in the threads of the vector
    executor. They read what is committed, and change nothing. `open_session` takes the name of a database.
    `table`: the work is on this table, and so has the rights of its owner."""

    trigger_depth = 0
    counter = None

    def __init__(
        self,
        open_session: Callable[[str], CallingSession],
        catalog: Callable[[], Catalog],
        caller: Caller | None = None,
        table: Table | None = None,
    ) -> None:
        self._open_session, self._catalog, self._caller = open_session, catalog, caller
        self._threads, self._table = local(), table

    def call(
        self,
        function: int,
        arguments: Sequence[object],
        may_write: bool,
        columns: Sequence[Type] | None = None,
        types: Sequence[Type] = (),
    ) -> object:
        """See context.Routines."""
        sessions: dict[int, CallingSession] = vars(self._threads).setdefault("sessions", {})
        if function not in sessions:
            catalog = self._catalog()
            schema = catalog.schema_by_id(_function(catalog, function).schema)
            session = sessions[function] = self._open_session(catalog.objects[schema.database].name)
            if self._caller is not None:
                session.take_identity(self._caller)
                session.call_stack.reads = self._caller.call_stack.reads
                session.call_stack.read_relations = self._caller.call_stack.read_relations
            session.search_path = tuple(dict.fromkeys((schema.name, *context.current().search_path, DEFAULT_SCHEMA)))
        session = sessions[function]
        with nullcontext() if self._table is None else session.identity.as_owner(self._table):
            return session.run_statement(
                lambda rows: SessionRoutines(ref(session), ref(rows.unguarded)).call(
                    function, arguments, False, columns, types
                ),
                writes=False,
            )


class SettingsOnDemand:
    """The settings of a session that has not used SQL yet. A policy may ask for one, and then the SQL frontend, which
    declares them, is loaded."""

    text = ""
    chance: Random | None = None

    def __init__(self, session: CallingSession) -> None:
        self._session = session

    def _kept(self) -> context.Configuration:
        from phantomdb.query.plugins.services import service

        return service("settings")(self._session)

    def show(self, name: str) -> str | None:
        is_programs = "." in name and not name.startswith("phantomdb.")
        return self._session.settings.values.get(name) if is_programs else self._kept().show(name)

    def all(self) -> Iterable[tuple[str, str, str]]:
        return self._kept().all()

    def change(self, name: str, value: str | None, is_local: bool) -> str:
        return self._kept().change(name, value, is_local)

    def start_with(self, stored: Mapping[str, str]) -> None:
        if stored:
            self._kept().start_with(stored)

    def listed(self, table: str) -> Iterable[Mapping[str, object]]:
        return self._kept().listed(table)


def _function(catalog: Catalog, number: int) -> Function:
    function = catalog.get(number)
    if not isinstance(function, Function):
        raise UndefinedFunction(f"function {number} does not exist")
    return function
