"""The index of range tombstones. Nothing here is called from Python."""
