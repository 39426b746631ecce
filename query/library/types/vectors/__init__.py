"""The extension vector, as pgvector defines it. query/library/indexes/vectors/ has its index.

data_types.py   vector and halfvec
functions.py    their functions, operators and aggregates, and the distances of bit strings
"""
