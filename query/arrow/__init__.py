"""Conversions between our values and Arrow's columns, for results and for the vector executor.

values.py    the Arrow form of each type, value by value
columns.py   whole columns, with fast paths, and the form that users get
rows.py      rows as a table
results.py   results that consist of batches; kept.py holds these within the budget of memory

It imports values, functions and memory, and nothing that plans or runs a statement.
"""
