"""What all sessions of one database share to run statements: catalogs, sequences, layouts, maintenance,
subscriptions, column copies, DuckDB.

    Database --- QueryEngine --< Session (sessions/) --- at most one transaction at a time

It imports the executors, feeds and what is below those, each when it is first used, and no session.
"""

from __future__ import annotations

import contextlib
import os
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterable
from typing import TYPE_CHECKING, Any, Generic, Protocol, TypeVar
from weakref import WeakMethod

from phantomdb.core.errors import DatabaseClosed, PhantomError
from phantomdb.core.storage.file_names import COLUMN_COPIES
from phantomdb.query import memory_account as account
from phantomdb.query.catalog.maintenance import needs_maintenance
from phantomdb.query.catalog.objects import DEFAULT_DATABASE, DEFAULT_SCHEMA, Table, View
from phantomdb.query.context import StatementContext
from phantomdb.query.errors import UndefinedTable, WrongObjectType
from phantomdb.query.executors.placement import Placement
from phantomdb.query.support.budgets import current_budget
from phantomdb.query.tables.rows import TableStore
from phantomdb.query.upgrade import upgraded

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store
    from phantomdb.core.support.temporary import TemporaryFolder
    from phantomdb.query.context import ProgramFunctions
    from phantomdb.query.executors.copies.manager import ColumnCopies
    from phantomdb.query.executors.vector.executor import VectorExecutor
    from phantomdb.query.feeds.hub import ChangeHub
    from phantomdb.query.memory.workspace import Workspace
    from phantomdb.query.planning.known_fields import FieldsCache
    from phantomdb.query.planning.statistics import StatisticsCache
    from phantomdb.query.state.routines import Caller, CallingSession, DetachedRoutines
    from phantomdb.query.support.shortcuts import Shortcuts
    from phantomdb.query.tables.maintenance import Maintenance

T = TypeVar("T")
_LOCAL = Placement()


class SharedCache(ABC):
    """An object for QueryEngine.shared() that is emptied when the database closes. Its plans refer to the engine, so
    they would otherwise stay until a full collection of garbage, which then stops the program for long."""

    @abstractmethod
    def clear(self) -> None: ...

    def shrink(self) -> None:
        """Drops what can be made again, while statements are running."""
        self.clear()


class Inherited(ABC):
    """An object for QueryEngine.shared() with registrations of the program, which a copy of the database gets too."""

    @abstractmethod
    def pass_to(self, copy: QueryEngine) -> None: ...


class Application(Protocol):
    """A phantomdb.App, as far as the core knows it."""

    @property
    def version(self) -> str: ...

    def install(self, engine: QueryEngine) -> None: ...

    @property
    def enqueue(self) -> Callable[..., object]: ...


class _Part(Generic[T]):
    """A lazy attribute: it is created, and its module imported, on first access. After that it is a plain attribute."""

    def __init__(self, make: Callable[[QueryEngine], T]) -> None:
        self._make = make

    def __set_name__(self, owner: type, name: str) -> None:
        self._name = name

    def __get__(self, engine: QueryEngine, owner: type) -> T:
        with engine.parts_lock:
            if self._name not in vars(engine):
                setattr(engine, self._name, self._make(engine))
            value: T = vars(engine)[self._name]
            return value


