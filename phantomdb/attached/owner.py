"""The owner's side as a whole: it welcomes workers, detaches those that have stalled, and asks them all."""

from __future__ import annotations

import itertools
import logging
import os
import socket
import threading
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import fields
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from phantomdb.attached import messages
from phantomdb.attached.activity import AllProcesses
from phantomdb.attached.messages import Welcome
from phantomdb.attached.sequences import OfferedSequences
from phantomdb.attached.session import WorkerSession
from phantomdb.attached.sharing import SharingStore
from phantomdb.cluster.transactions.requests import Method, NoAnswer
from phantomdb.core.errors import DatabaseClosed, PhantomError
from phantomdb.core.storage.attachments import FENCE, FENCE_BYTES, end_attachments
from phantomdb.core.storage.file_names import ATTACHED
from phantomdb.core.storage.locks import Target
from phantomdb.core.storage.locks.table import CHECK_S
from phantomdb.core.support import stopping
from phantomdb.core.version import __version__
from phantomdb.protocol._ext.attached import FILE_BYTES, Holders, SharedNumbers
from phantomdb.protocol.errors import described
from phantomdb.query.errors import FeatureNotSupported

if TYPE_CHECKING:
    from phantomdb.embedded.database import Database

Q = TypeVar("Q")
A = TypeVar("A")
log = logging.getLogger("phantomdb.server")
_making = threading.Lock()
_owners: dict[Database, Owner] = {}


def owner_of(database: Database, first_number: int = 1) -> Owner:
    """The database's Owner, which is made at the first call and closes with it. Raises as Owner does."""
    with _making:
        if (owner := _owners.get(database)) is None:
            owner = _owners[database] = Owner(database, first_number)
            database.at_close(lambda: _owners.pop(database).close())
        return owner


def admit(database: Database, connection: socket.socket, ended: Callable[[], object]) -> None:
    """Answers a worker that has greeted. `ended` is called after its session, or its refusal."""
    try:
        if database.store.replica is not None:  # its reads would not wait for the cluster's commits
            raise FeatureNotSupported("attaching a program to a node of a cluster; connect without attach=True")
        owner = owner_of(database)
        session = owner.session_for(connection)
    except (OSError, PhantomError) as error:
        ended()
        with connection, suppress(OSError):
            connection.setblocking(True)
            messages.send_message(connection, messages.encode((described(error), None)))
        return
    session.on_end.append(ended)
    owner.welcome(session)


