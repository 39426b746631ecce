"""Key ranges that are known to be empty, so that readers can skip them."""
