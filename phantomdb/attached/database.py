"""A Database over an attached store."""

from __future__ import annotations

import os
import socket
from collections.abc import Callable
from typing import NoReturn

from phantomdb.attached.activity import AskingOwner
from phantomdb.attached.sequences import WorkerSequences
from phantomdb.attached.store import AttachedStore
from phantomdb.core.database import Database
from phantomdb.core.errors.statements import FeatureNotSupported
from phantomdb.core.instance import Use, use_alone
from phantomdb.core.options import Options


class AttachedDatabase(Database):
    """A database that another process owns. The arguments and errors are those of AttachedStore."""

    on_close: Callable[[], object] | None = None  # called once, when it is detached by close()

    def __init__(self, connection: socket.socket, process_count: int = 1) -> None:
        store = self.attached_store = AttachedStore(connection, process_count)
        try:
            store.link.start()
            super().__init__(store.home, store.options)
            self.queries.tables.sequences = WorkerSequences(store)
            AskingOwner(self.queries, store.link)
        except BaseException:
            store.close()
            raise

    def _begin_use(self, path: str | os.PathLike[str], options: Options | None) -> Use:
        return use_alone(self.attached_store)

    def _refuse(self, *_arguments: object, **_named: object) -> NoReturn:
        raise FeatureNotSupported(
            "copying or verifying the files in a process that is attached to the database; use `phantomdb backup`"
        )

    checkpoint = copy = verify = _refuse

    def close(self) -> None:
        super().close()
        if (closed := self.on_close) is not None and not self.attached_store.engine.in_child:
            self.on_close = None
            closed()
