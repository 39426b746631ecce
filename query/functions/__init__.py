"""Functions and operators of values, by subject; registry.py finds the one that a call means."""
