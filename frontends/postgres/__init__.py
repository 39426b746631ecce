"""PostgreSQL's protocol, version 3.0, over the SQL frontend (docs/guides/postgresql.md).

    frontend.py      the plug-in: first bytes, TLS
    conversation.py  one connection: cuts its bytes into messages (_ext/conversing.pyx)
    login.py         the startup message, keys, cancellation
    backend.py       simple and extended queries        portals.py   prepared statements and portals
    copying.py       COPY's own messages                formats.py   values as text and in binary
    _ext/fast_queries.pyx  the requests for statements that have run before, which may need no thread
    bookkeeping.py   ... and the Parse, Close and DEALLOCATE around them
    moving.py        in a cluster: a session that goes to the node of its rows
    output.py        what goes to the client            messages.py  the fields of messages
    nul_characters.py  values with U+0000

It is a plug-in: it imports only what docs/internals/adding-a-frontend.md lists.
"""
