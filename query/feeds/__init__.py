"""Change feeds: the commits of a database, dealt out to those who follow tables (hub.py) or keys (keys.py).

It imports tables and planning, and knows no session or role: see enforcement/changes.py.
"""
