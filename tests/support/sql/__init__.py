"""Databases and statements for tests of SQL."""
