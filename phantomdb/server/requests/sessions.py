"""The sessions of callers. A connection or a transaction opens its own. A new session costs more than a short
transaction, so a single request borrows one from a pool."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.embedded.pooled import PooledSession
from phantomdb.query.roles import role_named
from phantomdb.query.support.bounded import Bounded

if TYPE_CHECKING:
    from phantomdb.embedded.database import Database
    from phantomdb.query.roles import AnyRole
    from phantomdb.query.sessions.session import Session
    from phantomdb.server.admission.authentication import Caller

LOGINS_MAX = 256  # with idle sessions
IDLE_MAX = 16  # sessions of one login
Idle = list[PooledSession]


def open_session(database: Database, caller: Caller, name: str, protocol: str, address: str | None) -> Session:
    """Returns a new session of the caller in the database `name`."""
    session = database.session(name, caller.name, caller.role, caller.claims)
    session.backend.protocol, session.backend.address = protocol, address or ""
    return session


class SessionPool:
    """Any thread may call any method. A session has taken its role and its stored settings from the catalog, so it is
    lent only while that catalog is the newest."""

    def __init__(self, database: Database, kind: type[PooledSession] = PooledSession) -> None:
        self._database, self._catalogs, self._kind = database, database.queries.tables.catalogs, kind
        self._idle: Bounded[tuple[str, str, AnyRole, bool], tuple[int, Idle]] = Bounded(LOGINS_MAX)

    def lend(self, database: str, caller: Caller, protocol: str, address: str | None) -> tuple[PooledSession, Idle]:
        """Returns a session that is as good as new, and the list for give_back()."""
        claims = caller.claims if caller.user is None else caller.user.claims
        login = database, caller.name, caller.role, claims is None
        version = (self._catalogs.unchanged() or self._catalogs.local()).version
        made_at, idle = self._idle.get(login) or (None, [])
        if made_at != version:
            _, idle = self._idle.put(login, (version, []))
        try:
            session = idle.pop()
        except IndexError:
            session = self._kind(self._database, database, caller.name, role_named(caller.role))
            session.start(claims)
        else:
            if claims is not None:
                session.replace_claims(claims)
        session.backend.protocol, session.backend.address = protocol, address or ""
        return session, idle

    @staticmethod
    def give_back(session: PooledSession, idle: Idle, *, is_sound: bool) -> None:
        """Ends whatever the borrower has left in the session. It is not sound after an interrupt or a lack of memory,
        which may have come at any point."""
        if is_sound and len(idle) < IDLE_MAX and session.reset():
            idle.append(session)
        else:
            session.close()
