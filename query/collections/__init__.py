"""The collection store: documents as rows, for any language of documents. It knows no language's filters or errors.

paths.py      conditions on fields, and an access path: ranges of the keys of a table or index
choice.py     the cheapest access path for conditions on fields and a sort
rows.py       reads and writes the rows of one table; guarded.py: under a role's policies
search.py     the interface by which the library searches documents for words and vectors
sizes.py      how many bytes the rows and their indexes take

It imports sessions and what is below that.
"""
