"""Union types over the ways into a database. A type checker accepts what all members of a union have, so code that is
written against these runs after open() and after connect(). docs/guides/clients.md has the few things that differ.

At run time, protocols of a few names stand in for them: a union would load both the engine and the client.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol, TypeAlias, runtime_checkable

if TYPE_CHECKING:
    from phantomdb.client.database import RemoteDatabase, RemoteTransaction
    from phantomdb.embedded.database import Database
    from phantomdb.embedded.session_transactions import SessionTransaction
    from phantomdb.embedded.sessions import ProgramSession
    from phantomdb.embedded.transactions import Transaction

    AnyTransaction: TypeAlias = Transaction | SessionTransaction | RemoteTransaction
    AnySession: TypeAlias = Database | RemoteDatabase | ProgramSession
    AnyDatabase: TypeAlias = Database | RemoteDatabase
else:

    @runtime_checkable
    class AnyTransaction(Protocol):
        """A transaction of any database or session. phantomdb.Transaction documents the methods."""

        sql = collection = savepoint = commit = rollback = is_open = ...

    @runtime_checkable
    class AnySession(Protocol):
        """A session, or a database: all that a program does with a role. phantomdb.Database documents the methods."""

        sql = collection = transaction = run = changes = close = ...

    @runtime_checkable
    class AnyDatabase(AnySession, Protocol):
        """What open() or connect() gives."""

        session = copy = checkpoint = ...
