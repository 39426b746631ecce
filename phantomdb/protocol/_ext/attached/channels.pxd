# A worker's channels to the owner. A thread takes one for each request, so a commit that waits for the disk or a call
# that waits for a lock holds up no other.
from libc.stddef cimport size_t
from libc.stdint cimport uint32_t

from phantomdb.core._ext.support cimport mutex_t
from phantomdb.core._ext.storage.sstable cimport HeapBuffer
from phantomdb.core._ext.storage.concurrency cimport ReadSet

cdef struct Channel:
    line_t line
    bint is_busy
    HeapBuffer reads                     # of the next request
    ReadSet *decoded                 # NULL, or room to decode them
    Answer answer
    HeapBuffer body                      # of the answer
    Channel *next

cdef class Channels:
    cdef object open_socket          # returns the descriptor of a new channel
    cdef uint32_t has_ended          # atomic
    cdef bint ends_process           # end_all() does not return
    cdef mutex_t mutex               # guards the list; its holder never needs the GIL
    cdef Channel *first
    cdef Channel *add(self, int socket) noexcept nogil       # it is busy; NULL: no memory, and the socket is closed
    cdef int take(self, Channel **out) noexcept nogil        # it may need the GIL
    cdef void give_back(self, Channel *channel) noexcept nogil
    cdef void drop(self, Channel *channel) noexcept nogil     # for one whose answer nobody will read
    # These return `lost` if the owner is gone, which ends all channels; else 0, or the answer's status.
    cdef int send(self, Channel *channel, Request *request, const char *data, size_t size, int lost) noexcept nogil
    cdef int receive(self, Channel *channel, int lost) noexcept nogil
    cdef int take_answer(self, Channel *channel, int lost) noexcept nogil    # receive() after line_await()
    cdef int end_all(self, int status) noexcept nogil        # returns `status`, with the detail that the owner is gone
    cdef int open(self, Channel **out) noexcept with gil
