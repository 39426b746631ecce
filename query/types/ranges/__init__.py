"""Ranges as programs and frontends see them. query/library/types/ranges/ has the data types.

interface.py   what a range type tells of itself
syntax.py      the text of a range
values.py      the classes Range and Multirange
"""
