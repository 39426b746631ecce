"""Cuts the memtables at a position of the log. No Python names: replication.pyx calls it from C."""
