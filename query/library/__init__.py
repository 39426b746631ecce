"""PostgreSQL's functions, the special types, text search, and their index methods."""
