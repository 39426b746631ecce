"""Fields in Python: what their annotations mean in GraphQL. fields/resolvers.py makes the fields.

types.py          scalars, lists, enums and dataclasses: their types in a schema, and how their values are converted
rows.py           a returned row of a table, which is read again with its relations
annotations.py    from an annotation to one of these
"""
