"""The one set of settings of a session(), whose threads and tasks each have a connection of their own.

Before a call, the connection gets the role and settings of the session's last SET, wherever that ran. Only a thread or
task that has run a SET itself keeps its own: programs share a session among threads that each set their user, and one
must never get another's.
"""

from __future__ import annotations

import warnings
from collections.abc import Callable
from typing import TypeVar

from phantomdb.client.connection import Connection
from phantomdb.client.states import NONE
from phantomdb.protocol.answers import Done
from phantomdb.protocol.drivers import Steps

T = TypeVar("T")


class SessionSettings:
    """The texts of the settings after the last SET of any thread or task."""

    def __init__(self) -> None:
        self.values: dict[str, str] = {}


class CallerSettings:
    """The settings as one thread or task has them. A task follows `parent`, if that has run a SET. One that was started
    in a transaction keeps the settings `of_transaction`, if that had set any, and keeps its SETs to itself."""

    def __init__(
        self,
        session: SessionSettings,
        parent: CallerSettings | None = None,
        of_transaction: dict[str, str] | None = None,
    ) -> None:
        self._session, self.of_transaction = session, of_transaction
        self._own: dict[str, str] | None = None
        self._setter: CallerSettings | None = None  # the nearest of the parents that has its own
        if parent is not None:
            self._setter = parent if parent._own is not None else parent._setter

    @property
    def values(self) -> dict[str, str]:
        if self.of_transaction is not None:
            return self.of_transaction
        own = (self._setter or self)._own
        if own is None:
            return self._session.values
        if own != self._session.values:
            warnings.warn(
                "several threads or tasks have run SET in this session, and each keeps its own settings: "
                "give each a session of its own",
                RuntimeWarning,
                stacklevel=1,
            )
        return own

    async def run(
        self, connection: Connection, operation: Callable[..., Steps[T]], /, *arguments: object, **named: object
    ) -> T:
        """Runs the operation with these settings, and keeps those that it makes."""
        await self.give(connection)
        try:
            return await operation(connection, *arguments, **named)
        finally:
            self.take(connection)

    async def give(self, connection: Connection) -> None:
        """Brings the connection up to date, unless it is in a transaction."""
        self.take(connection)  # the answer to a call that was interrupted may have come since
        session = connection.session
        if session.transaction is not NONE or (values := self.values) == session.settings:
            return
        try:
            taken = Done.value_of(await connection.call("lend", values, session.isolation))
        except BaseException:  # the server's session may have a part of them
            connection.give_up()
            raise
        session.settings, session.taken_values = values, dict(taken)  # the next call says "keep" first

    def take(self, connection: Connection) -> None:
        """Notes a SET that has run on the connection."""
        session = connection.session
        if session.has_run_set and self.of_transaction is not None:  # they have a SET LOCAL, which must not spread
            session.has_run_set, self.of_transaction = False, session.settings
        elif session.has_run_set:
            session.has_run_set, self._setter = False, None
            self._own = self._session.values = session.settings
