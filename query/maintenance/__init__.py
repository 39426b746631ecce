"""Maintenance that runs in a session: ANALYZE, and the rebuilding of keys in an outdated format.

It imports sessions and what is below that.
"""
