"""A database in this process, as `phantomdb.open()` returns it: the store, the query layer and the frontends."""
