"""Ranges and multiranges.

algebra.py      sets of values as lists of spans: what the operators compute
subtypes.py     the values at the bounds: how they are read, written and compared
data_types.py   the types, which store a value as its canonical text
functions.py    constructors, operators, functions and aggregates. The registry loads this module, which loads the rest.
user_types.py   the types of CREATE TYPE ... AS RANGE
"""
