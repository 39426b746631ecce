"""The functions that read the catalog or the session. All others are in query/functions."""
