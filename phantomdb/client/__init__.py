"""Databases in another process, by the API of phantomdb.open(): connect() in database.py.

    values.py       values and messages as bytes (MessagePack)
    errors.py       errors as messages
    frames.py       ZeroMQ's wire protocol on plain sockets
    connection.py   one connection: calls and their answers
    folder.py       the server of a folder, found or started
    database.py     the API of open(), over connections
    documents.py    collections and cursors

docs/protocol.md specifies what is sent.
"""
