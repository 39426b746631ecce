"""An owner and its workers in one process, which have the memory, files and sockets between them that processes have.

With `pytest --attached`, phantomdb.open() returns a worker, so that any test runs once more through an owner.
"""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

import phantomdb
from phantomdb.attached import messages
from phantomdb.attached.database import AttachedDatabase
from phantomdb.attached.owner import Owner
from phantomdb.attached.session import WorkerSession
from phantomdb.attached.sharing import SharingDatabase
from phantomdb.core.options import Options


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


def attach_everything(patch: pytest.MonkeyPatch) -> None:
    """Each open() of a folder is one more worker of its owner, which closes with the last."""
    plain_open = phantomdb.open
    owners: dict[str, Owned] = {}

    def open_attached(path: str | os.PathLike[str], **options: Any) -> phantomdb.Database:
        if options.keys() & {"file_system", "read_only", "replicated"} or str(path).startswith(":memory:."):
            return plain_open(path, **options)
        scratch = tempfile.TemporaryDirectory() if path == ":memory:" else None
        name = os.path.realpath(path if scratch is None else scratch.name)
        if scratch is not None:
            options.setdefault("durability", "none")
        one = owners[name] = owners.get(name) or Owned(name, **options)
        worker = one.worker()
        close = worker.close

        def close_with_owner() -> None:
            close()
            if one.sessions.pop(worker, None) and not one.sessions:
                owners.pop(name).close()
                if scratch is not None:
                    scratch.cleanup()

        worker.close = close_with_owner  # type: ignore[method-assign]
        return worker

    patch.setattr(phantomdb, "open", open_attached)
