"""The lock requests of version 0.2.0, and how their keys stand for targets. That version renews leases and cancels
waits with the same requests as this one."""

from __future__ import annotations

from math import inf

from phantomdb.cluster.locks.messages import OfOwner
from phantomdb.cluster.transactions.requests import Method
from phantomdb.core.catalog.keys import ID_BYTES, ROWS_PREFIX, id_prefix
from phantomdb.core.storage.locks.modes import AdvisoryKey, Mode, Target

_END_OF, _TURN, _ROWS = b"the end of transaction ", b"\xff turn", bytes([ROWS_PREFIX])


def key_of(target: Target, mode: Mode) -> bytes | None:
    """Return the key for a Lock request, which is always exclusive. Return None if an older leader is not asked for
    this kind of lock."""
    match target:
        case "transaction", int(number):
            return _END_OF + b"%d" % number
        case "turn", bytes(key):
            return key + _TURN
        case "row", bytes(key) if mode >= Mode.EXCLUSIVE:
            return key
        case "relation", int(relation) if mode >= Mode.SHARE_UPDATE_EXCLUSIVE:
            return _ROWS + id_prefix(relation)
    return None


def target_of(key: bytes) -> Target:
    """Return the target that a key stands for: the inverse of key_of()."""
    if key.startswith(_END_OF) and key[len(_END_OF) :].isdigit():
        return "transaction", int(key[len(_END_OF) :])
    if key.endswith(_TURN):
        return "turn", key.removesuffix(_TURN)
    if key.startswith(_ROWS) and len(key) == 1 + ID_BYTES:
        return "relation", int.from_bytes(key[1:])
    return "row", key


class Lock(OfOwner, array_like=True, gc=False):
    age: int
    key: bytes
    timeout_s: float
    keeps: bool  # otherwise it only waits for its turn


class AdvisoryLock(OfOwner, array_like=True, gc=False):
    key: AdvisoryKey
    is_shared: bool
    is_local: bool
    timeout_s: float | None


class AdvisoryUnlock(OfOwner, array_like=True, gc=False):
    key: AdvisoryKey
    is_shared: bool


class AdvisoryUnlockAll(OfOwner, array_like=True, gc=False):
    are_local: bool | None


OPEN = Method("locks.open", int, int, timeout_s=1.0)  # the answer is the leader's term
LOCK = Method("locks.lock", Lock, bool, timeout_s=inf)
UNLOCK = Method("locks.unlock", OfOwner, bool)
ADVISORY_LOCK = Method("locks.advisory_lock", AdvisoryLock, bool, timeout_s=inf)
ADVISORY_UNLOCK = Method("locks.advisory_unlock", AdvisoryUnlock, bool)
ADVISORY_UNLOCK_ALL = Method("locks.advisory_unlock_all", AdvisoryUnlockAll, bool)
