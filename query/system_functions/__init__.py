"""The functions that read the session. All others are in query/functions."""
