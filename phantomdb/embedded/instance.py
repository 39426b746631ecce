"""A database that this process has open, and its users: all that open the same folder share one instance.

db = open("data")        --- Use --.
again = open("data")     --- Use ---+--> Instance: the store, and what sessions share
dbapi.connect("data")    --- Use --'     closed with its last use
"""

from __future__ import annotations

import atexit
import contextlib
import os
import re
import sys
import threading
import weakref
from collections.abc import Callable, Mapping
from dataclasses import fields, replace
from functools import cache
from typing import TYPE_CHECKING, Any

from phantomdb.core.errors import DatabaseClosed, InvalidArgument, PhantomError, note_exit
from phantomdb.core.storage.file_names import MEMORY
from phantomdb.core.storage.options import STORED, Options
from phantomdb.core.storage.store import Store
from phantomdb.core.storage.transactions import Isolation, KeyTransaction
from phantomdb.core.support import machine
from phantomdb.query.catalog.maintenance import needs_maintenance
from phantomdb.query.roles import Role
from phantomdb.query.support.shortcuts import Shortcuts

if TYPE_CHECKING:
    from phantomdb.query.engine import QueryEngine
    from phantomdb.query.executors.placement import Placement
    from phantomdb.query.sessions.session import Session

_ADDRESS = re.compile(r"(?>.*?://).*|[\w.-]+:\d+")


class Instance:
    """An open store and the state that its sessions share. The sessions of threads refer to it, not to a Use: they are
    in reference cycles, and would keep the database open until the garbage collector runs."""

    def __init__(self, store: Store, requested_options: Options) -> None:
        self.store, self._requested_options, self.shortcuts = store, requested_options, Shortcuts()
        self._folder = None if store.options.file_system is not None else _folder(store.home)
        self.use_count = 0  # guarded by the lock of its _Slot
        self._mutex = threading.RLock()  # the thread that creates the engine opens sessions meanwhile
        self._queries: QueryEngine | None = None  # guarded by the mutex
        if needs_maintenance(self.store.engine):
            threading.Thread(
                target=_begin_maintenance, args=(weakref.ref(self),), name="phantomdb-tables", daemon=True
            ).start()
        _instances.add(self)
        _watch_end_of_worker(os.getpid())

    @property
    def is_usable(self) -> bool:
        return not self.store.is_closed and not self.store.engine.in_child

    def has_options(self, options: Options) -> bool:
        """Whether opening with these would give what is open."""
        stored, memory_bytes = self.store.stored.known, machine.memory_bytes()
        own, other = (
            replace(one, create=True).resolved(stored, memory_bytes) for one in (self._requested_options, options)
        )
        return own == other

    def is_at(self, path: str | os.PathLike[str]) -> bool:
        """Whether `path` is still the folder that was opened: users delete a folder, or replace it with a copy."""
        return self._folder is None or (self._folder == _folder(path) and not self.store.is_lost)

    @property
    def queries(self) -> QueryEngine:
        """Created when the first session needs it."""
        self.store.check_process()
        with self._mutex:
            if self._queries is None:
                self.store.check_usable()
                from phantomdb.query.engine import QueryEngine
                from phantomdb.query.upgrade import may_have_outdated_keys

                self._queries = QueryEngine(self.store, self.shortcuts, self.session, _sharded_placement)
                if self.store.replica is None and not (self.store.options.read_only or self.store.is_attached):
                    self.rebuild_outdated()
                elif self.store.options.read_only and may_have_outdated_keys(self._queries.tables.catalogs):
                    from phantomdb.query.upgrade.outdated_keys import warn_of_stems

                    warn_of_stems(self._queries)
            return self._queries

    def rebuild_outdated(self) -> None:
        """Builds the indexes again whose keys have an outdated format. In a cluster its leader calls this."""
        from phantomdb.query.upgrade import may_have_outdated_keys

        if may_have_outdated_keys(self.queries.tables.catalogs):
            from phantomdb.query.upgrade.outdated_keys import rebuild_outdated

            rebuild_outdated(self.queries, self.session)

    def session(self, name: str = "main", user: str = "phantomdb", role: Role = Role.ADMIN) -> Session:
        from phantomdb.query.sessions.session import Session

        return Session(self, name, user, role)

    def transaction(self, *, isolation: Isolation = "serializable") -> KeyTransaction:
        return self.store.transaction(isolation=isolation)

    def parts(self) -> dict[str, Any]:
        """The parts of the QueryEngine that have been created so far."""
        with self._mutex:
            return {} if self._queries is None else vars(self._queries)

    def options_of_copy(self, named: Mapping[str, object]) -> Options:
        """The options that this instance was opened with, and `named`. Stored ones reach a copy with its files."""
        of_original = {*STORED, "create", "read_only", "replicated"}
        if self.store.is_in_memory:
            of_original.add("file_system")
        names = [item.name for item in fields(Options) if item.name not in of_original]
        return Options.named({**{name: getattr(self._requested_options, name) for name in names}, **named})

    def close(self) -> None:
        """Waits for calls in progress, flushes, and closes all files. If Ctrl-C interrupts it, another call finishes
        the work."""
        if self.store.engine.in_child:
            return
        _instances.discard(self)
        with self._mutex:
            queries = self._queries
        if queries is not None and not self.store.is_closed:
            queries.close()
        self.store.close()

    def abandon(self) -> None:
        """Closes an instance that nothing refers to, or that is open when the program ends. It does not flush, since
        the log has everything."""
        if self.store.engine.in_child:
            return
        if (maintenance := self.parts().get("maintenance")) is not None:
            maintenance.stop(waits=False)
        self.give_back_numbers()
        self.store.abandon()

    def give_back_numbers(self) -> None:
        """Returns what sequences have reserved and not used. The database stays open."""
        if self.is_usable and not self.store.is_lost and (tables := self.parts().get("tables")) is not None:
            with contextlib.suppress(PhantomError):  # then some numbers are skipped, as after a crash
                tables.sequences.give_back()


