"""LISTEN, UNLISTEN and NOTIFY in a session."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.roles import Role

if TYPE_CHECKING:
    from phantomdb.query.execution.session_state import SessionState
    from phantomdb.query.tables.rows import RowTransaction


def listen(session: SessionState, channel: str) -> None:
    """LISTEN. Notifications are collected from now on; the frontend hands them out once the transaction has committed,
    and then makes the listener's channels those of the session. May raise FeatureNotSupported."""
    backend = session.backend
    if backend.wake is None:
        raise FeatureNotSupported(
            f"LISTEN outside PostgreSQL's protocol; a program calls db.listen({channel!r})", position=0
        )
    if backend.listener is None:
        from phantomdb.query.notifications.hub import Listener

        backend.listener = Listener(session.engine, session.name)
        backend.listener.when_ready(backend.wake)
    backend.listener.listen_to(backend.listener.channels | {channel})
    session.configure(lambda: setattr(session.settings, "channels", session.settings.channels | {channel}))


def unlisten(session: SessionState, channel: str | None) -> None:
    """UNLISTEN; None: of all channels."""
    if session.settings.channels:
        session.configure(
            lambda: setattr(
                session.settings,
                "channels",
                session.settings.channels - (session.settings.channels if channel is None else {channel}),
            )
        )


def notify(session: SessionState, rows: RowTransaction, channel: str, payload: str) -> None:
    """NOTIFY. May raise InvalidParameterValue or InsufficientPrivilege."""
    from phantomdb.query.notifications import messages

    if not session.identity.may_write:
        session.identity.require(Role.WRITER, "send notifications")
    write = partial(messages.write, rows.transaction.core, session.name, channel, payload, session.backend.number)
    if session.call_stack.earlier_view is None:
        write()
    else:
        session.call_stack.earlier_view.later.append(write)
