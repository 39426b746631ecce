"""What an engine knows of sharded tables (sharding.pxd), for core/storage/sharding/."""
from libc.stdint cimport int64_t, uint64_t
from libc.stddef cimport size_t
from libc.string cimport memset

from phantomdb.core._ext.storage.engine cimport Engine
from phantomdb.core._ext.support cimport (BUSY, CONFLICT, NO_OFFSET, ErrorDetail, error_detail, fail, load_u64,
                                          mutex_lock, mutex_unlock, store_u64)
from phantomdb.core._ext.storage cimport (INTENTS_LOST, MUST_WAIT, NEEDS_GRANT, RULED_BITS, TIMESTAMP_RANGE_SIZE,
                                          Sharding, may_have_rule, note_rule)

TIMESTAMP_RANGE = TIMESTAMP_RANGE_SIZE
STATUSES = {"busy": BUSY, "must wait": MUST_WAIT, "needs grant": NEEDS_GRANT, "intents lost": INTENTS_LOST}


def set_routing(Engine engine not None, routing):
    """Sets the engine's routing; there is no way back."""
    if routing is None:
        raise TypeError("a routing is needed")
    engine.routing, engine.has_router = routing, True


def set_rules(Engine engine not None, list keys not None, changes=None):
    """Tells the engine the keys of all rules. With `changes` from rules_state(), it forgets all others, unless a rule
    has changed since."""
    cdef Sharding *sharding = <Sharding *> engine.sharding
    cdef Sharding found
    cdef bint is_all = changes is not None
    cdef uint64_t expected = changes or 0
    cdef size_t i
    cdef bytes key
    memset(&found, 0, sizeof(Sharding))
    for key in keys:
        note_rule(&found, key, len(key), 0)
    with nogil:
        mutex_lock(&engine.commit_mutex)
        mutex_lock(&engine.snapshot_mutex)                  # under which an attached engine learns of rules
        if is_all and sharding.rule_changes == expected and sharding.rules_ts <= load_u64(&engine.visible_ts):
            for i in range(RULED_BITS >> 3):
                sharding.ruled[i] = found.ruled[i]
            engine.has_rules = found.rule_changes != 0
        elif not is_all and found.rule_changes:
            for i in range(RULED_BITS >> 3):
                sharding.ruled[i] |= found.ruled[i]
            note_rule(sharding, "", 0, engine.last_ts)
            engine.has_rules = True
        mutex_unlock(&engine.snapshot_mutex)
        mutex_unlock(&engine.commit_mutex)


def rules_state(Engine engine not None):
    """(a timestamp since which no rule has changed, a number that grows with each change)"""
    cdef Sharding *sharding = <Sharding *> engine.sharding
    cdef uint64_t changes = load_u64(&sharding.rule_changes)
    return load_u64(&sharding.rules_ts), changes


def may_be_ruled(Engine engine not None, unsigned int number):
    """False if the table or index with this id has never had a rule."""
    return may_have_rule(<Sharding *> engine.sharding, number) != 0


def leads(Engine engine not None):
    """Whether the engine takes commits: it leads, or is not replicated."""
    return engine.quorum == NULL or load_u64(&engine.quorum.term) != 0


def newest_snapshot(Engine engine not None):
    """No snapshot that this engine has given out is newer."""
    return max(load_u64(&engine.visible_ts), load_u64(&(<Sharding *> engine.sharding).known_ts))


def oldest_snapshot(Engine engine not None):
    """The oldest snapshot that is open in this engine; 0: none is."""
    cdef uint64_t oldest = 0
    cdef size_t i
    mutex_lock(&engine.snapshot_mutex)
    for i in range(engine.snapshot_count):
        oldest = min(oldest or engine.snapshots[i], engine.snapshots[i])
    mutex_unlock(&engine.snapshot_mutex)
    return oldest


def keep_versions(Engine engine not None, uint64_t timestamp):
    """Makes compactions keep what snapshots from `timestamp` on need, as far as it is still there; 0: no longer."""
    mutex_lock(&engine.snapshot_mutex)
    (<Sharding *> engine.sharding).kept_ts = timestamp
    mutex_unlock(&engine.snapshot_mutex)


def set_epoch(Engine engine not None, int64_t epoch_ns):
    """Makes the engine stamp its commits by the monotonic clock plus this, whatever the machine's time of day is."""
    store_u64(&(<Sharding *> engine.sharding).epoch_ns, <uint64_t> (epoch_ns or 1))


def conflict_holder():
    """The holder of the conflict that this thread's commit has just met; 0: none."""
    cdef const ErrorDetail *detail = error_detail()
    return detail.offset if detail.status == CONFLICT and detail.offset != <uint64_t> NO_OFFSET else 0


def note_conflict(str message not None, uint64_t holder):
    """Sets the message and the holder (0: none) of the conflict that this thread's commit is about to raise."""
    cdef bytes text = message.encode()
    fail(CONFLICT, text, NULL, holder or <uint64_t> NO_OFFSET)
