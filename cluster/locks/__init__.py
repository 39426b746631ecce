"""Locks for the transactions of all nodes. The root's leader has the only lock table, so it finds every deadlock.

    a follower                                                       the root's leader
    remote.py        its term, which is a session with the leader    sessions.py   the sessions and their leases
    remote_table.py  asks for its statements        --messages.py--> granting.py   takes locks for them, as for workers
                     notes weak locks on tables     <--------------- strong.py     collects these before a strong lock
                                                                     claims.py     advisory locks between two sessions

The session ends with the leader's term or with the connection between the two, and the follower's own term ends with
it: all its clients then lose what they would lose at a leader that steps down. The leader frees the locks only when the
session's lease has run out, and the follower renews that lease before it acts. Unless it trusts its clock
(`lease_reads`), it does so before each call of a client while it has advisory or explicit locks.

Locks on rows are not here: they are intents, kept with their rows (core/storage/sharding/remote_intents.py).
"""
