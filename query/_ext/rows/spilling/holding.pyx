"""Counts the bytes of a collection of rows against the budget (query/memory_account.py), and gives it files.

The first megabyte of each collection is free, so a small statement only adds up sizes and never meets the account.
"""
cimport cython
from cpython.bytearray cimport PyByteArray_AS_STRING
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.dict cimport PyDict_Next
from cpython.object cimport PyObject
from cpython.tuple cimport PyTuple_GET_ITEM, PyTuple_GET_SIZE
from libc.errno cimport EINTR, EIO, errno
from libc.stdint cimport int64_t
from posix.mman cimport MAP_FAILED, MAP_SHARED, PROT_READ, PROT_WRITE, mmap, munmap
from posix.unistd cimport close, pread, pwrite

from importlib import import_module

from phantomdb.core._ext.codec import Numeric

cdef enum:
    WRITTEN_BYTES = 64 << 10         # at a time
    LONG_READ_BYTES = 16 << 10       # a shorter read keeps the GIL, which takes far longer to get back
    CHECK_READS = 256                # short ones between two checks for cancellation
    MEASURED_ITEMS = 32              # of a longer list, which stand for all
    MEASURED_DEPTH = 100

cdef Py_ssize_t free_bytes = 1 << 20
cdef object _Numeric = Numeric


def set_free_bytes(Py_ssize_t size):
    global free_bytes
    before, free_bytes = free_bytes, size
    return before


cdef Py_ssize_t batch_bytes() noexcept:
    return free_bytes // 16


cpdef Py_ssize_t size_of(object value) except -1:
    return measured(<PyObject *> value, 0)


cdef inline Py_ssize_t measured(PyObject *value, int depth) except -1:
    """The value is borrowed: counting its references would take as long as all the rest."""
    cdef void *kind = value.ob_type
    if kind == <void *> int or kind == <void *> float:
        return 32
    if kind == <void *> str:
        return 64 + PyUnicode_GET_LENGTH(<object> value) * PyUnicode_KIND(<object> value)
    if value == <PyObject *> None or kind == <void *> bool:
        return 0
    if kind == <void *> dict and depth <= MEASURED_DEPTH:
        return measured_members(value, depth)
    if kind == <void *> _Decimal:
        return 112
    if kind == <void *> _Numeric:
        return 88
    if kind == <void *> bytes:
        return 48 + PyBytes_GET_SIZE(<object> value)
    if kind == <void *> _datetime or kind == <void *> _date or depth > MEASURED_DEPTH:
        return 48
    return measured_row(value, depth) if kind == <void *> tuple else measured_parts(<object> value, depth)


cdef Py_ssize_t measured_row(PyObject *row, int depth) except -1:
    cdef Py_ssize_t size = 48, i
    for i in range(PyTuple_GET_SIZE(<object> row)):
        size += 8 + measured(PyTuple_GET_ITEM(<object> row, i), depth + 1)
    return size


cdef Py_ssize_t measured_members(PyObject *members, int depth) except -1:
    cdef Py_ssize_t size = 128, position = 0
    cdef PyObject *name
    cdef PyObject *item
    while PyDict_Next(<object> members, &position, &name, &item):
        size += 32 + measured(name, depth + 1) + measured(item, depth + 1)
    return size


