"""Reading in key order: merging sources, and skipping deleted ranges."""
