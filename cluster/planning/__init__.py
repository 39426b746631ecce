"""What the planner knows of sharded tables.

trips.py         which groups an access asks, and what that costs
equalities.py    the values of hashed columns that conditions imply
confinement.py   a query confined to one tenant

It imports query/, and nothing else of the cluster.
"""
