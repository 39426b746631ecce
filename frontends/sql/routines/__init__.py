"""Functions, procedures, triggers and DO, in LANGUAGE sql and plpgsql.

definitions.py, triggers.py     CREATE, ALTER and DROP; replacing.py: what follows when a function changes
calls.py, overloads.py          a call in a statement; bodies.py: the stored text of a function
inlining.py                     calls that a plan does better without
cursors.py                      the cursors of PL/pgSQL; transactions.py: its COMMIT and ROLLBACK
checks.py                       INTO STRICT, and the checks that the settings `plpgsql.*` switch on
aggregates/                     CREATE AGGREGATE, and the folding of rows
operators/                      CREATE OPERATOR, and such operators in expressions
run.py                          runs a routine: parse.py reads its body, statements.py makes steps of it
embedded.py                     the SQL in a body, planned once; frame.py: its variables; dynamic.py: EXECUTE

What each call, statement and assignment repeats is compiled, in ../_ext/.
"""
