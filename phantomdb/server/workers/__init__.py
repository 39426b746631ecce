"""`phantomdb serve --workers N`: the server's process owns the database, and N more serve its clients.

    the owner                                              each worker
    supervisor.py  starts the workers, and replaces them   process.py     a server over an attached database
    dispatcher.py  accepts, and passes each socket on      passed.py      the sockets arrive as at a listener

    siblings.py    where ../relay.py finds the process that has a request's transaction or result
    node.py        the server's cluster, as a worker sees it
    allowances.py  the limits of each user, counted in the owner
    metrics.py     those of all processes, summed

phantomdb/attached/ has the database's side.
"""
