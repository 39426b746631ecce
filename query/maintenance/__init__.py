"""Maintenance that runs in a session: ANALYZE.

It imports sessions and what is below that.
"""
