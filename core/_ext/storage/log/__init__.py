"""The write-ahead log: writing, reading, recovery and repair."""
