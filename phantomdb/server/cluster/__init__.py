"""A server as one of several that hold the same database: docs/cluster.md.

    home.py      the server's database, which may be closed and opened again while the server runs
    member.py    its consensus, who may read and write here, and the members of the cluster
"""
