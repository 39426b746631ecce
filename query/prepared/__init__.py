"""Prepared statements, and the prepared queries and changes that they run."""
