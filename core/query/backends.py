"""Sessions as they reach each other: by notifications, and by the numbers that PostgreSQL calls process ids."""
from __future__ import annotations

import itertools
import os
from collections.abc import Callable
from datetime import UTC, datetime
from typing import TYPE_CHECKING
from weakref import WeakValueDictionary

from phantomdb.core.query.errors import FeatureNotSupported, SessionTerminated, StatementCancelled
from phantomdb.core.query.notices import warning
from phantomdb.core.roles import Role

if TYPE_CHECKING:
    from phantomdb.core.errors import PhantomError
    from phantomdb.core.notifications.hub import Listener
    from phantomdb.core.query.session_state import SessionState
    from phantomdb.core.tables.rows import RowTransaction

# A random start keeps the numbers of a cluster's nodes apart, and those of a process and its successor.
_numbers = itertools.count(int.from_bytes(os.urandom(4), "big"))
_LARGEST = (1 << 31) - 1


class Backend:
    """A session with a connection of its own, over which it can be told things unasked. Any thread may call `cancel`,
    which ends its statement, `end`, which ends its connection, and `wake`, which says that `listener` may have more."""

    def __init__(self, session: SessionState, cancel: Callable[[], None], end: Callable[[PhantomError], None],
                 wake: Callable[[], None]) -> None:
        self.number, self.session, self.started = next(_numbers) % _LARGEST + 1, session, datetime.now(UTC)
        self.cancel, self.end, self.wake = cancel, end, wake
        self.listener: Listener | None = None                # from the first LISTEN on
        self._all = session.engine.shared(Backends)
        self._all[self.number] = self

    def close(self) -> None:
        self._all.pop(self.number, None)
        if self.listener is not None:
            self.listener.close()


class Backends(WeakValueDictionary[int, Backend]):
    """Those of one database in this process, by their numbers."""


def listen(session: SessionState, channel: str) -> None:
    """LISTEN. Notifications are collected from now on; the frontend hands them out once the transaction has committed,
    and then makes the listener's channels those of the session. FeatureNotSupported."""
    backend = session.backend
    if backend is None:
        raise FeatureNotSupported(f"LISTEN outside PostgreSQL's protocol; a program calls db.listen({channel!r})")
    if backend.listener is None:
        from phantomdb.core.notifications.hub import Listener
        backend.listener = Listener(session.engine, session.name)
        backend.listener.when_ready(backend.wake)
    backend.listener.listen_to(backend.listener.channels | {channel})
    session.configure(lambda: setattr(session, "channels", session.channels | {channel}))


def unlisten(session: SessionState, channel: str | None) -> None:
    """UNLISTEN; None: of all channels."""
    if session.channels:
        session.configure(lambda: setattr(session, "channels", session.channels - (
            session.channels if channel is None else {channel})))


def notify(session: SessionState, rows: RowTransaction, channel: str, payload: str) -> None:
    """NOTIFY. InvalidParameterValue, InsufficientPrivilege."""
    from phantomdb.core.notifications import messages
    if not session.may_write:
        session.require(Role.WRITER, "send notifications")
    messages.write(rows.transaction.core, session.name, channel, payload,
                   os.getpid() if session.backend is None else session.backend.number)


def _may_reach(session: SessionState, backend: Backend) -> bool:
    return session.role is Role.ADMIN or backend.session.login == (session.user, session.role)


def activity(session: SessionState) -> list[dict[str, object]]:
    """The rows of pg_stat_activity. What another user's session does is for admins to see."""
    rows = []
    for backend in filter(None, [reference() for reference in session.engine.shared(Backends).valuerefs()]):
        other = backend.session
        row: dict[str, object] = {"pid": backend.number, "datname": other.name, "usename": other.login[0],
                                  "application_name": other.settings.get("application_name", "")}
        if _may_reach(session, backend):
            is_active, configuration = other.within is not None, other.configuration
            row |= {"backend_start": backend.started,
                    "query": configuration.text if is_active and configuration else "",
                    "state": "active" if is_active else "idle in transaction (aborted)" if other.is_failed else
                    "idle in transaction" if other.in_transaction else "idle"}
        rows.append(row)
    return rows


def signal(session: SessionState, number: int, *, ends: bool) -> bool:
    """Cancels the statement of a backend of this node, or ends it. InsufficientPrivilege: it is another user's."""
    backend = session.engine.shared(Backends).get(number)
    if backend is None:
        session.notices.append(warning(f"PID {number} is not a backend of this server"))
        return False
    if not _may_reach(session, backend):
        session.require(Role.ADMIN, "end the statements of others")
    if backend is session.backend:
        raise SessionTerminated if ends else StatementCancelled
    if ends:
        backend.end(SessionTerminated())
    else:
        backend.cancel()
    return True
