"""Bulk loading: batches of columns, from a data frame or a reader of files, become the rows of a table.

Opens no file of a user: see files.py. Stands above tables, executors and sessions.
"""
