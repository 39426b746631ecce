"""The engine: commits in one order, reads at a timestamp, scans, and the change feed."""
