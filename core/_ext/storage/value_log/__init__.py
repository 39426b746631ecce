"""Files for large values, so that compaction moves only pointers."""
