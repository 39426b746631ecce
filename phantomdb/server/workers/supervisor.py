"""The owner's workers: it starts them, replaces those that have died or stalled, and ends them."""

from __future__ import annotations

import logging
import os
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack, suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from msgspec import structs

from phantomdb.attached import messages
from phantomdb.attached.owner import Owner, owner_of
from phantomdb.core.errors import PhantomError
from phantomdb.core.support import clock
from phantomdb.server.ending import GRACE_S
from phantomdb.server.workers.allowances import Ledger
from phantomdb.server.workers.dispatcher import Dispatcher, Receiver
from phantomdb.server.workers.metrics import AllMetrics
from phantomdb.server.workers.node import ServedNode
from phantomdb.server.workers.settings import CANCEL, READY, Settings
from phantomdb.server.workers.siblings import OWNER, Siblings

if TYPE_CHECKING:
    from phantomdb.attached.session import WorkerSession
    from phantomdb.server.cluster.database_host import DatabaseHost
    from phantomdb.server.options import ServerOptions
    from phantomdb.server.service import Service

RESTART_S, RESTART_MAX_S = 0.1, 10.0  # the pause before a new worker doubles while they end before they are ready
QUIET_S = 4 * messages.REPORT_S  # without a report, after which a worker gets no connections while others take them
NUMBERS_PER_NODE = 1_000_000  # of workers. Tokens and temporary tables name them, in all the cluster
# It finds the modules where the owner does.
_PROGRAM = "import sys; sys.path[:] = sys.argv[1:]; from phantomdb.server.workers.process import main; main()"
log = logging.getLogger("phantomdb.server")


class _Worker:
    """One process. It is killed when its session ends, and its session ends when it does."""

    def __init__(self, owner: Owner, settings: Settings, prepare: Callable[[WorkerSession], None]) -> None:
        self.is_ending = False
        self._mutex = threading.Lock()  # guards the closing of the ports
        with ExitStack() as theirs, ExitStack() as ours:
            pairs = {port: messages.blocking_pair() for port in (None, *settings.ports)}
            for own, other in pairs.values():
                ours.enter_context(own)
                theirs.enter_context(other)
            inherited = {port: other.fileno() for port, (_, other) in pairs.items()}
            # In a session of its own, Ctrl-C reaches only the owner, which ends the workers in order.
            self.process = subprocess.Popen(
                [sys.executable, "-c", _PROGRAM, *map(os.path.abspath, sys.path)],
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                pass_fds=list(inherited.values()),
                start_new_session=True,
            )
            ours.pop_all()
        self._ports = {port: own for port, (own, _) in pairs.items() if port is not None}
        self.session = owner.session_for(pairs[None][0])
        self.session.is_replaceable = True
        self.session.on_end.append(self._kill_unless_ending)
        prepare(self.session)
        self._settings = structs.replace(settings, owner=inherited.pop(None), ports=inherited)

    def _kill_unless_ending(self) -> None:
        if not self.is_ending or self.session.has_stalled:
            self.process.kill()

    def begin(self, owner: Owner) -> None:
        """Returns when the process has loaded its modules and is attached, or has ended."""
        assert self.process.stdin is not None
        with suppress(OSError), self.process.stdin:
            self.process.stdin.write(messages.encode(self._settings))
        self.session.await_greeting()
        owner.welcome(self.session)

    def take(self, port: str, connection: socket.socket) -> bool:
        with self._mutex, suppress(OSError):
            if not self.session.is_detached:
                messages.send_descriptors(self._ports[port], [connection.fileno()], waits=False)
                return True
        return False

    def wait(self) -> int:
        """Returns the exit status, when the process has ended and its locks are free."""
        status = self.process.wait()
        self.session.detach()
        self.session.has_ended.wait()
        with self._mutex:
            for port in self._ports.values():
                port.close()
        return status


