"""Catalogs, tables and values for tests."""
