"""Aggregation expressions: their compiler, and a module for each family of operators."""
