"""The switch for all fast paths of a database, and the counters of the calls that took a slower way.

Only the slower way counts, so a fast path pays nothing. docs/internals/queries.md describes the paths and the reasons.
"""

from __future__ import annotations

import os
from typing import Literal, get_args

from phantomdb.core.errors import InvalidArgument

SWITCH = "PHANTOMDB_SHORTCUTS"  # a variable of the environment, so that it reaches a folder's server too

Reason = Literal[
    "switched_off",
    "sql_first_run",
    "sql_gave_up",
    "sql_many_rows",
    "sql_indirect",
    "sql_context",
    "row_executor_gave_up",
    "fragment_declined",
    "document_table",
    "document_filter",
    "document_gave_up",
    "server_text",
    "server_statement",
    "server_call",
]


class Shortcuts:
    """Any thread may use it. Raises InvalidArgument if the switch has an unknown value."""

    __slots__ = ("are_on", "counts")

    def __init__(self) -> None:
        value = os.environ.get(SWITCH) or "on"
        if value.lower() not in ("on", "off"):
            raise InvalidArgument(f"{SWITCH} must be on or off, not {value!r}")
        self.are_on = value.lower() == "on"
        self.counts: dict[str, int] = dict.fromkeys(get_args(Reason), 0)

    def missed(self, reason: Reason) -> None:
        """Counts a call that takes a slower way."""
        self.counts[reason if self.are_on else "switched_off"] += 1
