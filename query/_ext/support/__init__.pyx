"""The limits of each thread, by which a statement stops in the middle of a long call."""
include "call_checks.pyx"
