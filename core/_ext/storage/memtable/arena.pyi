"""The mappings of memtables; nothing public."""
