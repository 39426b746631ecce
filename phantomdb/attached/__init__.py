"""Several processes on one database. The *owner* has it open. A *worker* reads it in place, and commits through the
owner (docs/internals/workers.md).

    the owner                                                    a worker
    sharing.py     its store, which others can read              store.py      a store over the owner's memory and files
    owner.py       its workers, and their end                    database.py   the Database over that
    session.py     what it holds for one   <--- messages.py ---> link.py       its connection, and its reports
                                                                 asking.py     the lock table as it sees it
    sequences.py, feeds.py, activity.py, large_commits.py        both sides of each

Validations, commits and views go through protocol/_ext/attached/, and need no Python code in the owner. Locks come
from the service that also answers the followers of a cluster (cluster/locks/granting.py).
"""
