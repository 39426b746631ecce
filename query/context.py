"""What functions can read of their statement and session: now(), current_user, the time zone, sequences.

The executor sets the context while a statement runs (`use`). Functions read it with `current()`; immutable ones never
do. Threads of other libraries do not inherit it, so vector/functions.py passes it on.
"""

from __future__ import annotations

import datetime
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from threading import get_ident
from typing import TYPE_CHECKING, Any, NoReturn, Protocol

from msgspec import Struct, field

from phantomdb.core._ext.support import GiveUp
from phantomdb.core.support.clock import utc_now
from phantomdb.query._ext.support import statement as _current
from phantomdb.query._ext.support import use as use  # noqa: PLC0414
from phantomdb.query.errors import NotInThatState, UndefinedObject
from phantomdb.query.roles import AnyRole, Role
from phantomdb.query.support.cancellation import Cancellation
from phantomdb.query.support.time_zones import zone_named

if TYPE_CHECKING:
    from random import Random

    from phantomdb.query.types import Type
    from phantomdb.query.types.styles import Styles

POSTGRESQL_VERSION = "15.0"  # the version whose rules we follow, which clients check


class Sequences(Protocol):
    """Sequences by their names as written in the call, in the catalog and transaction of the statement."""

    def next_value(self, name: str) -> int: ...
    def current_value(self, name: str) -> int: ...
    def state(self, sequence: int, *others: str) -> tuple[int, int, bool]: ...
    def last_value(self) -> int: ...
    def set_value(self, name: str, value: int, is_called: bool) -> int: ...


class NoSequences:
    """The sequences outside a database: there are none."""

    def next_value(self, name: str) -> int:
        raise UndefinedObject(f'relation "{name}" does not exist')

    def current_value(self, name: str) -> int:
        raise UndefinedObject(f'relation "{name}" does not exist')

    def state(self, sequence: int, *others: str) -> tuple[int, int, bool]:
        return 0, 0, False

    def last_value(self) -> int:
        raise NotInThatState("lastval is not yet defined in this session")

    def set_value(self, name: str, value: int, is_called: bool) -> int:
        raise UndefinedObject(f'relation "{name}" does not exist')


class Locks(Protocol):
    """Advisory locks. One or two `numbers` identify a lock."""

    def take(self, numbers: tuple[int, ...], *, is_shared: bool, is_local: bool, waits: bool) -> bool: ...
    def give_back(self, numbers: tuple[int, ...], *, is_shared: bool) -> bool: ...
    def give_back_all(self) -> None: ...


class StepCounter(Protocol):
    volatile_steps: int  # grows with each step of a body that calls a volatile function or raises a notice


class Routines(Protocol):
    """Runs the functions that users define."""

    @property
    def trigger_depth(self) -> int: ...

    @property
    def counter(self) -> StepCounter | None:
        """None: nobody counts."""

    def call(
        self,
        function: int,
        arguments: Sequence[object],
        may_write: bool,
        columns: Sequence[Type] | None = None,
        types: Sequence[Type] = (),
    ) -> Any:
        """The function's value; with `columns`, the list of its rows, which have these types. `types`: of the call and
        of its arguments, for a generic function."""


class ProgramFunctions(Protocol):
    """The Python functions of a database: query/python_functions/registered.py."""

    generation: int  # grows with each change

    def __iter__(self) -> Iterator[Any]: ...
    def named(self, name: str) -> tuple[Any, ...]: ...
    def find(self, name: str, count: int) -> Any: ...
    def replacing(self, name: str, functions: Iterable[Any]) -> ProgramFunctions: ...

    def as_fields(self, catalog: Any, schema: int, role: AnyRole) -> Iterator[Any]: ...


