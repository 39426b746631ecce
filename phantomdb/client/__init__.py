"""Databases in another process, by the API of phantomdb.open(): connect() in database.py.

    connection.py   one connection: calls and their answers
    folder.py       the server of a folder, found or started
    database.py     the API of open(), over connections
    documents.py    collections and cursors

docs/protocol.md specifies what is sent, and phantomdb/protocol has what the server shares of it.
"""
