"""The exceptions by which a fast path hands its call to the general path, which converts a value or words the error.

A fast path catches these and the database's own errors (query/prepared/statements.py has the list). It never
catches a plain TypeError, ValueError, LookupError or AttributeError: those are faults, and a test must see them.
"""

class GiveUp(Exception):
    """The fast path cannot do this. What it has written is undone."""

class WouldBlock(GiveUp):
    """An inline run would wait, take long or have an effect that cannot be undone. It is repeated in a thread."""

class OutOfTime(GiveUp):
    """A direct run has outlasted statement_timeout, which only the session can report."""

class WrongType(GiveUp, TypeError):
    """A codec does not take a value of this class. Outside a fast path it is the TypeError that programs know."""

class WrongValue(GiveUp, ValueError):
    """The same for a ValueError."""
