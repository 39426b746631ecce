"""A real PostgreSQL, its protocol, and statements to compare answers with."""
