"""The write-ahead log. No Python names: the engine calls it from C, and tests and tools use log_probe."""
