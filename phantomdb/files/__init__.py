"""Import of files into tables, and export of tables and queries to files.

Stands on query/loading. No frontend imports this package: SQL's COPY and read_file() reach it as the service "files".
"""
