"""The groups that hold sharded tables: docs/operations/sharding.md. Each is one more replicated store, on some of the
nodes.

    the root's leader   view.py --> placement.py, balancer.py, admin_commands.py --> map.py, a row of the root
    each node           the map --> manager.py opens and removes replicas (folders.py, stores.py) --> reports.py
    a group's leader    the map --> reconciler.py changes members, and hands over
    a split             the map --> splits.py at each replica --> reports.py --> the map has both halves

To move a replica or a leader, change the map, and nothing else. Each step follows from the map and from what is on
disk, so if a node dies in the middle of a change, its successor continues.
"""
