"""Partitioned tables in SQL; query/catalog/partitions says how they are stored.

clauses.py        PARTITION BY and FOR VALUES
statements.py     PARTITION OF, ATTACH and DETACH, and other definitions that name a partition
rows.py           tableoid, and COPY into a partition
"""
