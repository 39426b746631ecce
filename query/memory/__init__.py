"""Work on more rows than memory may hold, within the claims of query/memory_account.py.

The room may import the extensions for rows, and what stands below them.
"""
