"""Binds what is particular to json and jsonb."""
