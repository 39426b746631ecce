"""The implicit session of each thread of a Database, and its loan to a transaction.

    db.sql()                       the thread's session
    with db.transaction():         borrows that session until the transaction ends
        db.sql()                   belongs to the innermost block (support/blocks.py)
        with db.transaction():     a second one: a new session with the same role and settings
    txn = db.transaction()         without a block: likewise

A call that the thread makes outside of the block while the session is lent, for another task or request, runs in a
spare session.
"""

from __future__ import annotations

import contextlib
import threading
import weakref
from collections.abc import Callable
from typing import TYPE_CHECKING

from phantomdb.core.errors import PhantomError
from phantomdb.core.support.blocks import KEYS_IN_SESSION, Block, enclosing

if TYPE_CHECKING:
    from phantomdb.embedded.instance import Instance
    from phantomdb.query.result import Result
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.state.settings import SettingsSnapshot

    Inherited = tuple[Session, SettingsSnapshot]


class Sessions:
    """Opens the implicit sessions of one Database, and closes those of its threads with it."""

    def __init__(self, instance: Instance, name: str) -> None:
        self._instance, self._name = instance, name
        self._mutex = threading.Lock()
        self._of_threads: weakref.WeakSet[Session] = weakref.WeakSet()  # guarded by the mutex

    def open(self, inherited: Inherited | None) -> Session:
        """A session for one transaction, with the role and settings that it inherits."""
        self._instance.store.check_usable()
        session = self._instance.session(self._name)
        session.is_implicit = True
        session.take_stored_settings()
        if inherited is not None:
            session.take_identity(*inherited)
        return session

    def open_for_thread(self, mark: object, inherited: Inherited | None = None) -> Session:
        session = self.open(inherited)
        session.outlives_joined, session.thread_mark = True, mark
        session.note_use_of_keys()
        with self._mutex:
            self._of_threads.add(session)
        return session

    def close(self) -> None:
        with self._mutex:
            sessions = list(self._of_threads)
        for session in sessions:
            session.close()


class ThreadSession:
    """The session of one thread, opened at its first use. It is closed when the thread has ended and no transaction
    has borrowed it, which releases its locks without a wait for the garbage collector."""

    __slots__ = ("_session", "block_count", "is_lent", "mark", "sessions", "spare", "sql", "undone_blocks")

    def __init__(self, sessions: Sessions) -> None:
        self.sessions, self.mark = sessions, object()  # for KEYS_IN_SESSION, which must not keep this object alive
        self._session: Session | None = None
        self.is_lent = False
        self.block_count = 0  # of the open blocks that it has entered, in any context
        self.undone_blocks: weakref.WeakSet[Block] = weakref.WeakSet()  # that tasks have outlived
        self.spare: ThreadSession | None = None
        self.sql: Callable[..., Result] | None = None  # cached while every call of the thread runs in the session

    @property
    def session(self) -> Session:
        if self._session is None:
            self._session = self.sessions.open_for_thread(self.mark)
        return self._session

    def current(self) -> Session:
        """Returns the session in which a call of the database runs."""
        if (transaction := enclosing(self)) is not None:
            joined: Session = transaction._open_session()
            return joined
        spare = self.spare
        if spare is not None and not self.is_lent and not spare.session.in_transaction:
            spare = self.spare = None
        elif spare is None and self.is_lent:
            spare = ThreadSession(self.sessions)
            spare._session = self.sessions.open_for_thread(spare.mark, self.inherited())
            self.spare = spare
        return (spare or self).session

    def session_for_keys(self) -> Session | None:
        """Returns current() if it has a say in the use of keys."""
        if self.spare is None and self.mark not in KEYS_IN_SESSION and enclosing(self) is None:
            return None
        session = self.current()
        return session if session.in_transaction or session.restricts_keys else None

    def runner_of_sql(self) -> Callable[..., Result]:
        """Returns what runs a text in current()."""
        session = self.current()
        execute: Callable[..., Result] = session.frontend("sql").execute_stored
        if session is self._session and not self.block_count and not self.undone_blocks:
            self.sql = execute
        return execute

    def inherited(self) -> Inherited | None:
        """Returns the caller's role and settings for another session; None if they are those of a new one."""
        if (transaction := enclosing(self)) is not None:
            of_block: Inherited | None = transaction._bequest()
            return of_block
        if self.spare is not None:
            return bequest_of(self.current())
        session = self._session
        if session is not None and self.is_lent and (before := session.settings.after_rollback) is not None:
            return session, before  # what a block sets is not yet for callers outside
        return None if session is None else bequest_of(session)

    def lend(self) -> bool:
        """Reserves the session for a transaction, unless it is in one or runs a statement. Returns whether it did."""
        if self.is_lent or enclosing(self) is not None:
            return False
        if (session := self._session) is not None and (session.in_transaction or session.cancellation is not None):
            return False
        self.is_lent = self.spare is None or self.current() is self._session
        return self.is_lent

    def __del__(self) -> None:
        if self._session is not None and not self._session.engine.store.is_closed:
            with contextlib.suppress(PhantomError):
                self._session.close()
        KEYS_IN_SESSION.discard(self.mark)


def bequest_of(session: Session) -> Inherited | None:
    """Returns the role and settings of the session as they are now, or None if none is set."""
    return (session, session.settings.snapshot()) if session.settings.values else None
