"""The errors of a request that has committed in part. A client that sent it again would do that part twice."""

from __future__ import annotations

from phantomdb.core.errors import PhantomError, RetryableConflict
from phantomdb.core.storage.transactions import CONCURRENT_UPDATE
from phantomdb.query.errors import QueryError
from phantomdb.query.sqlstates import sqlstate_of

_PASSING = ("08003", "40001", "53000", "57P03")  # SQLSTATEs after which clients try again
_INTERRUPTED = "57000"  # not 08007 or 40003: drivers repeat those too, or their whole classes
# Moves, splits and lost leaders are conflicts too. Only their texts tell them from these, also between nodes.
_SERIALIZATION_FAILURES = (RetryableConflict.advice, CONCURRENT_UPDATE)
_ADVICE = (
    "the request has failed after a COMMIT; what it has committed stays, so run it again only if it can continue from "
    "there"
)


def note_partial_commit(error: PhantomError, isolation: str = "read committed") -> None:
    """Takes from the error whatever invites a retry, except a SQLSTATE that PostgreSQL would give too. `isolation` is
    the level of the transaction that has failed."""
    if error.is_partly_committed:
        return
    if not isinstance(error, QueryError) and (error.retry or sqlstate_of(error) in _PASSING):
        is_serialization_failure = isolation != "read committed" and str(error) in _SERIALIZATION_FAILURES
        if sqlstate_of(error) in _PASSING and not is_serialization_failure:
            vars(error)["sqlstate"] = _INTERRUPTED
        error.args = (f"{_ADVICE}. The cause: {str(error).partition('; ')[0]}",)
    error.retry, error.is_partly_committed = False, True
