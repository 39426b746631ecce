"""Sorted table files: their format, writer and readers, and the cache of their blocks."""
