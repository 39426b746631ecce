"""Rows that a statement must hold: in memory while the budget has room, and then in temporary files."""