class Owner:
    """Lets workers attach to a SharingDatabase. Close it before the database. Thread-safe. It implements Workers
    for the lock table. The workers' numbers begin at `first_number`.

    Raises FeatureNotSupported for any other database, and StorageError."""

    def __init__(self, database: Database, first_number: int = 1) -> None:
        store = database.store
        if not isinstance(store, SharingStore) or store.options.file_system is not None:
            raise FeatureNotSupported("attaching to a database that is read-only, in memory, or opened by a program")
        self._database, self._store = database, store
        self.directory = store.lasting_directory
        self._folder = os.path.join(self.directory, ATTACHED)
        self._mutex = threading.Lock()  # guards the sessions, and what the engine keeps for them
        self._sessions: dict[int, WorkerSession] = {}
        self._numbers = itertools.count(first_number)
        self._closed = threading.Event()
        with ExitStack() as stack:
            end_attachments(self.directory)
            os.mkdir(self._folder, 0o700)
            self._fence = self._new_file(stack, FENCE, FENCE_BYTES, os.O_RDONLY)
            self._numbers_file = self._new_file(stack, "SEQUENCES", FILE_BYTES, os.O_RDWR)
            self._sequences = OfferedSequences(database.queries.tables.sequences, SharedNumbers(self._numbers_file))
            store.share()
            self._files = stack.pop_all()
        self._holders = Holders(store.engine)
        self._activity = AllProcesses(database.queries, self)
        self._maintenance = (
            database.queries.maintenance
        )  # now, while no worker's work can look like that of an earlier process
        store.on_removal = self._note_removal
        self._watchdog = threading.Thread(target=self._watch, name="phantomdb-workers", daemon=True)
        self._watchdog.start()

    def _new_file(self, stack: ExitStack, name: str, size: int, mode: int) -> int:
        path = os.path.join(self._folder, name)
        with open(path, "xb") as file:
            file.write(bytes(size))
        descriptor = os.open(path, mode)
        stack.callback(os.close, descriptor)
        return descriptor

    def sessions(self) -> list[WorkerSession]:
        with self._mutex:
            return list(self._sessions.values())

    def session_for(self, connection: socket.socket) -> WorkerSession:
        """Makes the session of a worker that has greeted. The caller may add handlers, and then calls welcome()."""
        connection.setblocking(True)
        number = next(self._numbers)
        folder = os.path.join(self._folder, str(number))
        session = WorkerSession(self._store, self._holders, self, connection, number, folder, self._keep_versions)
        session.on_end.append(partial(self._forget, session))
        session.handlers.serve(messages.STATISTICS, lambda _: self._database.stats())
        session.handlers.serve(messages.RAISE_FORMAT, self._raise_format)
        session.handlers.serve(messages.LOG_START, self._log_start)
        session.serve_long(messages.MAINTAIN, self._maintain)
        session.serve_long(messages.VERIFY, lambda _: self._database.store.verify())
        session.serve_long(messages.CHECKPOINT, lambda request: self._database.checkpoint(*request))
        if self._store.replica is None:  # else they count as a follower does
            self._sequences.serve(session.handlers)
        self._activity.serve(session.handlers)
        return session

    def welcome(self, session: WorkerSession) -> None:
        """Lets the worker begin. If that fails, its session ends."""
        store = self._store
        try:
            os.mkdir(session.run_folder)
            with self._mutex:
                if self._closed.is_set():
                    raise DatabaseClosed
                self._sessions[session.number] = session
            self._keep_versions()
            store.sharing_engine.publish()
            options = {item.name: getattr(store.options, item.name) for item in fields(store.options)}
            session.welcome(
                Welcome(__version__, session.number, store.home, options, store.format, store.replica is not None),
                [store.folder_descriptor, store.sharing_engine.page_descriptor, self._fence, self._numbers_file],
            )
        except (OSError, PhantomError):
            session.detach()
        session.start()

    def poll_all(self, method: Method[Q, A], request: Q, among: list[WorkerSession] | None = None) -> dict[int, A]:
        """Returns the answers by worker. One that does not answer soon is left out."""
        answers = {}
        for session in self.sessions() if among is None else among:
            with suppress(NoAnswer):
                if session.is_welcome:
                    answers[session.number] = session.poll(method, request)
        return answers

    def close(self) -> None:
        """Detaches all workers, and returns when what they held is released."""
        with self._mutex:
            if self._closed.is_set():
                return
            self._closed.set()
        sessions = self.sessions()
        for session in sessions:
            session.detach()
        for session in sessions:
            session.has_ended.wait()
        self._watchdog.join()
        self._store.on_removal = None
        self._files.close()

    # ---------------------------------------------------------------- for the sessions

    def _keep_versions(self) -> None:
        if self._store.replica is not None:  # it keeps them by the horizon of its cluster
            return
        with self._mutex:
            self._store.sharing_engine.keep_versions(min((one.since for one in self._sessions.values()), default=0))

    def _forget(self, session: WorkerSession) -> None:
        with self._mutex:
            self._sessions.pop(session.number, None)
        self._keep_versions()
        if not self._closed.is_set():
            with suppress(PhantomError):
                self._maintenance.resume_builds()
                self._maintenance.remove_temporary(session.number)

    def _maintain(self, what: str) -> None:
        {"flush": self._store.flush, "compact": self._store.compact, "sync": self._store.sync}[what]()

    def _raise_format(self, version: int) -> int:
        self._store.raise_format(min(version, self._store.allowed_format()))
        return self._store.format

    def _log_start(self, _request: bool) -> tuple[int, int]:
        return self._store.log_complete_from_ts, self._store.control.gc_floor_ts()

    # ---------------------------------------------------------------- for the store

    def _note_removal(self, numbers: set[int]) -> None:
        for session in self._sessions.copy().values():
            session.removed_value_files.extend(numbers)

    # ---------------------------------------------------------------- for the lock table

    def has(self, number: int) -> bool:
        return self._holders.worker_of(number) != 0

    def collect(self, relation: int) -> None:
        """Enters the workers' weak locks on a relation into the lock table. Those of a worker that does not answer end
        with its session."""
        for session in self.sessions():
            try:
                session.collect(relation)
            except NoAnswer:
                while not session.has_ended.wait(CHECK_S):
                    stopping.check()  # the request may be that worker's own, for which its end waits

    def announce(self, target: Target) -> None:
        kind, name = target
        sessions = self.sessions()
        if kind == "transaction":
            worker = self._holders.worker_of(name) if isinstance(name, int) else 0
            sessions = [session for session in sessions if session.number == worker]
        for session in sessions:
            with suppress(NoAnswer):
                if session.is_welcome:
                    session.ask(messages.ANNOUNCE, target)

    def _watch(self) -> None:
        """Counts its own rounds, not the time: workers cannot report while this process is stopped."""
        while not self._closed.wait(messages.REPORT_S):
            is_lost = self._store.is_lost  # the workers could open files of another database
            for session in self.sessions():
                session.silent_s += messages.REPORT_S
                if (is_lost or session.has_stalled) and not session.is_detached:
                    log.warning("worker", extra={"facts": {"worker": session.number, "is": "stalled, and detached"}})
                    session.detach()
