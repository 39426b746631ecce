"""Fields in Python: what their annotations mean in GraphQL. fields/resolvers.py makes the fields.

types.py          scalars, lists, enums, models and dataclasses: their types in a schema, and the way of their values
rows.py           a returned row of a table, which is read again with its relations
unions.py         a result that is one of several records or rows
inputs.py         the arguments and columns of a call, and their refusal

An App derives them from its functions (phantomdb/app/fields).
"""
