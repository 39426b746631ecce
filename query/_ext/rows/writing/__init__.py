"""Writing rows: their keys, index entries, constraints and large values."""
