"""Commits that wait for a majority. No Python names: the engine calls it from C."""
