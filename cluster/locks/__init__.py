"""Locks for the transactions of all nodes. The root's leader has the only tables of locks, so it finds every deadlock.

    a follower's statement --> remote.py, its term --> messages.py --> granting.py at the leader --> the leader's term

A follower holds its locks in a *session* with the leader. The session ends with the leader's term or with the
connection between the two, and the follower's own term ends with it: all its clients then lose what they would lose at
a leader that steps down. The leader frees the locks only when the session's lease has run out, and the follower renews
that lease before it acts.
"""
