"""The limit of a text's length, for functions whose result can be far longer than their arguments."""

from __future__ import annotations

from phantomdb.core._ext.support import INLINE_LENGTH_MAX, require_thread
from phantomdb.query.errors import ProgramLimitExceeded

LENGTH_MAX = 0x3FFFFFFF  # bytes; PostgreSQL's limit
TEMPLATE_MAX = 200  # characters of a template that an inline run reads or fills in, letter by letter


def limited(length: int) -> int:
    """Returns `length`. Raises ProgramLimitExceeded if it is more than a text may have, and WouldBlock if it
    is too long for an inline run."""
    if length > INLINE_LENGTH_MAX:
        require_thread()
    if length > LENGTH_MAX:
        raise ProgramLimitExceeded("requested length too large")
    return length


def admit_template(length: int) -> None:
    """Raises WouldBlock in an inline run if a template of this length would take long."""
    if length > TEMPLATE_MAX:
        require_thread()
