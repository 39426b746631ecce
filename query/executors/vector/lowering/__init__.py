"""From a plan to DuckDB's SQL."""
