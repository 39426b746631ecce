"""What a session tells its client unasked: notices, changed settings and notifications."""

from __future__ import annotations

from itertools import compress
from operator import ne
from typing import TYPE_CHECKING

from phantomdb.frontends.postgres.messages import INT32, message, notice_response, terminated
from phantomdb.query.state.notices import Muted, Notice, warning

if TYPE_CHECKING:
    from phantomdb.frontends.postgres.output import Output
    from phantomdb.frontends.sql.statements import Statements
    from phantomdb.query.notifications.hub import Listener

REPORTED = (
    "application_name",
    "client_encoding",
    "DateStyle",
    "default_transaction_read_only",
    "in_hot_standby",
    "integer_datetimes",
    "IntervalStyle",
    "is_superuser",
    "server_encoding",
    "server_version",
    "session_authorization",
    "standard_conforming_strings",
    "TimeZone",
)
_KEYS = [name.lower() for name in REPORTED]
_SUPERUSER, _AUTHORIZATION = _KEYS.index("is_superuser"), _KEYS.index("session_authorization")
NOTIFIED_BYTES = 1 << 20  # at a time, so that the rest waits for a client that does not read


class Reports:
    def __init__(self, sql: Statements, output: Output) -> None:
        self._sql, self._session, self._output = sql, sql.session, output
        self._seen = [object()] * len(REPORTED)  # what each reported value was computed from
        self._reported: dict[str, str] = {}

    def notices(self) -> None:
        """Sends those that client_min_messages has let through."""
        session, output = self._session, self._output
        for text in session.notices:
            if not isinstance(text, Muted):
                output.put(notice_response(text if isinstance(text, Notice) else Notice(text), output.encoding))
        session.notices.clear()

    def settings(self) -> None:
        """Sends ParameterStatus for each value that has changed."""
        session, output = self._session, self._output
        seen: list[object] = list(map(session.settings.values.get, _KEYS))
        seen[_SUPERUSER], seen[_AUTHORIZATION] = session.identity.role, session.identity.session_user
        if seen == self._seen:
            return
        before, self._seen = self._seen, seen
        output.encoding = self._sql.encoding
        for name in compress(REPORTED, map(ne, before, seen)):
            if (value := self._sql.setting(name)) != self._reported.get(name):
                self._reported[name] = value
                output.put(message(b"S", terminated(name, value).encode(output.encoding, "replace")))

    @property
    def _listener(self) -> Listener | None:
        """None also inside a transaction, where a client gets no notifications."""
        return None if self._session.in_transaction else self._session.backend.listener

    @property
    def has_notifications(self) -> bool:
        return (listener := self._listener) is not None and listener.has_any

    def notifications(self, *, waits: bool) -> None:
        """Sends the notifications that have arrived. `waits`: first wait for all that are committed by now, such as the
        session's own. Raises FeedLost."""
        if (listener := self._listener) is None:
            return
        if listener.channels != self._session.settings.channels:
            listener.listen_to(self._session.settings.channels)
        if waits and self._session.settings.channels:
            listener.catch_up()
        for channel, payload, sender, _ in listener.take_all(NOTIFIED_BYTES):
            if "\0" in payload:
                changed = warning(f'a notification of "{channel}" has the character U+0000, which is sent as \\0')
                self._output.put(notice_response(changed, self._output.encoding))
            self._output.put(
                message(
                    b"A", INT32.pack(sender) + terminated(channel, payload).encode(self._output.encoding, "replace")
                )
            )
