"""The storage's side of spread tables. It sends no message: a Router does (router.py).

    coordinator   root engine --> routing.py --> rules.py, pages.py, commits.py --> Router
    participant   Router --> participant.py --> the engine of a group, or of the root

A change feed (feed.py) merges the changes of all stores (changes.py). messages.py has the bytes that go between them.
"""
