"""A server's part in the groups of sharded tables, above cluster/groups/.

sharding.py      `cluster shard`: makes the groups, and moves the declared tables into them
restoring.py     a backup goes into a new cluster
status.py        which node holds and leads what, and what may fail; metrics.py has that for /metrics
"""
