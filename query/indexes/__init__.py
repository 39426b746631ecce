"""Indexes. The writer, builds, checks and the planner know an index only by its method.

method.py       IndexMethod, the interface; operator_classes.py fits methods to types
registry.py     the methods by name; loading.py loads them when an index needs them
ordered.py      the ordered and the multi-key method; key_ranges.py matches conditions to their keys
inverted/       the inverted method and its operator classes; intervals/ has the method for overlaps
scoring.py      the index by which a text is scored; query/library/indexes/ has the methods for texts and vectors
layout.py       the entries of one index, as keys and values of the store; keys.py encodes them
access.py       a way to read a table, which a method offers to the planner
conditions.py   the conditions of a query that are about the parts of an index; terms.py, those for ordered keys
formats.py      how an index records the format of its entries

The room may import catalog and what stands below it.
"""
