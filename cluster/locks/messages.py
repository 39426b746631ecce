"""Requests between a follower and the leader's lock table. Each names the follower's session."""

from __future__ import annotations

from math import inf

from msgspec import Struct

from phantomdb.cluster.transactions.requests import Method
from phantomdb.core.storage.locks import Mode, Target

LEASE_S = 1.0  # after an answered request, the session's locks last at least so long
CLAIM_TIMEOUTS = 7  # of elections, for which a node tries to claim its sessions' advisory locks


class Begun(Struct, array_like=True, gc=False):
    """The leader's answer to BEGIN."""

    term: int  # the leader's Raft term
    strong: dict[int, int]  # by relation: counts as that many STRONG requests
    has_resumed: bool = False  # the session has the locks and the token of its Resume


class OfOwner(Struct, array_like=True, gc=False):
    """A request about one owner of locks."""

    session: int
    owner: int  # the follower's key for the owner: below 0 for a transaction, above for a client's session


class Who(OfOwner, array_like=True, gc=False):
    """All that the leader needs to know of an owner."""

    party: int  # the key of its client's session; 0: it has none
    age: int
    pid: int


class Enter(Who, array_like=True, gc=False):
    number: int


class Acquire(Who, array_like=True, gc=False):
    target: Target
    mode: Mode
    timeout_s: float  # with 0 the answer says whether it is granted
    keeps: bool  # otherwise it only waits until it could have the lock


class Release(OfOwner, array_like=True, gc=False):
    locks: list[tuple[Target, Mode]] | None  # None: all


class Resume(Struct, array_like=True, gc=False):
    """Takes the place of BEGIN for a node that claims locks."""

    session: int
    token: int
    locks: list[tuple[Who, Target, Mode]]


class Strong(Struct, array_like=True, gc=False):
    session: int
    relation: int


class Weak(Struct, array_like=True, gc=False):
    session: int
    relations: dict[int, int]  # by relation: how many STRONG requests this takes back


BEGIN = Method("locks.begin", int, Begun, timeout_s=1.0)
RESUME = Method("locks.resume", Resume, Begun, timeout_s=1.0)
KEEP = Method("locks.keep", int, bool, timeout_s=inf)  # makes the session's number the token of its node
RENEW = Method("locks.renew", int, bool)
ENTER = Method("locks.enter", Enter, bool)
ACQUIRE = Method("locks.acquire", Acquire, bool, timeout_s=inf)
OUTWAIT = Method("locks.outwait", Acquire, bool, timeout_s=inf)
CANCEL = Method("locks.cancel", OfOwner, bool)  # ends the owner's wait
RELEASE = Method("locks.release", Release, bool)
# From the leader. The follower has to ask for weak locks on the relation from now on, and answers with those it has.
STRONG = Method("locks.strong", Strong, list[tuple[Who, Mode]], timeout_s=inf)
WEAK = Method("locks.weak", Weak, bool)
