"""Entries of a replicated log on their way between nodes. No Python names: replication.pyx calls it from C."""