class Supervisor:
    """Keeps `count` workers for `listeners`, which are given by the names of their ports. It returns when all are
    ready, and raises PhantomError if one has ended before that. Thread-safe."""

    def __init__(
        self,
        host: DatabaseHost,
        count: int,
        listeners: Mapping[str, socket.socket],
        options: ServerOptions,
        *,
        log_level: str,
        certificate: Path | None,
        certificate_key: Path | None,
        secret: bytes,
        keys_file: Path,
        app: tuple[str, str] | None = None,
    ) -> None:
        owner = owner_of(host.database, 1 if host.member is None else host.member.replica * NUMBERS_PER_NODE + 1)
        host.siblings = Siblings(owner.directory, OWNER)
        self._host, self._node = host, ServedNode(host, owner)
        self._keys_file, self._has_had_keys = keys_file, False
        self._owner, self._grace_s = owner, options.shutdown_timeout_s + GRACE_S / 2
        self._settings = Settings(
            replace(options, backup_to=None),
            log_level,
            None if certificate is None else str(certificate),
            None if certificate_key is None else str(certificate_key),
            secret,
            str(host.secrets),
            clock.started(),
            count,
            -1,
            dict.fromkeys(listeners, -1),
            app=app,
        )
        self._ledger, self._metrics = Ledger(options), AllMetrics(owner)
        self._changed = threading.Condition()  # guards the next three
        self._workers: list[_Worker] = []
        self._is_closing = self._has_lost_one = False
        self._threads = [
            threading.Thread(target=self._keep, name="phantomdb-keeper", daemon=True) for _ in range(count)
        ]
        self._listeners = listeners
        self._dispatcher: Dispatcher | None = None
        try:
            for thread in self._threads:
                thread.start()
            with self._changed:
                self._changed.wait_for(lambda: self._has_lost_one or len(self._ready()) == count)
                if self._has_lost_one:
                    raise PhantomError("a worker has ended while the server started; the log says why")
        except BaseException:
            self.close()
            raise

    def dispatch(self, service: Service) -> None:
        """Gives the workers clients, once the owner's service answers what they forward."""
        service.with_workers = self._metrics.summed
        self._dispatcher = Dispatcher(self._listeners, self._receivers)
        service.admission.ports.add(self._dispatcher)

    def leave(self, deadline: float) -> None:
        """Called before a planned stop, while the owner still answers the workers. They serve on until a node has
        handed over."""
        self._host.leave(deadline)
        self.close()

    def _ready(self) -> list[_Worker]:
        return [worker for worker in self._workers if worker.session.is_ready and not worker.session.is_detached]

    def _look_for_keys(self) -> None:
        """Called for each connection and each new worker, so that one knows what its predecessors have seen."""
        if not self._has_had_keys and os.path.exists(self._keys_file):
            self._has_had_keys = True

    def _receivers(self) -> list[Receiver]:
        self._look_for_keys()
        ready = self._ready()
        return [worker for worker in ready if worker.session.silent_s < QUIET_S] or [*ready]

    def _keep(self) -> None:
        """Keeps one worker running."""
        pause_s = RESTART_S
        while True:
            was_ready = self._run_one()
            pause_s = RESTART_S if was_ready else min(2 * pause_s, RESTART_MAX_S)
            with self._changed:
                self._has_lost_one = True
                self._changed.notify_all()
                if self._changed.wait_for(lambda: self._is_closing, pause_s):
                    return

    def _run_one(self) -> bool:
        """Returns at the end of a new worker, and says whether it was ever ready."""
        self._look_for_keys()
        settings = structs.replace(self._settings, requires_key=self._has_had_keys)
        try:
            with self._changed:
                if self._is_closing:
                    return False
                worker = _Worker(self._owner, settings, self._prepare)
                self._workers = [*self._workers, worker]
        except OSError as error:
            log.error("worker", extra={"facts": {"is": "not started", "error": error.strerror}})
            return False
        worker.session.handlers.serve(READY, lambda _: self._note_ready(worker))
        worker.begin(self._owner)
        status = worker.wait()
        with self._changed:
            self._workers = [other for other in self._workers if other is not worker]
            if not self._is_closing:
                log.warning("worker", extra={"facts": {"pid": worker.process.pid, "is": "lost", "status": status}})
        return worker.session.is_ready

    def _prepare(self, session: WorkerSession) -> None:
        session.handlers.serve(CANCEL, self._cancel)
        self._ledger.serve(session)
        self._node.serve(session)

    def _cancel(self, key: bytes) -> bool:
        return any(self._owner.poll_all(CANCEL, key, among=[worker.session for worker in self._ready()]).values())

    def _note_ready(self, worker: _Worker) -> None:
        with self._changed:
            worker.session.is_ready = True
            self._metrics.add(worker.session)
            self._changed.notify_all()
        log.info("worker", extra={"facts": {"pid": worker.process.pid, "is": "ready"}})

    def close(self) -> None:
        """Takes no more connections, lets the workers answer what runs, and waits for their end."""
        if self._dispatcher is not None:
            self._dispatcher.close()
        with self._changed:
            self._is_closing = True
            self._changed.notify_all()
        for worker in self._workers:
            worker.is_ending = True  # it has its last lines to log
            (worker.process.terminate if worker.session.is_ready else worker.process.kill)()
        deadline = time.monotonic() + self._grace_s
        for thread in self._threads:
            if thread.is_alive():
                thread.join(max(0.0, deadline - time.monotonic()))
        for worker in self._workers:
            worker.process.kill()
        for thread in self._threads:
            if thread.is_alive():
                thread.join()
