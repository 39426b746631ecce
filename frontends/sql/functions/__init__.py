"""PostgreSQL's functions that read the catalog or other sessions, or that run a text of SQL.

A stored view, default or policy may call them in any language, so the registry finds them by the service "functions".
"""
