"""The sessions of jobs: pooled, and strictly serializable at any node.

A follower may lag, and has no term after an election until somebody needs one. A server sees to both before each call
of a client. No server stands before a job, so its session does the same.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Self

from phantomdb.embedded.pooled import PooledSession
from phantomdb.query.roles import OWNER, Role
from phantomdb.server.admission.authentication import Caller
from phantomdb.server.requests.sessions import SessionPool

if TYPE_CHECKING:
    from phantomdb.core.storage.transactions import Isolation, KeyTransaction
    from phantomdb.embedded.database import Database
    from phantomdb.server.apps import CatchUp

_ADMIN = Caller(OWNER, Role.ADMIN)


class JobSession(PooledSession):
    catch_up: CatchUp | None = None

    def _before_call(self) -> None:
        if self.catch_up is not None and not self.in_transaction:
            self.catch_up()

    def for_call(self) -> Self:
        self._before_call()
        return super().for_call()

    def _language(self, name: str) -> object:
        self._before_call()
        return super()._language(name)

    def _begin_for_program(self, isolation: Isolation, age: int | None = None) -> KeyTransaction:
        self._before_call()
        return super()._begin_for_program(isolation, age)


class JobSessions:
    """The admin's, in the database `name`. Thread-safe."""

    def __init__(self, database: Database, name: str | None, catch_up: CatchUp | None) -> None:
        self._pool, self._name, self._catch_up = SessionPool(database, JobSession), name or database.name, catch_up

    def lend(self) -> tuple[JobSession, Callable[[], bool]]:
        """A session that is as good as new, and what gives it back. That tells whether it has had to roll back."""
        session, idle = self._pool.lend(self._name, _ADMIN, "job", None)
        assert isinstance(session, JobSession)
        session.catch_up = self._catch_up

        def give_back() -> bool:
            was_open, session.catch_up = session.in_transaction, None
            self._pool.give_back(session, idle, is_sound=True)
            return was_open

        return session, give_back
