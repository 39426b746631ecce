"""/rows: a table, a view or a collection as a grid of texts, page by page, and edits of single rows.

    operations.py    the routes, and the detection of conflicts
    messages.py      what they take and give
    tables.py        tables and views, by SQL
    collections.py   collections, by the document frontend

A client such as the console sends names and texts. It writes no statement and converts no value, so nothing is lost in
its own types.
"""
