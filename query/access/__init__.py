"""Who may read and change what: one set of rules for every language (docs/guides/access.md).

rights.py      what a role may do in one catalog: its grants, and which policies apply to it
guard.py       the pass over a bound plan: checks the rights, adds the policies (values.py)
effects.py     whether a statement may write, with the views and policies of any role
executor.py    the executor of a session that is not the admin's: no plan runs without the pass
rows.py        the same rules for frontends that read and write rows one by one
changes.py     the same rules for change feeds; visible_rows.py: for the rows that a commit shows or hides
past.py        what a role sees of columns and tables that are gone
newer_rights.py the newest rules in a transaction whose snapshot stays
reach.py       all that a role can reach, for an operator to review
definitions.py which changes of the catalog a role may make; calls.py: what its stored definitions may call
writers.py     the same for a writer's collections and temporary objects
owners.py      the owners of new objects, and OWNER TO
passwords.py   the verifiers of passwords
privileges.py  the privileges of each kind of object
usages.py      the grants on types and languages
revocations.py refuses a REVOKE that would not hold
roles.py, grants.py   CREATE ROLE, GRANT and the like, as functions of the catalog
"""
