"""Applies the rights of access/ to the statements and rows of a session that is not the admin's.

guard.py      the pass over a bound plan: checks the rights, adds the policies (values.py)
executor.py   the executor of such a session: no plan runs without the pass
rows.py       the same rules for frontends that read and write rows one by one
changes.py    the same rules for change feeds; visible_rows.py: for the rows that a commit shows or hides
views.py      the plan that reads a view with the rights of a role
routes.py     the tenant to which policies confine a session
reach.py      all that a role can reach, for an operator to review

It imports execution and what is below that.
"""