def instance_of(store: Store) -> Instance:
    """The instance that has opened the store. Raises DatabaseClosed if there is none."""
    for instance in list(_instances):
        if instance.store is store:
            return instance
    raise DatabaseClosed


def _refuse_address(path: str | os.PathLike[str]) -> None:
    text = os.fsdecode(path)
    if not text.startswith(MEMORY) and _ADDRESS.fullmatch(text) and not os.path.exists(text):
        raise InvalidArgument(
            f'"{text}" is not a folder; phantomdb.connect() takes the address of a server, phantomdb://HOST:PORT'
        )


def _folder(path: str | os.PathLike[str]) -> tuple[int, int] | None:
    """The identity of the folder at `path`, (device, inode); None if there is none."""
    try:
        status = os.stat(path)
    except FileNotFoundError:
        return None
    return status.st_dev, status.st_ino


class _Slot:
    """Holds the open instance of one folder, or of one named database in memory."""

    def __init__(self) -> None:
        self.lock = threading.RLock()  # held while the instance opens or closes
        self.instance: Instance | None = None


class Use:
    """One user's reference to an instance. It lasts until close(), or until it is garbage collected."""

    def __init__(self, instance: Instance, slot: _Slot) -> None:
        self.instance, self._slot, self._is_open = instance, slot, True
        instance.use_count += 1

    def close(self) -> None:
        """Call it again if Ctrl-C has interrupted it."""
        self._end(self.instance.close)

    def __del__(self) -> None:
        if self._is_open:
            self._end(self.instance.abandon)

    def _end(self, close: Callable[[], None]) -> None:
        if self.instance.store.engine.in_child:  # a thread of the parent may have held the lock
            return
        with self._slot.lock:
            if not self._is_open:
                return
            if self.instance.use_count == 1:
                close()
                if self._slot.instance is self.instance:
                    self._slot.instance = None
            self._is_open = False
            self.instance.use_count -= 1


def use(path: str | os.PathLike[str], options: Options | None, kind: type[Store] = Store) -> Use:
    """A Use of the database at `path`, which is opened unless this process has it open. `options` None accepts any.
    Raises InvalidArgument if it is open with other options."""
    key = _key(path, options)
    slot = _Slot() if key is None else _slots.setdefault(key, _Slot())
    with slot.lock:
        instance = slot.instance
        if instance is not None and instance.is_usable and not instance.is_at(path):
            instance.abandon()  # it would write into what is there now
        if instance is None or not instance.is_usable:
            options = options or Options()
            if options.file_system is None:
                _refuse_address(path)
            instance = slot.instance = Instance(kind.open(path, options), options)
        elif options is not None and not instance.has_options(options):
            raise InvalidArgument(
                f"{os.fspath(path)} is open in this process with other options; close it first, or pass no options"
            )
        return Use(instance, slot)


def use_alone(store: Store) -> Use:
    """The only Use of a store that the caller has opened."""
    return Use(Instance(store, store.options), _Slot())


def _key(path: str | os.PathLike[str], options: Options | None) -> str | None:
    """The key under which opens share an instance; None: each open makes a new one."""
    if path == MEMORY or (options is not None and options.file_system is not None):
        return None
    name = os.fspath(path)
    return name if name.startswith(MEMORY) else os.path.realpath(name)


def _begin_maintenance(reference: weakref.ref[Instance]) -> None:
    """Loads the query layer in a background thread, so that a program that uses only `kv` does not wait for it."""
    with contextlib.suppress(DatabaseClosed):
        if (instance := reference()) is not None:
            _ = instance.queries


_slots: weakref.WeakValueDictionary[str, _Slot] = weakref.WeakValueDictionary()
_instances: weakref.WeakSet[Instance] = weakref.WeakSet()  # the open ones
os.register_at_fork(after_in_child=_slots.clear)  # threads of the parent may have held their locks


def _abandon_all() -> None:
    note_exit()
    for instance in list(_instances):
        instance.abandon()


def _give_back_all_numbers() -> None:
    for instance in list(_instances):
        instance.give_back_numbers()


@cache
def _watch_end_of_worker(_pid: int) -> None:
    """A process of multiprocessing ends without the handlers of atexit. Its own handlers run while its threads may
    still work, so the databases stay open."""
    if "multiprocessing.util" not in sys.modules:  # each such process has imported it
        return
    from multiprocessing import parent_process
    from multiprocessing.util import Finalize

    if parent_process() is not None:
        Finalize(None, _give_back_all_numbers, exitpriority=0)


atexit.register(_abandon_all)


def _sharded_placement(engine: QueryEngine) -> Placement:
    from phantomdb.cluster.placement import ShardedPlacement

    return ShardedPlacement(engine)
