"""The two executors of plans: by rows, and vectorized by DuckDB, with the column copies that DuckDB reads."""
