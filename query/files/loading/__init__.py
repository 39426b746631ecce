"""Writes batches of rows into a table."""
