"""The registry of functions, which finds the one that a call means, and the functions that plans themselves need:
comparisons, conditions, arithmetic, aggregates, windows, and the operators of texts, dates, arrays and JSON.

All others are in query/library/. The room may import values, types and what stands below them.
"""
