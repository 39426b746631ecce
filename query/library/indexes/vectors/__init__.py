"""The index method behind USING hnsw and USING ivfflat: short codes of vectors, in lists under centres.

    list entry   index | centre | row key    ->  the code of the row's vector (vector_codes.pyx)
    pointer      index | POINTERS | row key  ->  centre, and the square of the vector's distance from the nearest

A search computes a lower bound of the distance from each code in the nearest lists. The executor reads rows in the
order of these bounds, until none is left that could be among the best.

Centres come in sets. A set never changes and an entry never moves, so writers share no key. As the table grows, a
writer adds a better set for the rows to come, and a search looks into all sets.

classes.py      the operator classes
centres.py      a set of centres, and its keys
training.py     how a set is made from a sample of the rows
entries.py      the entries of a row, and when a new set is due
ranking.py      the search
method.py       what planning and the catalog ask of the method
documents.py    the same over a field of documents
"""
