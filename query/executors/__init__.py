"""The two executors of plans: by rows, and vectorized by DuckDB, with the column copies that DuckDB reads.

It imports planning and changes. Of the engine it knows only host.py; execution/ chooses between the two.
"""
