"""Column copies: derived copies of tables in DuckDB's own storage, brought forward by what changed."""
