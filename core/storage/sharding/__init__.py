"""The storage's side of hash partitioning. It sends no message: a Router does (router.py).

    coordinator   root engine --> routing.py --> rules.py, pages.py, commits.py --> Router
    participant   Router --> participant.py --> the engine of a group, or of the root

delegation.py lets the nodes of the groups stage a large transaction's writes.
A change feed (feed.py) merges the changes of all stores (changes.py). messages.py has the bytes that go between them.

The top 16 bits of a key's hash are its *hash prefix*, and the top 5 bits its *hash slot*. A group owns a run of the 32
hash slots. Here `hash_slots` is a set of them, with a bit for each.
"""
