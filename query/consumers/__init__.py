"""Consumers: change streams whose position is stored in the database.

    positions.py    creates, moves, drops and lists them, in the caller's transaction; SQL has a function for each
    stream.py       the stream that begins at a stored position
    tables.py       the tables that it follows, by their names
    batches.py      what it delivers, also over a connection

core/storage/consumers.py has the stored form, and keeps the versions from which the feed is read.
"""
