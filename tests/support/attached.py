"""An owner and its workers in one process, which have the memory, files and sockets between them that processes have.

With `pytest --attached N`, phantomdb.open() returns a worker, so that any test runs once more through an owner. Two
markers, each with its reason, name the exceptions:

    one_worker    needs what each process has for itself, such as a Python function; its sessions stay at one worker
    own_store     needs the store in its own process, as a crash image does; it is deselected
"""

from __future__ import annotations

import atexit
import itertools
import os
import shutil
import tempfile
import threading
import weakref
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any
from weakref import WeakKeyDictionary

import pytest

import phantomdb
from phantomdb.attached import messages
from phantomdb.attached.database import AttachedDatabase
from phantomdb.attached.owner import Owner
from phantomdb.attached.session import WorkerSession
from phantomdb.attached.sharing import SharingDatabase
from phantomdb.core.errors import DatabaseClosed
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.core.storage.options import Options
from phantomdb.query.sessions.session import Session

COMPACTION_PAUSE_S = 0.01


class Owned:
    """A database with an owner. `sessions` has the owner's side of each worker."""

    def __init__(self, path: str | Path, **options: Any) -> None:
        self.db = SharingDatabase(path, Options.named(options))
        try:
            self.owner = Owner(self.db)
        except BaseException:
            self.db.close()
            raise
        self.sessions: dict[AttachedDatabase, WorkerSession] = {}
        self._is_closing = threading.Event()

    def worker(self) -> AttachedDatabase:
        ours, theirs = messages.blocking_pair()
        session = self.owner.session_for(theirs)
        self.owner.welcome(session)
        worker = AttachedDatabase(ours)
        self.sessions[worker] = session
        worker.attached_store.lock_table.granting_table = self.db.store.term.locks
        return worker

    def keep_compacting(self) -> None:
        """Starts a thread that flushes and compacts after each few commits, until the owner closes."""

        def compact() -> None:
            compacted_ts = 0
            with suppress(DatabaseClosed):
                while not self._is_closing.wait(COMPACTION_PAUSE_S):
                    if (timestamp := self.db.store.engine.visible_timestamp) != compacted_ts:
                        self.db.compact()
                        compacted_ts = timestamp

        threading.Thread(target=compact, daemon=True).start()

    def close(self) -> None:
        for worker in self.sessions:
            worker.close()
        self.close_owner()

    def close_owner(self) -> None:
        self._is_closing.set()
        self.owner.close()
        self.db.close()


@contextmanager
def owned(path: Path, **options: Any) -> Iterator[Owned]:
    one = Owned(path, **options)
    try:
        yield one
    finally:
        one.close()


class AttachEverything:
    """The plugin of `--attached`. Each open() is one more worker of an owner, which closes with the last. A folder
    stands in for memory. The sessions of session() are at `count` workers in turn.

    With `compacts`, a thread flushes and compacts the stores all the time, so that readers lose their views."""

    def __init__(self, count: int, *, compacts: bool) -> None:
        self._count = self._count_of_test = count
        self._plain_open = phantomdb.open
        self._owners: dict[str, Owned] = {}
        self._scratch = tempfile.mkdtemp()
        self._folders: WeakKeyDictionary[MemoryFileSystem, str] = WeakKeyDictionary()
        self._compacts = compacts
        atexit.register(shutil.rmtree, self._scratch, ignore_errors=True)
        pytest.MonkeyPatch().setattr(phantomdb, "open", self._open)

    def pytest_collection_modifyitems(self, config: pytest.Config, items: list[pytest.Item]) -> None:
        config.hook.pytest_deselected(items=[item for item in items if item.get_closest_marker("own_store")])
        items[:] = [item for item in items if not item.get_closest_marker("own_store")]

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        self._count_of_test = 1 if item.get_closest_marker("one_worker") else self._count

    def _open(self, path: str | os.PathLike[str], **options: Any) -> phantomdb.Database:
        disk = options.get("file_system")
        if options.keys() & {"read_only", "replicated"} or type(disk) not in (type(None), MemoryFileSystem):
            return self._plain_open(path, **options)
        is_unnamed = path == ":memory:"
        if disk is not None:
            folder = self._folders.get(options.pop("file_system")) or tempfile.mkdtemp(dir=self._scratch)
            self._folders[disk] = folder
            weakref.finalize(disk, shutil.rmtree, folder, ignore_errors=True).atexit = False
            path = os.path.join(folder, os.path.basename(path))
        elif is_unnamed:
            path, options = tempfile.mkdtemp(dir=self._scratch), {"durability": "none", **options}
        elif str(path).startswith(":memory:"):
            return self._plain_open(path, **options)
        name = os.path.realpath(path)
        if (one := self._owners.get(name)) is None:
            one = self._owners[name] = Owned(name, **options)
            if self._compacts:
                one.keep_compacting()
        worker = one.worker()
        workers, turns = [worker], itertools.count(1)

        def session(*arguments: Any, **named: Any) -> Session:
            if (turn := next(turns) % self._count_of_test) == len(workers):
                workers.append(one.worker())
            return AttachedDatabase.session(workers[min(turn, len(workers) - 1)], *arguments, **named)

        def close_owner() -> None:
            for each in workers:
                each.close()
                del one.sessions[each]
            if not one.sessions:
                self._owners.pop(name).close()
                if is_unnamed:
                    shutil.rmtree(name)

        worker.on_close, worker.disk = close_owner, disk  # which keeps the folder
        if self._count_of_test > 1:
            worker.session = session
        return worker
