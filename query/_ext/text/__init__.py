"""Texts that programs send: SQL, GraphQL, CSV, JSON."""
