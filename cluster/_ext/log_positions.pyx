"""The positions in a replica's log, which each turn reads several times. ../store_log.py has everything else."""
from libc.stdint cimport int64_t

cdef enum:
    STATE_BYTES = 8                  # what a saved state counts in `written`


cdef class LogPositions:
    @property
    def start(self):
        return self.replica.start

    @property
    def last(self):
        return self.replica.last

    @property
    def written(self):
        return self._written_before + <int64_t> self.replica.written + self._saves * STATE_BYTES

    @property
    def synced(self):
        if self._saves_synced == self._saves:               # no thread is saving, and only the caller's would begin
            return self.on_disk()
        with self._mutex:
            return self.on_disk() if self._unsaved_from is None else min(self.on_disk(), self._unsaved_from)

    cdef object on_disk(self):
        return self._written_before + <int64_t> self.replica.synced + self._saves_synced * STATE_BYTES

    def has_unsaved_state(self):
        return self._unsaved_from is not None
