"""The aggregates that users define.

definitions.py    CREATE AGGREGATE
support.py        calls of an aggregate's functions, which may be built in
folding.py        runs an aggregate over rows, for query/functions/routines.py
"""
