"""Databases in another process, by the API of phantomdb.open(). docs/reference/protocol.md specifies what is sent.

All logic is coroutines that do no waiting of their own: a driver does it, by blocking (protocol/drivers.py) or in an
event loop (awaited/driver.py). From the bottom up:

    servers.py, folder.py   where the server is; that of a folder is found or started
    holding.py              the private port of a folder's server, for phantomdb.url()
    dialing.py              connecting to the leader, and telling a silent server from a slow one
    states.py, texts.py     the states of a session, and what a statement does to them
    connection.py           a session: calls, their cancellation, and going on after a loss
    sources.py              how an operation on a connection becomes a blocking or an awaited method
    pool.py, threads.py     the connections of one client; one for each thread
    settings.py             the one set of settings of a session()
    pages.py, rows.py       results that come in pages
    statements.py, transactions.py, turns.py, documents.py, key_values.py, streams.py, files.py, loading.py,
    copying.py, maintenance.py, frontends.py   the operations
    api.py                  the methods that both APIs have, each derived from its definition in core/
    database.py, awaited/   connect(), blocking and for asyncio
    session.py, dbapi.py    connections of phantomdb.dbapi
    mongo.py, cluster.py    PyMongo's client; questions to all nodes of a cluster
"""
