"""What operators see of the activity of all sessions (docs/operations/monitoring.md).

reports.py   a Report of this node, joined with those of the others
memory.py    who holds memory

It imports activity, the engine and the state of a session.
"""
