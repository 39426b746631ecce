"""The fields of a session that each direct run reads, and what the run adds to the session's statistics."""
include "statement_statistics.pyx"
include "backend_runs.pyx"
include "session_fields.pyx"
