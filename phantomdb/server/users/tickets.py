"""A request of a user, from its admission until its answer has been sent.

    head --> admitted: counted, and one of --user-threads --> body --> decoded --> run, run, ... --> answer sent
             '----------------------------------------- Ticket ----------------------------------------------'

So a user who is refused costs no reading and no decoding, and only a few bodies and answers of one user are in memory.
The decoding and all operations of a batch share the ticket's budgets. A stream gives its ticket back when it begins;
each further piece gets one of its own.
"""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar
from typing import TYPE_CHECKING

from phantomdb.query.support.budgets import Budget

if TYPE_CHECKING:
    from phantomdb.server.users.allowances import Allowance


class Ticket:
    """The budget of one request of a user. It is for the event loop. `end` is the result of Allowance.begin()."""

    def __init__(self, allowance: Allowance, end: Callable[[], None], memory_bytes: int) -> None:
        self.allowance, self._end = allowance, end
        self.budget = Budget(memory_bytes)
        self.worked_s = 0.0
        self.is_closed = False
        self._holders = 1  # the request, and each thread that still works for it

    def hold(self) -> None:
        """Keeps the user's thread taken until release(), also after close(): not all work stops when it is told to."""
        self._holders += 1

    def charge(self, worked_s: float) -> None:
        self.worked_s += worked_s
        self.allowance.charge(worked_s)

    def release(self, worked_s: float = 0.0) -> None:
        self.charge(worked_s)
        self._holders -= 1
        if not self._holders:
            self._end()

    def close(self) -> None:
        """The request has ended. It may be called more than once."""
        if not self.is_closed:
            self.is_closed = True
            self.release()


TICKET: ContextVar[Ticket | None] = ContextVar("ticket", default=None)  # in the task of a request


def open_ticket() -> Ticket | None:
    """The ticket of the calling task, unless it has been closed."""
    ticket = TICKET.get()
    return None if ticket is None or ticket.is_closed else ticket