class QueryEngine:
    """What all sessions of a database share. It is created on first use, and all threads may use it."""

    is_of_group = False  # it runs fragments on the store of a group: cluster/fragments/group.py

    def __init__(
        self,
        store: Store,
        shortcuts: Shortcuts,
        open_session: Callable[[str], CallingSession] | None = None,
        sharded: Callable[[QueryEngine], Placement] | None = None,
    ) -> None:
        """`open_session`: a method of the database, which the engine does not keep open. `sharded`: makes the
        placement for the time when the store has sharded tables."""
        self._open_session = None if open_session is None else WeakMethod(open_session)
        self.store, self.shortcuts, self.transaction_bytes = store, shortcuts, store.transaction_bytes
        self.tables = TableStore(store, upgraded)
        self.tables.sample_in_groups = lambda *asked: self.placement.sample(*asked)  # noqa: PLW0108 - it may change
        self._make_sharded = sharded
        self.limits = account.assume(store)
        self.plan_bytes = 0  # about what the plans in the shared caches take
        self.shrink_count = 0  # by which a session sees that its own plans must go, too
        self.parts_lock = threading.RLock()
        self.functions: ProgramFunctions | None = None  # python_functions/registration.py sets it
        self.app: Application | None = None  # it sets this itself
        self.frames: dict[str, Any] = {}  # of Database.register()
        self.before_close: list[Callable[[], object]] = []  # of shared objects that use DuckDB in threads of their own
        self._mutex = threading.Lock()
        self._shared: dict[object, Any] = {}
        self._vector: VectorExecutor | None = None
        self._temporary: TemporaryFolder | None = None  # where statements spill
        if needs_maintenance(store.engine):
            _ = self.maintenance
        if store.has_column_copies:
            _ = self.copies

    @_Part
    def copies(self) -> ColumnCopies:
        """The column copies. They start with the first scan of the vector executor, or at once if there are copies to
        keep valid."""
        from phantomdb.query.executors.copies.manager import ColumnCopies

        return ColumnCopies(self)

    @_Part
    def statistics(self) -> StatisticsCache:
        from phantomdb.query.planning.statistics import StatisticsCache

        return StatisticsCache(self.tables)

    @_Part
    def fields(self) -> FieldsCache:
        from phantomdb.query.planning.known_fields import FieldsCache

        return FieldsCache(self.tables, lambda: self.statistics)

    @_Part
    def live(self) -> ChangeHub:
        from phantomdb.query.feeds.hub import ChangeHub

        return ChangeHub(self.tables)

    @_Part
    def live_keys(self) -> ChangeHub:
        from phantomdb.query.feeds.keys import KeyHub

        return KeyHub(self.tables)

    @_Part
    def maintenance(self) -> Maintenance:
        """The background work on tables. It starts with this process's first definition, or at once if the database has
        work pending."""
        from phantomdb.query.tables.maintenance import Maintenance

        return Maintenance(self.tables, self.background_context, lambda: self.placement.group_work())  # noqa: PLW0108

    def detached_routines(self, caller: Caller | None = None, table: Table | None = None) -> DetachedRoutines:
        """Runs users' functions for work that has no session, with the role and settings of the session `caller`."""
        from phantomdb.query.state.routines import DetachedRoutines

        return DetachedRoutines(self._new_session, lambda: self.tables.catalogs.as_of(0), caller, table)

    @property
    def placement(self) -> Placement:
        """Where the rows are now. Tables may be sharded while the database is open."""
        return self._sharded if self.store.engine.has_rules else _LOCAL

    @_Part
    def _sharded(self) -> Placement:
        return _LOCAL if self._make_sharded is None else self._make_sharded(self)

    def background_context(self, table: int = 0) -> StatementContext:
        """Returns the context for computing the expressions of indexes without a session. Those of a `table` are
        computed as its owner."""
        catalog = self.tables.catalogs.as_of(0)
        if isinstance(owned := catalog.get(table), Table) and owned.owned_by:
            return StatementContext(
                user=owned.owned_by,
                role=owned.owned_by,
                catalog=catalog,
                routines=self.detached_routines(table=owned),
                functions=self.functions,
            )
        return StatementContext(routines=self.detached_routines(), functions=self.functions)

    def _new_session(self, database: str) -> CallingSession:
        open_session = None if self._open_session is None else self._open_session()
        if open_session is None:
            raise DatabaseClosed
        return open_session(database)

    def existing(self, part: str) -> Any:
        """One of the lazy parts above; None if it has not been created."""
        return vars(self).get(part)

    def shared(self, kind: Callable[..., T], *arguments: object) -> T:
        """An object that all sessions of this database share, such as a cache: one of each kind, created on first
        use."""
        instance = self._shared.get(kind)
        if instance is None:
            self.store.check_process()
            with self.parts_lock:
                instance = self._shared[kind] = self._shared[kind] if kind in self._shared else kind(*arguments)
        shared: T = instance
        return shared

    def pass_registrations_to(self, copy: QueryEngine) -> None:
        """Gives the engine of a copy the App, functions, frames and fields that the program has registered here."""
        if self.app is not None:
            self.app.install(copy)
        copy.functions, copy.frames = self.functions, dict(self.frames)
        for shared in list(self._shared.values()):
            if isinstance(shared, Inherited):
                shared.pass_to(copy)

    def count_plan(self, size: int) -> None:
        """Counts the bytes of something that is about to be cached. Several caches hold parts of one statement, so
        none could free it alone: when their share is used up, all begin anew."""
        if self.plan_bytes + size > self.store.options.plan_bytes:
            self.shrink_caches()
        self.plan_bytes += size

    def shrink_caches(self) -> None:
        self.plan_bytes = 0
        self.shrink_count += 1
        if (vector := self._vector) is not None:
            vector.forget_queries()
        for shared in list(self._shared.values()):
            if isinstance(shared, SharedCache):
                shared.shrink()

    @property
    def workspace(self) -> Workspace:
        """The budget of one sort or grouping in a frontend: an eighth of the memory for queries, and at most a
        quarter of a request's."""
        from phantomdb.query.memory.workspace import Workspace

        options = self.store.options
        memory_bytes = options.query_memory_bytes // 8
        if (budget := current_budget()) is not None:
            memory_bytes = min(memory_bytes, budget.limit_bytes // 4)
        return Workspace(memory_bytes, options.query_temporary_bytes, options.temporary_folder)

    @property
    def has_vector(self) -> bool:
        """Whether DuckDB is loaded already; loading it takes a fifth of a second."""
        return self._vector is not None

    @property
    def vector(self) -> VectorExecutor:
        """DuckDB, loaded when the first statement needs it."""
        with self._mutex:
            if self._vector is None:
                from phantomdb.core.support.temporary import TemporaryFolder
                from phantomdb.query.executors.vector.executor import VectorExecutor

                options = self.store.options
                with contextlib.suppress(OSError):  # then only statements that must spill fail
                    self._temporary = TemporaryFolder(options.temporary_folder)
                self._vector = VectorExecutor(
                    memory_limit_bytes=options.query_memory_bytes,
                    temporary_bytes=options.query_temporary_bytes,
                    temporary_folder=None if self._temporary is None else self._temporary.name,
                    thread_count=options.vector_threads,
                    copy_folder=os.path.join(self.store.home, COLUMN_COPIES),
                )
            return self._vector

    @property
    def temporary_folder(self) -> str | None:
        """The folder of the vector executor, if it has one."""
        return None if self._temporary is None else self._temporary.name

    def table_ids(
        self,
        names: Iterable[str],
        database: str = DEFAULT_DATABASE,
        search_path: Collection[str] = (DEFAULT_SCHEMA,),
        as_of: int = 0,
    ) -> list[int]:
        """The ids of permanent tables, each named "table" or "schema.table". Raises UndefinedTable, and
        WrongObjectType for a partition, a view or a sequence."""
        catalog = self.tables.catalogs.as_of(as_of)
        home, ids = catalog.database(database), []
        for name in names:
            schema, _, plain = name.rpartition(".")
            schemas = (home and catalog.schema(home.id, place) for place in ((schema,) if schema else search_path))
            if (found := catalog.find([one.id for one in schemas if one], plain)) is None:
                raise UndefinedTable(f'relation "{name}" does not exist')
            if not isinstance(found, Table):
                if isinstance(found, View) and found.partition is not None:
                    whole = catalog.table(found.partition.root).name
                    raise WrongObjectType(f'"{name}" is a partition, and cannot be followed alone; follow "{whole}"')
                raise WrongObjectType(f'"{name}" is not a table, and only the changes of tables can be followed')
            ids.append(found.id)
        return ids

    def close(self) -> None:
        """Releases all resources, and interrupts running statements."""
        for close in self.before_close:
            close()
        for hub in filter(None, map(self.existing, ("live", "live_keys"))):
            hub.close()
        if self.existing("maintenance") is not None:
            self.maintenance.stop()
        if self.existing("copies") is not None:
            self.copies.stop()
        if self._vector is not None:
            self._vector.stop()
        with contextlib.suppress(PhantomError):  # after a failed sync some numbers are skipped, as after a crash
            self.tables.sequences.give_back()  # first, so that the copies stand at the last commit
        if self.existing("copies") is not None:
            self.copies.close()
        with self._mutex:
            if self._vector is not None:
                self._vector.close()
                self._vector = None
            if self._temporary is not None:
                self._temporary.cleanup()
                self._temporary = None
        for shared in list(self._shared.values()):
            if isinstance(shared, SharedCache):
                shared.clear()
