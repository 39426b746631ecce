"""The SQL frontend: PostgreSQL's dialect, read by its own parser, compiled to plans of core."""
