"""The fields of a session that each direct run reads, and what the run adds to the session's statistics."""
