"""The write-ahead log. No Python names: the engine calls it from C, and tests use probes.log."""
