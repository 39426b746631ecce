"""An owner and its workers in one process, which have the memory, files and sockets between them that processes have.

With `pytest --attached N`, phantomdb.open() returns a worker, so that any test runs once more through an owner.
"""

from __future__ import annotations

import atexit
import itertools
import os
import shutil
import tempfile
import weakref
from collections.abc import Iterator
from contextlib import contextmanager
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
from phantomdb.core.filesystems import MemoryFileSystem
from phantomdb.core.options import Options
from phantomdb.core.query.sessions.session import Session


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

    def worker(self) -> AttachedDatabase:
        ours, theirs = messages.blocking_pair()
        session = self.owner.session_for(theirs)
        self.owner.welcome(session)
        worker = AttachedDatabase(ours)
        self.sessions[worker] = session
        worker.attached_store.lock_table.granting_table = self.db.store.term.locks
        return worker

    def close(self) -> None:
        for worker in self.sessions:
            worker.close()
        self.close_owner()

    def close_owner(self) -> None:
        self.owner.close()
        self.db.close()


@contextmanager
def owned(path: Path, **options: Any) -> Iterator[Owned]:
    one = Owned(path, **options)
    try:
        yield one
    finally:
        one.close()


def attach_everything(patch: pytest.MonkeyPatch, count: int) -> None:
    """Each open() is one more worker of an owner, which closes with the last. A folder stands in for memory.
    The sessions of session() are at `count` workers in turn."""
    plain_open = phantomdb.open
    owners: dict[str, Owned] = {}
    scratch = tempfile.mkdtemp()
    atexit.register(shutil.rmtree, scratch, ignore_errors=True)
    folders: WeakKeyDictionary[MemoryFileSystem, str] = WeakKeyDictionary()

    def open_attached(path: str | os.PathLike[str], **options: Any) -> phantomdb.Database:
        disk = options.get("file_system")
        if options.keys() & {"read_only", "replicated"} or type(disk) not in (type(None), MemoryFileSystem):
            return plain_open(path, **options)
        is_unnamed = path == ":memory:"
        if disk is not None:
            folder = folders[disk] = folders.get(options.pop("file_system")) or tempfile.mkdtemp(dir=scratch)
            weakref.finalize(disk, shutil.rmtree, folder, ignore_errors=True).atexit = False
            path = os.path.join(folder, os.path.basename(path))
        elif is_unnamed:
            path, options = tempfile.mkdtemp(dir=scratch), {"durability": "none", **options}
        elif str(path).startswith(":memory:"):
            return plain_open(path, **options)
        name = os.path.realpath(path)
        one = owners[name] = owners.get(name) or Owned(name, **options)
        worker = one.worker()
        workers, turns = [worker], itertools.count(1)

        def session(*arguments: Any, **named: Any) -> Session:
            if (turn := next(turns) % count) == len(workers):
                workers.append(one.worker())
            return AttachedDatabase.session(workers[min(turn, len(workers) - 1)], *arguments, **named)

        def close_owner() -> None:
            for each in workers:
                each.close()
                del one.sessions[each]
            if not one.sessions:
                owners.pop(name).close()
                if is_unnamed:
                    shutil.rmtree(name)

        worker.on_close, worker.disk = close_owner, disk  # which keeps the folder
        if count > 1:
            worker.session = session
        return worker

    patch.setattr(phantomdb, "open", open_attached)
