"""The state of a session that each statement reads, and what the session does around a statement."""
