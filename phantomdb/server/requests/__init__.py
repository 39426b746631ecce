"""The way from a decoded request to the data, whatever has carried it.

sessions.py      opens a session, or lends one and takes it back clean
jobs.py          a request, whose outcome may wait for the commits that it has seen
serial.py        runs short jobs one after the other, and commits them in groups
workers.py       the threads
leases.py        what is kept between the requests of a client without a connection

For HTTP:

flows.py         its job, whose result a task awaits, whole or in pieces
execution.py     the job's work in a session: its caller, term, budgets and commit hooks
transactions.py  those that span requests
idempotency.py   the receipt of a request with an idempotency key
provider.py      what these need of the server
"""
