"""EXPLAIN: plans as people and tools read them."""
