"""Who may read and change what: one set of rules for every language (docs/guides/access.md).

effects.py     whether a statement may write, with the views and policies of any role
past.py        what a role sees of columns and tables that are gone
newer_rights.py the newest rules in a transaction whose snapshot stays
definitions.py which changes of the catalog a role may make; calls.py: what its stored definitions may call
writers.py     the same for a writer's collections and temporary objects
owners.py      the owners of new objects, and OWNER TO
passwords.py   the verifiers of passwords
usages.py      the grants on types and languages
domain_checks.py the function that tests a value against its domains, and the right to them
revocations.py refuses a REVOKE that would not hold
roles.py, grants.py   CREATE ROLE, GRANT and the like, as functions of the catalog

What a role may do in one catalog is in catalog/rights.py, and enforcement/ applies that to statements and rows. This
room imports the catalog, plans and plugins, and knows no session.
"""
