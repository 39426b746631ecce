"""Reads and writes the entries of a replicated engine. No Python names: replication.pyx calls it from C."""
