"""Checks whether the keys of new rows are free; if they come in order, one lookup serves many."""

class FreeKeys:
    """For the rows that one call adds to a table."""
