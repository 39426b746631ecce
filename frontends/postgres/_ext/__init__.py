"""Compiled parts of PostgreSQL's protocol."""
