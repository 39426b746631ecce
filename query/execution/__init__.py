"""Runs one bound statement for a session.

session_state.py   what a statement may ask of its session
plan_cache.py      the prepared queries of a database; dependencies.py tells which outlive a definition
queries.py         chooses the executor of a query; sources.py gives the vector executor its tables
statements.py      changes, and statements that lock rows
guarded.py         a statement with the checks and policies of a role
notifications.py   LISTEN and NOTIFY

It imports the engine and the executors. Transactions and retries are above it, in sessions.
"""
