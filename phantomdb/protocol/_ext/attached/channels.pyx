"""A worker's channels to the owner (channels.pxd)."""
from libc.stdint cimport uint64_t
from libc.stdlib cimport calloc, free
from libc.string cimport memcpy
from posix.unistd cimport _exit, close

from phantomdb.core._ext.support cimport (CLOSED, NO_MEMORY, NO_OFFSET, RAISED, ErrorDetail, error_detail, fail,
                                          fail_errno, load_u32, mutex_destroy, mutex_init, mutex_lock, mutex_unlock,
                                          store_u32)
from phantomdb.core._ext.storage.sstable cimport heap_free, heap_reserve
from phantomdb.core._ext.support import keep_raised
from phantomdb.core._ext.storage.concurrency cimport read_set_free

cdef enum:
    IDLE_MAX = 32                    # channels; each costs the owner a thread
    KEPT_BYTES = 65536               # of an idle channel's buffers


cdef void channel_free(Channel *channel) noexcept nogil:
    line_free(&channel.line)
    close(channel.line.socket)
    heap_free(&channel.reads)
    heap_free(&channel.body)
    read_set_free(channel.decoded)
    free(channel)


cdef class Channels:
    def __cinit__(self, open_socket):
        self.open_socket = open_socket
        mutex_init(&self.mutex)

    def __dealloc__(self):
        cdef Channel *channel
        while self.first != NULL:
            channel, self.first = self.first, self.first.next
            channel_free(channel)
        mutex_destroy(&self.mutex)

    cdef Channel *add(self, int socket) noexcept nogil:
        cdef Channel *channel = <Channel *> calloc(1, sizeof(Channel))
        cdef Channel **link = &self.first
        if channel == NULL:
            close(socket)
            return NULL
        cdef bint is_offered = line_offer(&channel.line, socket)
        channel.is_busy = True
        mutex_lock(&self.mutex)
        while link[0] != NULL:                              # last, so that few channels and threads do most of the work
            link = &link[0].next
        link[0] = channel
        if load_u32(&self.has_ended) or not is_offered:
            line_end(&channel.line)
        mutex_unlock(&self.mutex)
        return channel

    cdef int take(self, Channel **out) noexcept nogil:
        if load_u32(&self.has_ended):
            return self.end_all(CLOSED)
        mutex_lock(&self.mutex)
        cdef Channel *channel = self.first
        while channel != NULL and channel.is_busy:
            channel = channel.next
        if channel != NULL:
            channel.is_busy, out[0] = True, channel
        mutex_unlock(&self.mutex)
        return 0 if channel != NULL else self.open(out)

    cdef int open(self, Channel **out) noexcept with gil:
        try:
            out[0] = self.add(self.open_socket())
        except ConnectionError:
            return self.end_all(CLOSED)
        except OSError as error:
            return fail_errno(error.errno or 0, "a channel to the database's owner", NULL)
        except BaseException as error:                      # Ctrl-C
            keep_raised(error)
            return RAISED
        return 0 if out[0] != NULL else fail(NO_MEMORY, "channel", NULL, <uint64_t> NO_OFFSET)

    cdef void give_back(self, Channel *channel) noexcept nogil:
        cdef Channel **link = &self.first
        cdef size_t idle_count = 0
        channel.reads.size = 0
        if channel.reads.capacity > KEPT_BYTES:
            heap_free(&channel.reads)
        if channel.body.capacity > KEPT_BYTES:
            heap_free(&channel.body)
        mutex_lock(&self.mutex)
        while link[0] != channel:
            idle_count += not link[0].is_busy
            link = &link[0].next
        cdef bint is_kept = idle_count < IDLE_MAX
        if is_kept:
            channel.is_busy = False
        else:
            link[0] = channel.next
        mutex_unlock(&self.mutex)
        if not is_kept:
            line_end(&channel.line)
            channel_free(channel)

    cdef void drop(self, Channel *channel) noexcept nogil:
        cdef Channel **link = &self.first
        mutex_lock(&self.mutex)
        while link[0] != channel:
            link = &link[0].next
        link[0] = channel.next
        mutex_unlock(&self.mutex)
        line_end(&channel.line)
        channel_free(channel)

    cdef int send(self, Channel *channel, Request *request, const char *data, size_t size, int lost) noexcept nogil:
        request.reads_size, request.data_size = channel.reads.size, size
        if not line_send(&channel.line, request, sizeof(Request), channel.reads.data, channel.reads.size, data, size):
            return self.end_all(lost)
        return 0

    cdef int receive(self, Channel *channel, int lost) noexcept nogil:
        while not line_await(&channel.line):
            pass
        return self.take_answer(channel, lost)

    cdef int take_answer(self, Channel *channel, int lost) noexcept nogil:
        # No more than the head is taken at first, since descriptors may follow the body.
        cdef size_t size
        channel.body.size = 0
        if not line_receive(&channel.line, &channel.answer, sizeof(Answer), sizeof(Answer)):
            return self.end_all(lost)
        size = channel.answer.body_size
        if size and (heap_reserve(&channel.body, size + 8) < 0
                     or not line_receive(&channel.line, channel.body.data, size, size)):
            return self.end_all(lost)
        channel.body.size = size
        if channel.answer.status < 0:
            memcpy(error_detail(), channel.body.data, sizeof(ErrorDetail))
        return <int> channel.answer.status

    cdef int end_all(self, int status) noexcept nogil:
        cdef Channel *channel
        if self.ends_process:
            _exit(1)
        mutex_lock(&self.mutex)
        channel = NULL if load_u32(&self.has_ended) else self.first
        store_u32(&self.has_ended, 1)
        while channel != NULL:
            line_end(&channel.line)
            channel = channel.next
        mutex_unlock(&self.mutex)
        return fail(status, "this process is no longer attached: the server has ended, or has waited too long for it; "
                    "connect again", NULL, <uint64_t> NO_OFFSET)
