"""Rows: their format and their readers, and the operators, aggregates and windows of the row executor."""
