"""Small tools of the query layer that know no table: caches, cancellation, budgets, encodings.

Of query/ the room imports only errors.
"""
