"""The LSM tree: views of memtables and levels, compaction, and tables that come from outside."""
