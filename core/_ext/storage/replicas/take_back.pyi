"""Removes uncommitted entries from the memtables. No Python names: replication.pyx calls it from C."""
