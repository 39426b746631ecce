"""Runs PostgreSQL's own tests on PostgreSQL and on `phantomdb serve`, and compares the answers
(docs/reference/conformance.md).

sources.py       fetches the tests; none of their files is kept in this repository
servers.py       the servers                     link.py        a connection to one
scripts.py       splits a script as psql does    regression.py  runs a script of src/test/regress
specs.py         reads a spec                    isolation.py   judges a spec of src/test/isolation
permutations.py  plays its steps on one server   comparison.py  compares two answers
known.py         the list of what differs        runner.py      runs either kind
"""
