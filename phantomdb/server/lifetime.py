"""What an application runs beside its requests: scheduled backups, and the ports of frontends.

It starts with application(), since Starlette, FastAPI and WSGI adapters run no lifespan for a mounted application. It
ends with the lifespan, if there is one, and else when the database closes.
"""

from __future__ import annotations

import atexit
import socket
import ssl
import threading
from collections.abc import Mapping
from contextlib import ExitStack
from typing import TYPE_CHECKING

from phantomdb.server import wires

if TYPE_CHECKING:
    from phantomdb.server.backups.schedule import Schedule
    from phantomdb.server.service import Service


class Lifetime:
    """Starts the work, and closes it together with the service. `is_embedded`: the process is a user's program, where
    nothing else closes the admission, and which may exit without closing its database."""

    def __init__(
        self, service: Service, listeners: Mapping[str, socket.socket], tls: ssl.SSLContext | None, *, is_embedded: bool
    ) -> None:
        database = service.database
        self._engine, self._mutex = database.store.engine, threading.RLock()
        self.backups: Schedule | None = None
        with ExitStack() as stack:  # it closes in reverse, so the backups get the last requests' commits
            if is_embedded:
                stack.callback(service.admission.close)
            if service.options.backup_to is not None:
                from phantomdb.server.backups.schedule import Schedules

                schedules = database.queries.shared(Schedules, database.queries)
                self.backups = stack.enter_context(schedules.running(database.store, service.options, service.host))
                if is_embedded:
                    atexit.register(self.close)
                    stack.callback(atexit.unregister, self.close)
            stack.callback(service.close)
            stack.enter_context(wires.offered(service, listeners, tls))
            self._started = stack.pop_all()
        database.at_close(self.close)

    def close(self) -> None:
        """Blocks until all has ended. Any thread may call this, and more than once."""
        if not self._engine.in_child:  # the threads are the parent's
            with self._mutex:
                self._started.close()
