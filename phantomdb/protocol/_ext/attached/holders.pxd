# The intents that the owner keeps for the transactions of its workers.
#
# A transaction's requests may come on several channels, even at once if its program is faulty. So whoever uses a holder
# counts itself, and the last user of one that has ended releases its intents.
from libc.stdint cimport uint32_t, uint64_t

from phantomdb.core._ext.storage.engine cimport Engine
from phantomdb.core._ext.support cimport mutex_t
from phantomdb.core._ext.storage.concurrency cimport Intents

cdef struct Watcher:
    int socket                       # gets the transaction's number when the intents end
    Watcher *next

cdef struct Holder:
    Intents *intents                 # constant
    uint64_t worker                  # constant
    uint64_t handle                  # 0: the worker cannot name it any more
    uint64_t number
    uint64_t committed_ts            # not 0: it ends when that is visible
    uint32_t users
    bint has_ended
    bint is_awaited                  # somebody waits for it in the lock table, and watchers must not overtake that one
    Watcher *watchers
    Holder *next

cdef class Holders:
    cdef Engine engine
    cdef mutex_t mutex               # guards the list and its holders; no other lock is taken inside
    cdef Holder *first
    # The holder that a request names, for done(). NULL: there is none, and it was not to be made or memory is short.
    cdef Holder *use(self, uint64_t worker, const Request *request, bint makes) noexcept nogil
    cdef void done(self, Holder *holder) noexcept nogil
    # As done(). The holder ends now, or with `committed_ts` at the end_visible() that finds this timestamp visible.
    cdef void end(self, Holder *holder, uint64_t committed_ts) noexcept nogil
    cdef void end_visible(self) noexcept nogil
    # Ends all holders of a worker, and forgets that `socket` watches others.
    cdef void end_worker(self, uint64_t worker, int socket) noexcept nogil
    # Follows a change of the number in the intents, and wakes those who watch the old one.
    cdef void renumber(self, Holder *holder) noexcept nogil
    cdef int watch(self, uint64_t number, int socket) noexcept nogil         # returns a Watched
    # The worker of the transaction with this number, which counts as awaited from now on; 0: there is none.
    cdef uint64_t await_worker_of(self, uint64_t number) noexcept nogil
    cdef Holder *use_first(self, uint64_t worker, uint64_t visible_ts) noexcept nogil
