"""MongoDB's wire protocol over the document frontend: PyMongo and the drivers of other languages are clients.

    messages.py       commands and answers as bytes
    command.py        one command: its name, its collection, its options
    connection.py     one client: its login, and where each of its commands runs
    failures.py       errors as answers
    node.py           what a connection asks of its server: the leader, receipts
    context.py        the session and the collections that a command uses
    shared.py         what outlives a connection, until it expires
    sessions.py       a client's numbered writes and transactions
    cursors.py        documents that a client fetches in batches
    collections.py    commands about the documents of a collection
    cached_finds.py   find_one() by _id, when it is repeated
    changes.py        commands that change them
    many.py           changes of several collections in one
    definitions.py    commands about databases, collections, indexes
    profile.py        the command profile
    server.py         commands about the server

A command is a document, `{"find": "item", "filter": {"price": 5}, "$db": "shop"}`, and so is its answer. An unknown
command or option is an error that names it.
"""
