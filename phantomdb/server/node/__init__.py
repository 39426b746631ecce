"""The database over ZeroMQ's protocol, for phantomdb.connect() and any other client: docs/reference/protocol.md.

    loop.py    sockets and frames: one thread reads for all connections
    server_state.py  what the connections share
    dispatcher.py  where a request runs, whatever its protocol: inline in that thread, or as a job (../requests/)
    changes.py, brief_waits.py, across_nodes.py   what an inline request may wait for: its commit, a row, other nodes
    calls.py, session_calls.py   the calls, wherever they run; those of SQL are in ../_ext/statement_calls.pyx
    call_jobs.py   the calls that run in turn
    frontend_calls.py  the call that reaches any installed frontend
    gate.py    the server's key, for encrypted connections
    peer.py    one connection: its session, its transaction, its requests
    heartbeats.py  whether its client still lives
    placement.py whether its calls may run at this node
    sessions.py  the sessions that outlive connections
    receipts.py  ... and how their calls take effect once; receipt_store.py has the receipts of all protocols
    unreadable.py  its messages that are damaged or too large
    mongo/     a connection that speaks MongoDB's protocol instead, or a plug-in's (plugins.py)
    hosting.py the server as such a plug-in sees it
    shared.py  the process that serves a folder to the programs of one machine

The way from a socket to an answer is compiled, through a thread too: protocol/_ext/ has the bases of these classes.

This package imports no web server.
"""
