"""LISTEN and NOTIFY.

    NOTIFY --> a write of its transaction (messages.py) --> commit --> the change feed --> listeners (hub.py)

So a notification is sent if and when its transaction commits, in the order of commits, and on every node of a cluster.
"""
