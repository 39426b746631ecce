"""What a follower asks of the leader's locks. Each request names the follower's session."""

from __future__ import annotations

from math import inf

from msgspec import Struct

from phantomdb.cluster.transactions.requests import Method
from phantomdb.core.activity.advisory_locks import Key

LEASE_S = 1.0  # after an answered request, the session's locks last at least so long


class OfOwner(Struct, array_like=True, gc=False):
    """An owner is a transaction with row locks, or a client's session with advisory locks."""

    session: int
    owner: int


class Lock(OfOwner, array_like=True, gc=False):
    age: int
    key: bytes
    timeout_s: float
    keeps: bool  # otherwise it only waits for its turn


class AdvisoryLock(OfOwner, array_like=True, gc=False):
    key: Key
    is_shared: bool
    is_local: bool
    timeout_s: float | None


class AdvisoryUnlock(OfOwner, array_like=True, gc=False):
    key: Key
    is_shared: bool


class AdvisoryUnlockAll(OfOwner, array_like=True, gc=False):
    are_local: bool | None


OPEN = Method("locks.open", int, int, timeout_s=1.0)  # the answer is the leader's term
RENEW = Method("locks.renew", int, bool)
LOCK = Method("locks.lock", Lock, bool, timeout_s=inf)
UNLOCK = Method("locks.unlock", OfOwner, bool)
CANCEL = Method("locks.cancel", OfOwner, bool)  # ends the owner's wait
ADVISORY_LOCK = Method("locks.advisory_lock", AdvisoryLock, bool, timeout_s=inf)
ADVISORY_UNLOCK = Method("locks.advisory_unlock", AdvisoryUnlock, bool)
ADVISORY_UNLOCK_ALL = Method("locks.advisory_unlock_all", AdvisoryUnlockAll, bool)
