"""Prepared statements: what a frontend keeps of a statement, so that a repeated run skips the session's general path.

statements.py   a prepared statement, and its direct run
plans.py        prepares a bound plan; changes.py: a change; control.py: BEGIN, COMMIT and ROLLBACK
parameters.py   tests the parameters of a run; needs.py: what only the session can compute
fallbacks.py    the errors after which the session takes over

It imports sessions and what is below that.
"""