cdef Py_ssize_t measured_parts(object value, int depth) except -1:
    cdef Py_ssize_t size = 0, count, step, i
    kind = type(value)
    if kind is list:
        count = len(<list> value)
        step = 1 + count // MEASURED_ITEMS
        for i in range(count // step):
            item = (<list> value)[i * step]
            size += measured(<PyObject *> item, depth + 1)
        return 64 + 8 * count + size * step
    return 32 + value.__sizeof__()


cdef class Holding:
    """The base of the collections. What it was granted returns to the budget when it is freed."""

    def __init__(self, str purpose not None, claim=None):
        self.purpose, self.claim = purpose, claim

    cdef bint take(self, Py_ssize_t size) except -1:
        self.used += size
        if self.used <= free_bytes or self.used <= self.granted:
            return True
        self.granted = self.claimed().grow(self.used)
        return self.used <= self.granted

    cdef int require(self, Py_ssize_t size) except -1:
        if not self.take(size):
            self.granted = self.claim.require(self.used)
        return 0

    def counted(self, value):
        self.require(8 + size_of(value))
        return value

    cdef int release(self) except -1:
        self.used = self.granted = 0
        if self.claim is not None:
            self.claim.release()
        return 0

    cdef object claimed(self):
        if self.claim is None:
            self.claim = import_module("phantomdb.query.memory_account").claim_for(self.purpose)
        return self.claim


@cython.final
cdef class Tally(Holding):
    """Amortized accounting for a structure that keeps only some of its input, such as the state of an accumulator.

    The input is an upper bound of the growth, so the structure is measured only when it may have grown by a quarter."""

    cdef object measure
    cdef Py_ssize_t added

    def __init__(self, str purpose not None, measure):
        self.purpose, self.measure = purpose, measure

    def counted(self, value):
        cdef Py_ssize_t size = 8 + size_of(value)
        self.added += size
        if self.added > max(free_bytes, self.used // 4):
            size += self.measure()
            if size < self.used:
                self.release()
            self.added = self.used = 0
            self.require(size)
        return value


def batched(items, Py_ssize_t most_rows, Py_ssize_t most_bytes=4 << 20):
    cdef list batch = []
    cdef Py_ssize_t size = 0
    for item in items:
        batch.append(item)
        size += size_of(item)
        if len(batch) >= most_rows or size >= most_bytes:
            yield batch
            batch, size = [], 0
    if batch:
        yield batch


@cython.final
cdef class SpillFile:
    """A file without a name, which disappears when this object is freed or its process dies."""

    def __cinit__(self, claim not None):
        self.descriptor = -1
        self.claim, self.pending = claim, bytearray()
        self.descriptor = claim.open_file()

    def __del__(self):
        if self.counted:
            self.claim.file_bytes -= self.counted

    def __dealloc__(self):
        if self.mapping != NULL:
            munmap(self.mapping, self.mapped_size)
        if self.descriptor >= 0:
            with nogil:              # the file system frees its blocks now
                close(self.descriptor)

    cpdef int64_t append(self, bytes data) except -1:
        self.count(self.written + len(self.pending) + len(data))
        if len(self.pending) + len(data) < WRITTEN_BYTES:
            self.pending += data
        else:
            self.flush()
            write_all(self, data, len(data))
        return self.written + len(self.pending)

    cdef int count(self, int64_t size) except -1:
        """Claims room for a file of that size, and a little more."""
        cdef int64_t more = size - self.counted + min(size // 16, <int64_t> WRITTEN_BYTES)
        if size > self.counted:
            self.claim.add_file_bytes(more)
            self.counted += more
        return 0

    cdef int flush(self) except -1:
        write_all(self, PyByteArray_AS_STRING(self.pending), len(self.pending))
        self.pending = bytearray()
        return 0

    cpdef bytes read(self, int64_t start, int64_t stop):
        cdef Py_ssize_t size = stop - start
        cdef bytes data
        cdef char *target
        cdef int error
        if not 0 <= start <= stop <= self.written + len(self.pending):
            raise ValueError(f"the file has no bytes from {start} to {stop}")
        self.read_count += 1
        if size >= LONG_READ_BYTES or self.read_count % CHECK_READS == 0:
            self.claim.check()
        if start >= self.written:
            return PyBytes_FromStringAndSize(PyByteArray_AS_STRING(self.pending) + (start - self.written), size)
        if stop > self.written:
            self.flush()
        data = PyBytes_FromStringAndSize(NULL, size)
        target = PyBytes_AS_STRING(data)
        if size < LONG_READ_BYTES:
            error = read_all(self.descriptor, target, size, start)
        else:
            with nogil:
                error = read_all(self.descriptor, target, size, start)
        if error:
            raise self.claim.file_error(error)
        return data

    cdef void *mapped(self, size_t size) except NULL:
        """The zeros are written, since a hole that a full disk cannot fill would end the process with SIGBUS."""
        self.count(size)
        while (lacking := <int64_t> size - self.written) > 0:
            self.pending = bytearray(min(lacking, 1 << 20))
            self.flush()
            self.claim.check()
        cdef void *mapping = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, self.descriptor, 0)
        if mapping == MAP_FAILED:
            raise self.claim.file_error(errno)
        if self.mapping != NULL:
            munmap(self.mapping, self.mapped_size)
        self.mapping, self.mapped_size = mapping, size
        return mapping


cdef int write_all(SpillFile file, const char *data, Py_ssize_t size) except -1:
    """After an error the file has what it had before, so that the transaction may go on."""
    cdef Py_ssize_t done = 0, count = 0
    cdef int error = 0
    if size == 0:
        return 0
    with nogil:
        while done < size and not error:
            count = pwrite(file.descriptor, data + done, size - done, file.written + done)
            if count >= 0:
                done += count
            elif errno != EINTR:
                error = errno
    if error:
        raise file.claim.file_error(error)
    file.written += size
    return 0


cdef int read_all(int descriptor, char *target, Py_ssize_t size, int64_t start) noexcept nogil:
    """Returns 0 or the number of the error."""
    cdef Py_ssize_t done = 0, count
    while done < size:
        count = pread(descriptor, target + done, size - done, start + done)
        if count > 0:
            done += count
        elif count == 0 or errno != EINTR:
            return EIO if count == 0 else errno
    return 0
