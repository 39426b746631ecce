"""A Database over an attached store."""

from __future__ import annotations

import os
import socket
from collections.abc import Callable
from typing import Any

from phantomdb.attached import messages
from phantomdb.attached.activity import AskingOwner
from phantomdb.attached.sequences import WorkerSequences
from phantomdb.attached.store import AttachedStore
from phantomdb.core.storage.file_names import MEMORY
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.timestamps import AsOf, timestamp_of
from phantomdb.embedded.database import Database
from phantomdb.embedded.instance import Use, use_alone
from phantomdb.query.support.signatures import like

Path = str | os.PathLike[str]


class AttachedDatabase(Database):
    """A database that another process owns. The arguments and errors are those of AttachedStore."""

    on_close: Callable[[], object] | None = None  # called once, when it is detached by close()

    def __init__(self, connection: socket.socket, process_count: int = 1, name: str = "main") -> None:
        store = self.attached_store = AttachedStore(connection, process_count)
        try:
            store.link.start()
            if store.replica is None:  # the terms of a node come and go: server/workers/node.py
                store.enter_term()
            super().__init__(store.home, store.options, name)
            if store.replica is None:
                self.queries.tables.sequences = WorkerSequences(store)
            AskingOwner(self.queries, store.link)
        except BaseException:
            store.close()
            raise

    def _begin_use(self, path: str | os.PathLike[str], options: Options | None) -> Use:
        return use_alone(self.attached_store)

    @like(Database.checkpoint)
    def checkpoint(self, path: Path, since: Path | None, as_of: AsOf, link: bool) -> None:
        """The owner of the database writes it."""
        if (timestamp := timestamp_of(as_of)) and not isinstance(as_of, int):
            self.store.check_timestamp(timestamp)
        request = os.path.abspath(path), None if since is None else os.path.abspath(since), timestamp or None, link
        self.attached_store.link.call(messages.CHECKPOINT, request)

    @like(Database.copy)
    def copy(self, /, path: Path, **named: Any) -> Database:
        """One in memory is made from a checkpoint in a temporary folder."""
        if os.fspath(path) != MEMORY:
            return super().copy(path, **named)
        import tempfile

        with (
            tempfile.TemporaryDirectory(dir=self.options.temporary_folder) as folder,
            super().copy(os.path.join(folder, "copy"), **named) as stored,
        ):
            return stored.copy()

    def close(self) -> None:
        super().close()
        if (closed := self.on_close) is not None and not self.attached_store.engine.in_child:
            self.on_close = None
            closed()
