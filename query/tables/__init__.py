"""Rows over the store: keys and records of tables, their indexes and constraints.

The room may import indexes, plugins, memory and what stands below them.
"""
