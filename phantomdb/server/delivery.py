"""How a request ends that was forwarded to another node or worker, and what may follow.

The forwarders only carry bytes, and report a Delivery: relay.py for HTTP, and node/remote_sessions/ for PostgreSQL's
protocol.
"""

from __future__ import annotations

from enum import Enum

from phantomdb.core.errors import CommitUnknown


class Delivery(Enum):
    ANSWERED = "answered"  # the client has the answer, or its beginning
    NOT_SENT = "not sent"  # the other end was not reached, or has declined it without any effect
    UNKNOWN = "unknown"  # it may have run, or may yet

    def must_run_again(self, *, is_idempotent: bool) -> bool:
        """Whether the request still needs an answer, from here or elsewhere. Raises CommitUnknown if it must not be
        repeated. It `is_idempotent` if it cannot write (query/access/effects.py), if it has a receipt, or if it is
        certain not to have committed."""
        if self is Delivery.UNKNOWN and not is_idempotent:
            raise CommitUnknown(LOST)
        return self is not Delivery.ANSWERED


LOST = "the node or worker that had the request was lost before it answered; look whether it has committed"
