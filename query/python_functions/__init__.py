"""Functions of the program in SQL: Database.create_function() and create_aggregate().
docs/guides/python-in-sql.md is the manual.

annotations.py     the types of a function, from its annotations
validation.py      pydantic, for annotations that say more than a type; validated.py wraps a function for SQL in it
special_types.py   the plain types behind pydantic's own, such as str for EmailStr
versions.py        a digest of a function's code, for indexes
registered.py      the functions of one database; they live in memory, and the catalog knows nothing of them
registration.py    changes them while sessions run
unset.py           the value of an input that a request has left out
calls.py           what the executors call; results.py checks what comes back, and batches.py speaks Arrow

How a plan names such a function is in query/functions/python_declarations.py. No room of query/ imports this one: the
registry of functions gets calls.py as a service. It may import plans, the catalog, rights and the engine.
"""
