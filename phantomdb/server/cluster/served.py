"""A server's database, which in a cluster may have to be reopened while the server runs.

    main thread     serving() --> clients are answered --> stop() --> nobody uses it --> serving() again --> ...
    another thread                     move(work) --------^                 '--> work() --^

That happens in two cases: the first --join turns a standalone database into the first node of a cluster, and a node
that is far behind installs a copy of another's database. Clients wait meanwhile, then continue by themselves.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from phantomdb.core.errors import CorruptionError
from phantomdb.embedded.database import Database
from phantomdb.protocol.errors import NodeRemoved
from phantomdb.query.types.registry import load_installed

if TYPE_CHECKING:
    from phantomdb.cluster.control.server import Open
    from phantomdb.core.storage.options import Options
    from phantomdb.query.engine import Application


class RemovedWhileRunning(NodeRemoved):
    """It ends the server as a failure does, but an administrator has asked for that."""


@contextmanager
def advice_for_damage() -> Iterator[None]:
    """Adds to a CorruptionError that a damaged node needs no repair."""
    try:
        yield
    except CorruptionError as error:
        raise CorruptionError(
            f"{error}. The other nodes have the data: start this one with a new, empty folder and "
            "--join, and it gets a copy"
        ) from None


class ServedDatabase:
    """The subclass DatabaseHost opens `database` for the first time. `secrets` is the folder of the key files."""

    database: Database
    _node_class = Database

    def __init__(self, directory: Path, options: Options, secrets: Path, app: Application | None = None) -> None:
        load_installed()  # now, so that pg_type lists them for the first client
        self.directory, self.options, self.secrets, self.app = str(directory), options, secrets, app
        self._changed = threading.Condition()
        self._is_served = self._is_moving = False  # the condition guards these and `_stop`
        self._stop: Callable[[], object] | None = None
        self.moves = 0
        self.app_is_prepared = threading.Event()  # see apps.started_app()
        self.app_is_prepared.set()
        self.work_of_workers: Callable[[], list[Open]] = list  # see Server.open_work()
        self.failure: BaseException | None = None  # the error that ends the server
        self._failed: Callable[[BaseException], object] | None = None

    def _open_as_node(self) -> None:
        with advice_for_damage():
            self._take(self._node_class(self.directory, replace(self.options, replicated=True, durability="commit")))

    def _take(self, database: Database) -> None:
        """Installs the App before any client, worker or other node can run a statement."""
        self.database = database
        if self.app is not None:
            self.app.install(database.queries)

    # ---------------------------------------------------------------- for the main thread

    @contextmanager
    def serving(self) -> Iterator[Database]:
        """Waits until the database can be served. Raises the error that has ended the node, if any."""
        with self._changed:
            self._changed.wait_for(lambda: not self._is_moving)
            if self.failure is not None:
                raise self.failure
            self._is_served, self._stop = True, None
        try:
            yield self.database
        finally:
            with self._changed:
                self._is_served = False
                self._changed.notify_all()

    def stop_with(self, stop: Callable[[], object], moves: int) -> None:
        """Register how to stop serving. Stops at once if there has been a move since the count `moves` was read."""
        with self._changed:
            self._stop = stop
            if self.moves != moves or self.failure is not None:
                stop()

    def watch_failure(self, failed: Callable[[BaseException], object]) -> None:
        """Have `failed` called with the error that ends the server, before anything is stopped."""
        with self._changed:
            self._failed = failed
            if self.failure is not None:
                failed(self.failure)

    # ---------------------------------------------------------------- for other threads

    def move(self, work: Callable[[], object]) -> None:
        """Stop serving, and call `work` once the database is no longer in use."""
        with self._changed:
            self._is_moving = True
            self.moves += 1
            if self._stop is not None:
                self._stop()
            self._changed.wait_for(lambda: not self._is_served)
        try:
            work()
        except BaseException as error:
            self.fail(error)
            raise
        finally:
            with self._changed:
                self._is_moving = False
                self._changed.notify_all()

    def reopen(self, between: Callable[[], object]) -> None:
        """For move(): close the database, call `between`, and reopen it as a node's."""
        self.database.close()
        between()
        self._open_as_node()

    def fail(self, error: BaseException) -> None:
        """End the server with this error, because the node cannot go on."""
        with self._changed:
            self.failure = self.failure or error
            if self._failed is not None:
                self._failed(self.failure)
            if self._stop is not None:
                self._stop()
