"""What a replica does for each message and in each turn. ../replica.py has everything else.

    step() --> turn() --> the node sends the messages of all replicas together --> sent()
"""
from libc.math cimport INFINITY

from time import monotonic


cdef class ReplicaFields:
    """What transactions read of a replica, in a node or in the simulator."""


cdef class ReplicaTurns(ReplicaFields):
    def __cinit__(self):
        self.visible, self.is_due, self.alarm, self._ready, self._paused_until = 0, True, INFINITY, [], -INFINITY

    @property
    def is_paused(self):
        return self.is_paused_at(monotonic())

    cdef bint is_paused_at(self, double now) except -1:
        return now < self._paused_until and self._paused_term == self.raft.term

    cdef int step(self, message) except -1:
        if not (self.is_installing or self.failure is not None or (self.is_frozen and self._has_entries(message))):
            try:
                # Read the clock after receiving: the leader lease must not start before the leader sent the message.
                self.raft.step(message, monotonic())
            except self._store_errors as error:
                self.failure = error
            self.is_due = True
        return 0

    cdef object turn(self):
        """Takes a turn of Raft. The caller sends the messages and then calls sent(), or ends the replica if it has a
        `failure`."""
        try:
            if self.failure is None:
                return self.take_turn()
        except self._store_errors as error:
            self.failure = error
        return self._last_turn()

    cdef object take_turn(self):
        raft, log, replica = self.raft, self.log, self.log.replica
        self.is_due, self.lease_until = False, 0
        replica.rearm_wake_fd()                             # commits from now on wake the loop again
        if raft.leading is not None:
            replica.set_paused(not raft.accepts)            # before a transferee is told that it has all
        turn = raft.turn(now := monotonic())
        committed = turn.committed
        awaits_disk = raft.awaits_disk                      # perhaps for a sync that has ended during the turn
        if awaits_disk or log.written > log.synced:
            self.syncs.request(awaits_disk)
        if (leading := raft.leading) is not None:
            self.lease_until = 0 if self.is_paused_at(now) else raft.lease_until
            if not self.lease_until:
                replica.lease(0)                            # before a message gives the lease away
            self.commit_times.note(raft.term_index.newest.last, committed)
            self.alarm = leading.overdue_at
        elif turn.role_changes:
            self.commit_times.forget()
            self.alarm = INFINITY
        # Commit before others hear of it: a client that reads it there must also find it here, under the lease.
        if committed > self.visible:
            log.commit(committed)
            self.visible = committed
        return turn

    cdef bint sent(self, turn) except -1:
        """Completes a turn whose messages have been sent. Returns whether `is_leading` has changed."""
        cdef bint was_leading = self.is_leading
        raft = self.raft
        if self.lease_until:
            self.log.replica.lease(self.lease_until)        # after all that was committed is visible
        if turn.role_changes or (raft.vote_floor[0] and raft.is_recovering != self._is_recovering):
            self._log_changes(turn)
        if turn.reads or self._ready:
            self._answer_reads(turn)
        if turn.behind or self._arrived is not None:
            self._tend_checkpoint(turn.behind)
        self.is_leading = (leading := raft.leading) is not None and self.visible >= leading.first
        return self.is_leading != was_leading
