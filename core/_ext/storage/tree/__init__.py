"""The LSM tree: views of memtables and levels, the choice of versions, and compaction."""
