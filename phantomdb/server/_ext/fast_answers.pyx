"""Calls that run inline, from frame to frame.

    [7, "run", 3, [5]]  ->  its function in server/node/calls.py  ->  [7, "rows", nil, nil, [["cup"]], ...]

One call from Python reads the socket, answers all that has arrived, and writes the socket. A call that gives up is left
in the buffer for phantomdb/server/node/peer.py.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.set cimport PySet_Contains
from cpython.tuple cimport PyTuple_GetSlice
from libc.stddef cimport size_t

from phantomdb.core._ext.codec cimport Buffer, buffer_free, buffer_init
from phantomdb.core._ext.support cimport limit_work
from phantomdb.protocol._ext cimport (HEAD_BYTES_MAX, Codec, Frame, Frames, begin_message, end_message, put_list,
                                      take_list)

from phantomdb.protocol.calls import checked as checked_call

cdef extern from "<sys/socket.h>" nogil:
    ssize_t send(int handle, const void *data, size_t size, int flags)

cdef enum:
    ANSWER_STACK_BYTES = 4096
    CALL_BYTES_MAX = 4096            # large values are synced at once, and that takes time
    ANSWERS_BYTES = 1 << 20          # at a time; the rest takes a thread, at the client's pace


@cython.final
@cython.freelist(2)
cdef class DeferredCommit:
    """The `commits` of a session during run_change(). The transaction of a direct run is a bare TransactionCore."""

    @property
    def has_written(self):
        return self.transaction is not None

    def begin(self):
        pass

    def take(self, transaction, *, bint is_all):
        if is_all and getattr(transaction, "core", transaction).write_count:
            self.transaction = transaction
        return self.transaction is not None


cpdef tuple run_change(session, change, tuple arguments):
    cdef DeferredCommit deferred = DeferredCommit.__new__(DeferredCommit)
    session.commits = deferred
    try:
        return change(*arguments), deferred.transaction
    except BaseException:
        if deferred.transaction is not None:
            deferred.transaction.rollback()
        raise
    finally:
        session.commits = None


cdef bint is_plain(list forms, tuple arguments) except -1:
    """Whether the arguments fit one of the forms at first sight."""
    cdef list kinds
    cdef frozenset plain
    cdef Py_ssize_t least, at, count = len(arguments)
    for least, kinds in forms:
        if least <= count <= len(kinds):
            for at in range(count):
                plain, value = kinds[at], arguments[at]
                if not (plain is None or (type(value) is str and PySet_Contains(plain, value))
                        or PySet_Contains(plain, type(value))):
                    break
            else:
                return True
    return False


cdef class FastAnswers:
    def __init__(self, Frames frames not None, Codec codec not None, int handle, Mutex mutex not None,
                 bytearray unsent not None, waiting, put, keys, tuple refusals not None, failure, commit):
        self.frames, self.codec, self.calls, self.failure, self.commit = frames, codec, {}, failure, commit
        self.handle, self.mutex, self.unsent, self.waiting, self.put = handle, mutex, unsent, waiting, put
        self.keys, self.generation_checked, self.refusals = keys, keys.generation, refusals

    @property
    def may_answer(self):
        return self.is_free()

    cdef bint is_free(self) except -1:
        """Under the mutex: whether the next call may be answered here."""
        return (self.is_ready and not self.is_busy and not self.unsent
                and self.generation_checked == self.keys.generation)

    cpdef object serve(self):
        cdef char storage[ANSWER_STACK_BYTES]
        cdef Buffer out
        cdef Frame frame
        cdef Py_ssize_t count
        buffer_init(&out, storage, ANSWER_STACK_BYTES)
        self.mutex.acquire()
        try:
            if self.is_sealed or not self.is_free():
                return -1
            count = self.frames.read(self.handle)
            if count == 0:
                return 0
            while self.next(&frame):
                if not self.answer(&frame, &out):
                    self.frames.at = frame.start
                    break
                if out.size >= ANSWERS_BYTES or not self.is_free():
                    break
            self.send(out.data, out.size)
        finally:
            self.mutex.release()
            buffer_free(&out)
        return count if len(self.frames) else None

    cdef bint next(self, Frame *frame) except -1:
        """False also if the frame cannot be read: the thread meets it again, and answers."""
        try:
            return self.frames.next(frame)
        except Exception:
            return False

    def finish(self, number, tuple answer not None):
        cdef char storage[ANSWER_STACK_BYTES]
        cdef Buffer out
        buffer_init(&out, storage, ANSWER_STACK_BYTES)
        self.mutex.acquire()
        try:
            if self.is_sealed or self.handle < 0 or self.waiting or self.unsent:
                return False
            self.write(number, answer, &out)
            self.is_busy = False
            self.send(out.data, out.size)
        finally:
            self.mutex.release()
            buffer_free(&out)
        return True

    cdef int send(self, const char *data, size_t size) except -1:
        """Keeps the GIL: send() never blocks here, and is faster than releasing and retaking it."""
        cdef Py_ssize_t sent = send(self.handle, data, size, MSG_DONTWAIT | MSG_NOSIGNAL) if size else 0
        if sent < 0:                                         # the next read will notice if the client is gone
            sent = 0
        if <size_t> sent < size:
            self.put(PyBytes_FromStringAndSize(data + sent, size - sent))
        return 0

    def answer_message(self, bytes message not None):
        """The answer to a message. Empty: it comes later. None: the message needs the general path."""
        cdef char storage[ANSWER_STACK_BYTES]
        cdef Buffer out
        cdef Frame frame
        cdef size_t head
        frame.start, frame.body, frame.size, frame.is_command = 0, PyBytes_AS_STRING(message), len(message), False
        buffer_init(&out, storage, ANSWER_STACK_BYTES)
        try:
            if not self.answer(&frame, &out):
                return None
            if out.size == 0:
                return b""
            head = HEAD_BYTES_MAX if out.data[0] else 2
            return PyBytes_FromStringAndSize(out.data + head, out.size - head)
        finally:
            buffer_free(&out)

    cdef bint answer(self, const Frame *frame, Buffer *out) except -1:
        """False: the call has given up, and `out` is unchanged."""
        cdef const char *p = frame.body
        cdef const char *end = frame.body + frame.size
        cdef Py_ssize_t count
        cdef list call
        if frame.is_command or frame.size > CALL_BYTES_MAX or not (self.is_current is None or self.is_current()):
            return False
        try:
            if (count := take_list(&p, end)) < 2:
                return False
            call = [self.codec.take(&p, end, 1), self.codec.take(&p, end, 1)]
            if type(call[0]) is not int or type(call[1]) is not str or (known := self.calls.get(call[1])) is None:
                return False
            for _ in range(count - 2):
                call.append(self.codec.take(&p, end, 1))
        except Exception:                                    # the thread will meet it again and report it
            return False
        if p != end or (self.receipts is not None and call[0] in self.receipts) or not self.runs(call, known):
            return False
        self.count += 1
        if not self.awaits_commit:
            answer, self.held = self.held, None
            self.write(call[0], answer.wire(), out)
        return True

    cdef bint runs(self, list call, tuple known) except -1:
        """Runs a call inline, and begins the commit of what it has written by itself. False: it has given up."""
        cdef tuple arguments = PyTuple_GetSlice(tuple(call), 2, len(call))
        cdef bint is_inside = self.is_inside, was_limited
        function, forms = known
        self.call, self.awaits_commit = call, False
        try:
            if not is_plain(forms, arguments):
                checked_call(call[1], arguments)
            was_limited = limit_work(True)
            try:
                if is_inside:
                    self.held, transaction = function(*arguments), None
                else:
                    self.held, transaction = run_change(self.session, function, arguments)
            finally:
                limit_work(was_limited)
            return transaction is None or self.commit(transaction)
        except self.refusals:                                # as above
            return False
        except Exception:                                    # such as the TypeError for the arguments of a method
            if is_inside:                                    # nothing has undone its writes
                raise
            return False

    cdef int write(self, number, tuple answer, Buffer *out) except -1:
        """Appends the frame of an answer."""
        cdef size_t before = out.size, body_start = begin_message(out)
        try:
            put_list(out, 1 + len(answer))
            self.codec.put(number, out, 1)
            for item in answer:
                self.codec.put(item, out, 1)
        except Exception as error:                           # the call must not run again
            out.size = before
            body_start = begin_message(out)
            self.codec.put([number, *self.failure(error)], out, 0)
        end_message(out, body_start)
        return 0


cdef class PeerFields(Sender):
    cdef public FastAnswers fast
    cdef public object _oversized

    def read(self):
        count = self.fast.serve() if self._oversized is None else -1
        if count is None:
            return True
        if count < 0:
            return Sender.read(self)
        if count:
            self.receive(b"")
        return count > 0
