"""The way from a decoded request to the data, whatever has carried it.

sessions.py      lends a session, and takes it back clean
execution.py     one request in that session: its caller, term, budgets and commit hooks
serial.py        runs short requests one after the other, and commits them in groups
jobs.py          such a request, whose outcome waits for the commits that it has seen
workers.py       the threads
idempotency.py   the receipt of a request with an idempotency key
flows.py         requests whose result comes in pieces
provider.py      what a request needs of the server
"""
