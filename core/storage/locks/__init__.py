"""The lock table: one place where transactions and sessions wait for each other, and so one detector of deadlocks.

    modes.py     what can be locked, in which modes, and which of these conflict
    table.py     who holds and who waits; deadlocks
    holder.py    a transaction's side: its locks on rows and tables, and its savepoints
    advisory.py  a session's side: the advisory locks that outlast its transactions

A lock on a row is kept in the engine, where every commit meets it (_ext/storage/concurrency/intents.pxd). Whoever
meets one waits here, for the end of the transaction that holds it.
"""

from phantomdb.core._ext.storage.transactions import LOCK_TIMEOUT_S, Owner
from phantomdb.core.storage.locks.modes import Mode, RowMode, Target
from phantomdb.core.storage.locks.table import Locks, LockTable

__all__ = ["LOCK_TIMEOUT_S", "LockTable", "Locks", "Mode", "Owner", "RowMode", "Target"]
