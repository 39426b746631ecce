"""Types for code that works with what open() gives and with what connect() gives."""

from __future__ import annotations

from phantomdb.client.database import RemoteDatabase, RemoteTransaction
from phantomdb.core.database import Database
from phantomdb.core.transactions import Transaction

AnyDatabase = Database | RemoteDatabase
AnyTransaction = Transaction | RemoteTransaction
