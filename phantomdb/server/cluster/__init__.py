"""A server as one of several that hold the same database: docs/cluster.md.

    home.py      opens the server's database, standalone or as a node
    served.py    closes and reopens it while the server runs
    member.py    its consensus, who may read and write here, and the members of the cluster
"""
