"""Commit pipelining with speculative reads (Johnson et al., "Aether", 2010): the thread that has logged a commit runs
the next transaction instead of waiting for the disk, and that transaction sees the commit.

    log      ... c1 | c2  c3  c4           c2 to c4 are validated, logged and in the memtables
                    '-- visible_ts         all other readers and all feeds stop here
    the next transaction reads at c4, so it cannot conflict with c2 to c4; its result is shown once c4 is durable

The log has one order, so a commit is durable only if all that it has read is. A lost commit takes the later ones along.
"""
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core.errors import CommitUnknown, NotLeader

from phantomdb.core._ext.storage.engine cimport DURABILITY_COMMIT, Engine, read_key
from phantomdb.core._ext.support cimport (FAILED, NO_OFFSET, fail, load_u32, load_u64, mutex_lock, mutex_unlock,
                                          raise_status)


cdef void move_snapshot(Engine engine, uint64_t old, uint64_t new) noexcept:
    cdef size_t i
    mutex_lock(&engine.snapshot_mutex)
    for i in range(engine.snapshot_count):
        if engine.snapshots[i] == old:
            engine.snapshots[i] = new
            break
    mutex_unlock(&engine.snapshot_mutex)


cdef class Speculation:
    """The stub says what the methods do."""

    cdef Engine engine
    cdef uint64_t timestamp              # of the newest commit that the result depends on; 0: that is durable
    cdef uint64_t end_lsn                # of its own commit; 0: there is none that awaits finish_commits()
    cdef uint32_t cuts                   # of the log, before the commit at `timestamp` was seen

    def __init__(self, Engine engine not None):
        self.engine = engine

    def read_ahead(self, TransactionCore core not None, bytes guard not None):
        cdef Engine engine = self.engine
        cdef uint64_t visible_ts = core.snapshot_ts, logged_ts = 0
        if engine.durability != DURABILITY_COMMIT or self.end_lsn or core.has_read or core.intents != NULL:
            return
        engine.lock_commits()
        if (engine.last_ts > visible_ts and not (engine.frozen or engine.has_rules or load_u32(&engine.failed))
                and engine.check_usable() == 0 and engine.check_term(core.term) == 0):
            logged_ts, self.cuts = engine.last_ts, engine.log.cuts
        mutex_unlock(&engine.commit_mutex)
        # No version above an open snapshot that is visible can be dropped, so the old one protects both reads.
        if logged_ts and (read_key(engine, guard[0], guard[1:], logged_ts)
                          == read_key(engine, guard[0], guard[1:], visible_ts)):
            move_snapshot(engine, visible_ts, logged_ts)
            core.snapshot_ts = self.timestamp = logged_ts

    def log_commit(self, TransactionCore core not None):
        cdef uint32_t cuts
        if self.end_lsn or self.engine.durability != DURABILITY_COMMIT:
            return False
        core.require_open()
        cuts = load_u32(&self.engine.log.cuts)
        if (position := log_commit(core)) is None:
            return False
        self.cuts, (self.timestamp, self.end_lsn) = cuts, position
        core.finish(TRANSACTION_COMMITTED)
        return True

    @property
    def has_commit(self):
        return self.end_lsn != 0

    @property
    def is_settled(self):
        return self.end_lsn == 0 and (self.timestamp == 0 or self.is_durable())

    cdef bint is_durable(self) noexcept:
        """After a cut another commit may stand at the timestamp. A single server's log is never cut."""
        return load_u64(&self.engine.visible_ts) >= self.timestamp and (
            self.engine.quorum == NULL or (self.engine.is_usable and load_u32(&self.engine.log.cuts) == self.cuts))

    cdef object loss(self):
        """The error for a result that has only read the commits that have failed."""
        if self.engine.quorum != NULL:
            return NotLeader("the leader was lost before the commits that the request has read had a majority")
        try:
            raise_status(fail(FAILED, NULL, NULL, <uint64_t> NO_OFFSET))
        except Exception as error:
            return error


def settle(list speculations not None):
    cdef Speculation one, last = None
    cdef uint32_t count = 0
    cdef uint64_t settled_ts = 0
    cdef list errors = []
    failure = None
    for one in speculations:
        if one.end_lsn:
            last, count = one, count + 1
    if last is not None:
        try:
            finish_commits(last.engine, last.timestamp, last.end_lsn, count)
            settled_ts = last.timestamp
        except Exception as error:
            failure = error
    for one in speculations:
        if failure is None and one.timestamp > settled_ts and not one.is_durable():     # another thread's commit
            try:
                one.engine.await_durable(one.timestamp)
            except Exception as error:
                failure = error
        if one.timestamp == 0 or one.is_durable() or (one.timestamp <= settled_ts and one.cuts == last.cuts):
            errors.append(None)
        elif not one.end_lsn:
            errors.append(one.loss())
        elif one is last:
            errors.append(failure)
        else:                            # a cut may have spared it
            errors.append(CommitUnknown(str(failure)) if isinstance(failure, CommitUnknown) else CommitUnknown())
        one.timestamp = one.end_lsn = 0
    return errors
