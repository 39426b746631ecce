"""The limit of a text's length, for functions whose result can be far longer than their arguments."""

from __future__ import annotations

from phantomdb.core.errors.statements import ProgramLimitExceeded

LENGTH_MAX = 0x3FFFFFFF  # bytes; PostgreSQL's limit


def limited(length: int) -> int:
    """Returns `length`. Raises ProgramLimitExceeded if it is more than a text may have."""
    if length > LENGTH_MAX:
        raise ProgramLimitExceeded("requested length too large")
    return length
