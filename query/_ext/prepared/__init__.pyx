"""What each run of a prepared statement repeats: its tests of the session, its read or change, and its result."""
include "changes.pyx"
include "statements.pyx"
