"""The data types that every database has: numbers, texts, times, JSON, arrays and records.

Each module registers its types, and query/types/index.py says which. The room may import those up to functions.
"""
