"""Tables partitioned by range, list or hash, as PostgreSQL's schemas declare them.

All rows are stored in the table at the root, so its keys, foreign keys and triggers, and every frontend, work as for
any table. A partition is a view of the rows within its bound, which takes no others. What is defined on a partition
alone is stored in the root, too, limited to these rows.

    tree.py          which partitions a table has
    bounds.py        whether a bound fits beside the others; the condition for the rows of a partition
    routing.py       the partition of a row
    shown.py         a partition as a table, for the system tables and for statements that alter it
    definition.py    attaching, detaching, and keeping all in step with the root
"""
