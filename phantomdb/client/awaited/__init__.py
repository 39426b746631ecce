"""phantomdb.connect() for asyncio: the same names, awaited, and no threads.

driver.py       waits in the event loop
tasks.py        a session for each task
database.py     the database and its transactions
documents.py    cursors and change streams
"""

from phantomdb.client.awaited.database import AsyncDatabase, AsyncTransaction, connect

__all__ = ["AsyncDatabase", "AsyncTransaction", "connect"]
