"""A list of rows that moves to a temporary file when the budget has no more room for it.

    | batch | batch | batch |  last rows          a batch is a list of about 64 KiB, or one larger row
     the file                   in memory
"""
cimport cython

from array import array
from bisect import bisect_right

cdef enum:
    CACHED_BATCHES = 32              # enough for the path of a binary search
    CACHED_BYTES = 1 << 20           # of the file


cdef Spool new_spool(str purpose):
    cdef Spool spool = Spool.__new__(Spool)
    spool.purpose, spool.rows = purpose, []
    return spool


def spooled(rows, str purpose not None):
    cdef Spool spool = new_spool(purpose)
    for row in rows:
        spool.append(row)
    return spool.contents()


@cython.final
cdef class Spool(Holding):
    """Rows in the order in which they were appended."""

    def __init__(self, str purpose not None, claim=None):
        self.purpose, self.claim, self.rows = purpose, claim, []

    cpdef int append(self, object row) except -1:
        self.rows.append(row)
        if self.file is None:
            if not self.take(8 + size_of(row)):
                self.spill()
            return 0
        self.used += 8 + size_of(row)
        if self.used >= batch_bytes():
            self.write(self.rows)
            self.rows, self.used = [], 0
        return 0

    cdef Py_ssize_t count(self) noexcept:
        return self.stored + len(self.rows)

    cpdef object contents(self):
        return self.rows if self.claim is None else self

    cdef int spill(self) except -1:
        cdef list batch = []
        cdef Py_ssize_t size = 0
        self.file, self.starts, self.offsets = SpillFile(self.claimed()), array("q", [0]), array("q", [0])
        self.codec, self.cached = SpillCodec(), {}
        try:
            for row in self.rows:
                batch.append(row)
                size += 8 + size_of(row)
                if size >= batch_bytes():
                    self.write(batch)
                    batch, size = [], 0
        except BaseException:        # the transaction may go on with the rows in memory
            self.file, self.stored = None, 0
            raise
        self.release()
        self.rows, self.used = batch, size
        return 0

    cdef int write(self, list rows) except -1:
        self.offsets.append(self.file.append(self.codec.encode(rows)))
        self.stored += len(rows)
        self.starts.append(self.stored)
        return 0

    cdef list load(self, Py_ssize_t number):
        return self.codec.decode(self.file.read(self.offsets[number], self.offsets[number + 1]))

    cdef object at(self, Py_ssize_t index):
        if index >= self.stored:
            return self.rows[index - self.stored]
        if self.batch is None or not 0 <= index - self.batch_start < len(self.batch):
            number = bisect_right(self.starts, index) - 1
            if (batch := self.cached.pop(number, None)) is None:
                while len(self.cached) >= CACHED_BATCHES or (len(self.cached) > 2 and self.cached_bytes > CACHED_BYTES):
                    oldest = next(iter(self.cached))
                    del self.cached[oldest]
                    self.cached_bytes -= self.offsets[oldest + 1] - self.offsets[oldest]
                batch = self.load(number)
                self.cached_bytes += self.offsets[number + 1] - self.offsets[number]
            self.batch = self.cached[number] = batch
            self.batch_start = self.starts[number]
        return self.batch[index - self.batch_start]

    def __len__(self):
        return self.count()

    def __getitem__(self, Py_ssize_t index):
        if not -self.count() <= index < self.count():
            raise IndexError(index)
        return self.at(index + self.count() if index < 0 else index)

    def __iter__(self):
        return self.between(0, self.count())

    def between(self, Py_ssize_t start, Py_ssize_t stop):
        cdef Py_ssize_t first
        cdef list rows
        while start < min(stop, self.count()):
            if start >= self.stored:
                rows, first = self.rows, self.stored
            else:
                number = bisect_right(self.starts, start) - 1
                rows, first = self.load(number), self.starts[number]
            while start < min(stop, first + len(rows)):
                yield rows[start - first]
                start += 1
