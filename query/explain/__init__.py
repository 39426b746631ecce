"""Plans as trees of texts, for EXPLAIN in any language."""