class Configuration(Protocol):
    """The settings of a session, which its frontend keeps. `name` is in lower case."""

    text: str  # the last text that the client sent
    chance: Random | None  # the generator that setseed() has seeded

    def show(self, name: str) -> str | None:
        """Returns the value of a setting, or None if there is no such setting."""

    def all(self) -> Iterable[tuple[str, str, str]]:
        """(name, value, meaning) of each."""

    def change(self, name: str, value: str | None, is_local: bool) -> str:
        """Changes a setting, or with None resets it, and returns its new value. May raise UndefinedObject,
        InvalidParameterValue or FeatureNotSupported."""

    def start_with(self, stored: Mapping[str, str]) -> None:
        """Takes the settings of ALTER DATABASE and ALTER ROLE, in place of any that it has started with before."""

    def listed(self, table: str) -> Iterable[Mapping[str, object]]:
        """The rows of pg_settings, pg_cursors or pg_prepared_statements."""


class _WithoutTransaction:
    """The sequences, locks and routines of a direct run, which gives up at their first use."""

    def __getattr__(self, name: str) -> NoReturn:
        raise GiveUp(name)


WITHOUT_TRANSACTION: Any = _WithoutTransaction()


class StatementContext(Struct, frozen=True):
    """One statement's view of its session. Timestamps are in UTC."""

    now: datetime.datetime = field(default_factory=utc_now)  # start of the transaction
    statement_started: datetime.datetime | None = None  # None: the same as `now`
    timezone: str = "UTC"  # a name that values/time_zones.py knows
    user: str = "phantomdb"
    session_user: str | None = None  # None: the same as `user`
    role: AnyRole = Role.ADMIN  # whose rights apply
    database: str = "main"
    search_path: tuple[str, ...] = ("public",)
    process_id: int = 0  # of the session, as clients see it
    configuration: Configuration | None = None
    sequences: Sequences = field(default_factory=NoSequences)
    locks: Locks | None = None
    routines: Routines | None = None
    catalog: object | None = None  # a Catalog, for functions/catalog.py
    measure: Callable[[Any], tuple[float, float]] | None = None  # estimates (rows, row bytes) of a Table
    cancellation: Cancellation | None = None
    caller: tuple[Any, Any] | None = None  # session and rows, for query/activity/
    functions: ProgramFunctions | None = None  # None: the program has registered none
    thread: int = field(default_factory=get_ident)  # that runs the statement, and alone may use `caller`
    styles: Styles | None = None  # by which texts are read; None: the defaults

    def require_transaction(self) -> None:
        """Raises GiveUp in a direct run (query/prepared/statements.py), so that the session repeats it."""
        if self.locks is WITHOUT_TRANSACTION:
            raise GiveUp

    def check(self) -> None:
        """Long-running code calls this every so many rows. May raise StatementCancelled or StatementTimeout."""
        if self.cancellation is not None:
            self.cancellation.check()

    @property
    def names_temporary_schema(self) -> bool:
        """Whether the setting search_path names pg_temp. `search_path` has it in any case, once it has objects."""
        setting = None if self.configuration is None else self.configuration.show("search_path")
        return "pg_temp" in self.search_path and "pg_temp" in (setting or "").lower()

    @property
    def zone(self) -> datetime.tzinfo:
        return zone_named(self.timezone)


replace = _current.set  # inside a `use`, whose end restores the context from before it
running = _current.get  # current(), but None outside a statement


def current() -> StatementContext:
    """The context of the running statement; outside a statement, the defaults with the current time."""
    context = _current.get()
    return StatementContext() if context is None else context


def caller() -> tuple[Any, Any] | None:
    """The session and the rows of the running statement. A direct run has neither, and gives up."""
    context = current()
    context.require_transaction()
    return context.caller


def warn(text: str) -> None:
    """Adds a warning to the notices of the running statement, once. A direct run has none, and gives up."""
    if (running := caller()) is not None:
        running[0].warn(text)


def styles() -> Styles | None:
    """Returns the running statement's styles of dates, intervals and bytes, or None for the defaults."""
    context = _current.get()
    return None if context is None else context.styles
