"""phantomdb.connect() for asyncio: the same names, awaited, and no threads.

driver.py       waits in the event loop
tasks.py        a session for each task
database.py     the database and its transactions
opened.py       a database that this process has open
streams.py      subscriptions
documents.py    cursors and change streams
"""

from phantomdb.client.awaited.database import AsyncDatabase, AsyncTransaction

__all__ = ["AsyncDatabase", "AsyncTransaction"]
