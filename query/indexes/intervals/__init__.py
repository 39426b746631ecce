"""The index method for overlaps, behind USING gist and spgist and behind every exclusion constraint.

classes.py        the base of the operator classes, which turn values into intervals of integers
method.py         the method: entries, searches, and the keys that an exclusion constraint relies on
declarations.py   which exclusion constraints may be declared

query/_ext/rows/interval_grid.pyx says where an interval has its entries, and finds those that overlap another.
"""
