"""The vector executor: statements over whole tables, as SQL for DuckDB over columns."""
