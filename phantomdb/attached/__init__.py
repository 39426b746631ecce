"""Several processes on one database. The *owner* has it open. A *worker* reads it in place, and commits through the
owner (docs/internals/workers.md).

    the owner                                                    a worker
    sharing.py     its store, which others can read              store.py      a store over the owner's memory and files
    owner.py       its workers, and their end                    database.py   the Database over that
    session.py     what it holds for one   <--- messages.py ---> link.py       its connection, and its reports
    granting.py    its locks, from term to term                  asking.py     the lock table as it sees it
                                                                 terms.py      its term, which follows the owner's
    sequences.py, feeds.py, activity.py, large_commits.py        both sides of each
    routing.py                                                   the same, for other nodes and groups in a cluster

Validations, commits and views go through protocol/_ext/attached/, and need no Python code in the owner. Locks come
from the service that also answers the followers of a cluster (cluster/locks/granting.py).
"""
