"""Sending and receiving on pyzmq's sockets, by direct calls of the ZeroMQ library that pyzmq has loaded.

No call here waits. So they keep the GIL, which pyzmq's methods give up: getting it back from a busy thread costs two
switches of threads, for each part of each frame. An empty or a full queue is also no exception here.
"""
import os
import sys

import zmq.backend

from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.errno cimport EAGAIN, EINTR
from libc.stdint cimport uint64_t, uintptr_t
from libc.stddef cimport size_t

cdef extern from "dlfcn.h" nogil:
    void *dlopen(const char *path, int flags) noexcept
    void *dlsym(void *handle, const char *name) noexcept
    int RTLD_NOW, RTLD_LOCAL

cdef enum:
    ZMQ_DONTWAIT = 1
    ZMQ_POLLIN = 1
    ZMQ_EVENTS = 15
    LARGE_BYTES = 1 << 17            # copying more takes long enough to let other threads run

cdef struct Part:                    # zmq_msg_t, which is opaque and has 64 bytes
    uint64_t words[8]

ctypedef int (*Errno)() noexcept nogil
ctypedef int (*Send)(void *socket, const void *data, size_t size, int flags) noexcept nogil
ctypedef int (*GetOption)(void *socket, int option, void *value, size_t *size) noexcept nogil
ctypedef int (*Receive)(Part *part, void *socket, int flags) noexcept nogil
ctypedef int (*OnPart)(Part *part) noexcept nogil
ctypedef char *(*DataOf)(Part *part) noexcept nogil


cdef void *function(const char *name) except NULL:
    """Finds a function in pyzmq's extension, or in the libraries that it is linked with."""
    path = os.fsencode(sys.modules[zmq.backend.Socket.__module__].__file__)
    cdef void *library = dlopen(path, RTLD_NOW | RTLD_LOCAL)
    cdef void *found = NULL if library == NULL else dlsym(library, name)
    if found == NULL:
        raise ImportError(f"this build of pyzmq does not export {name.decode()}: install one of its wheels")
    return found


cdef Errno zmq_errno = <Errno> function("zmq_errno")
cdef Send zmq_send = <Send> function("zmq_send")
cdef GetOption zmq_getsockopt = <GetOption> function("zmq_getsockopt")
cdef Receive zmq_msg_recv = <Receive> function("zmq_msg_recv")
cdef OnPart zmq_msg_init = <OnPart> function("zmq_msg_init")
cdef OnPart zmq_msg_more = <OnPart> function("zmq_msg_more")
cdef OnPart zmq_msg_close = <OnPart> function("zmq_msg_close")
cdef DataOf zmq_msg_data = <DataOf> function("zmq_msg_data")


cdef inline void *handle_of(socket) except? NULL:
    """NULL if the socket is closed; ZeroMQ refuses that."""
    return <void *> <uintptr_t> socket.underlying


cdef bint was_interrupted() except -1:
    """After a call has failed: True if it should be repeated, False if it would have to wait. Raises other errors."""
    cdef int error = zmq_errno()
    if error != EINTR and error != EAGAIN:
        raise zmq.ZMQError(error)
    return error == EINTR


def send(socket, bytes frame not None):
    """Queues a frame. False: it was dropped, because there is no connection or the queue is full."""
    cdef void *handle = handle_of(socket)
    cdef const char *data = frame
    cdef size_t size = len(frame)
    cdef int sent
    while True:
        if size > LARGE_BYTES:
            with nogil:
                sent = zmq_send(handle, data, size, ZMQ_DONTWAIT)
        else:
            sent = zmq_send(handle, data, size, ZMQ_DONTWAIT)
        if sent >= 0 or not was_interrupted():
            return sent >= 0


def receive(socket):
    """The first and the last part of the next message, which may be the same; None if no message waits."""
    cdef void *handle = handle_of(socket)
    cdef bytes first = None, last
    cdef Part part
    cdef int size
    zmq_msg_init(&part)
    try:
        while True:
            size = zmq_msg_recv(&part, handle, ZMQ_DONTWAIT)
            if size >= 0:
                last = PyBytes_FromStringAndSize(zmq_msg_data(&part), size)
                if first is None:
                    first = last
                if not zmq_msg_more(&part):
                    return first, last
            elif not was_interrupted():                     # the parts of a message arrive together
                return None
    finally:
        zmq_msg_close(&part)


def is_readable(socket):
    """Whether a message waits."""
    cdef void *handle = handle_of(socket)
    cdef int events = 0
    cdef size_t size = sizeof(events)
    while zmq_getsockopt(handle, ZMQ_EVENTS, &events, &size) < 0 and was_interrupted():
        pass
    return events & ZMQ_POLLIN != 0
