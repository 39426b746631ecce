"""The entries of an index of vectors, by a lower bound of their distance from a query.

With the centre c, the residual r and the query q = (1 + b) c + w, where w is orthogonal to c:

    |q - x|^2 = |q - c|^2 + <r, r> - 2 b <r, c> - 2 <r, w>        -<q, x> = -<q, c> - (1 + b) <r, c> - <r, w>

An entry has <r, r> and <r, c>, and its code gives an estimate of <r, w> (vector_codes.pyx). The bound takes that
estimate plus some standard deviations. The heap holds blocks of entries by their least bound, which costs far less than
to hold each entry; a block is computed again when it first comes to the top.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.float cimport FLT_MAX
from libc.math cimport INFINITY, fabsf, sqrt
from libc.stdint cimport int32_t, uint8_t, uint32_t
from libc.string cimport memset

from phantomdb.core._ext.codec cimport Buffer, buffer_append, buffer_free, buffer_init

cdef float ROUNDING = 4e-6           # of the terms of a bound: it must not pass the value that the operator computes


cdef struct Block:
    float least                      # bound among the entries that have not been given out
    uint32_t piece, number
    int32_t kept                     # which of the kept arrays of bounds is its own; -1: none yet


@cython.final
cdef class _Table:
    """The query, as the entries under one centre need it."""

    cdef terms_t terms
    cdef bytes sums                  # TABLE_BYTES for each byte of a code
    cdef float weight


cdef inline bint is_before(const Block *a, const Block *b) noexcept nogil:
    return a.least < b.least or (a.least == b.least and (a.piece < b.piece or (a.piece == b.piece
                                                                               and a.number < b.number)))


@cython.final
cdef class Candidates:
    """The entries of the lists that have been added, each once, the least bound first."""

    cdef Codec codec
    cdef bytes query, rotated
    cdef bytes work                  # a float for each bit of a code
    cdef bint is_product
    cdef double deviations
    cdef list pieces, tables         # a table for each piece
    cdef Buffer heap                 # of Block
    cdef Buffer kept                 # BLOCK_CODES floats for each block that has been at the top

    def __cinit__(self, Codec codec not None, bytes query not None, bint is_product, double deviations):
        buffer_init(&self.heap, NULL, 0)
        buffer_init(&self.kept, NULL, 0)
        self.codec, self.query, self.is_product, self.deviations = codec, query, is_product, deviations
        self.rotated, self.work = codec.rotated(query, 1), PyBytes_FromStringAndSize(NULL, 4 * codec.bits)
        self.pieces, self.tables = [], []

    def __dealloc__(self):
        buffer_free(&self.heap)
        buffer_free(&self.kept)

    def add(self, Centres centres not None, list numbers not None, list lists not None, float weight):
        """Adds the entries under some centres, and returns their number. Their bounds are multiplied by `weight`."""
        cdef Py_ssize_t number, entry_count = 0
        cdef tuple pieces
        cdef Piece piece
        if centres.codec is not self.codec:
            raise ValueError("the centres are of another codec")
        for number, pieces in zip(numbers, lists, strict=True):
            if not 0 <= number < centres.count:
                raise ValueError("there is no such centre")
            if pieces:
                piece = pieces[0]
                prefetch_bytes(PyBytes_AS_STRING(piece.blocks), AHEAD_BYTES)    # it arrives while the table is made
                table = self.table_for(centres, number, weight)
                for piece in pieces:
                    self.add_piece(piece, table)
                    entry_count += piece.count
        return entry_count

    cdef int add_piece(self, Piece piece, _Table table) except -1:
        cdef uint32_t block_count = (piece.count + BLOCK_CODES - 1) // BLOCK_CODES, at
        cdef float bounds[BLOCK_CODES]
        cdef Block block
        if len(piece.blocks) != block_count * self.codec.block_bytes:
            raise ValueError("the piece is of another codec")
        block.piece, block.kept = len(self.pieces), -1
        self.pieces.append(piece)
        self.tables.append(table)
        for at in range(block_count):
            block.number, block.least = at, self.compute(piece, table, at, bounds)
            self.push(block)
        return 0

    cdef _Table table_for(self, Centres centres, Py_ssize_t number, float weight):
        cdef _Table table = _Table.__new__(_Table)
        cdef Py_ssize_t size = self.codec.dimensions, bits = self.codec.bits, at
        table.weight = weight
        if not bits:
            return table
        cdef const float *centre = floats_of(centres.points) + number * size
        cdef const float *rotated_centre = floats_of(centres.rotated) + number * bits
        cdef const float *query = floats_of(self.query)
        cdef const float *rotated = floats_of(self.rotated)
        cdef float *w = floats_of(self.work)
        cdef float of_centre, part, step, first
        cdef float origin = 0 if self.is_product else 1         # in centres: a distance is measured from the centre
        for at in range(size):
            w[at] = query[at] - origin * centre[at]
        cdef double along = kernels.dot_and_square(centre, w, size, &of_centre), square = kernels.dot(w, w, size)
        cdef double constant = -along if self.is_product else square
        cdef double slack = ROUNDING * (sqrt(of_centre * square) if self.is_product else square)
        cdef double times = -weight if self.is_product else -2 * weight
        part = <float> (along / of_centre) if of_centre > 0 else 0
        for at in range(bits):
            w[at] = rotated[at] - origin * rotated_centre[at] - part * rotated_centre[at]
        table.sums = PyBytes_FromStringAndSize(NULL, TABLE_BYTES * bits // 8)
        kernels.fill_table(w, bits, <uint8_t *> PyBytes_AS_STRING(table.sums), &step, &first)
        table.terms.constant = <float> (weight * (constant - slack))
        table.terms.square = 0 if self.is_product else weight * (1 - ROUNDING)
        table.terms.along = <float> (times * part)
        table.terms.error = <float> (times * self.deviations * sqrt(kernels.dot(w, w, bits)))
        table.terms.scale, table.terms.scale_by_sum = <float> (times * first), <float> (times * step)
        return table

    cdef float compute(self, Piece piece, _Table table, uint32_t number, float *bounds) noexcept:
        """Computes the bounds of a block, and returns the least. Those of unused lanes are infinite."""
        cdef const float *block = <const float *> (PyBytes_AS_STRING(piece.blocks) + number * self.codec.block_bytes)
        cdef uint32_t count = piece.count - number * BLOCK_CODES
        if not self.codec.bits:
            self.compute_exactly(block, table.weight, bounds)
            return finish_bounds(bounds, count)
        return kernels.bound_block(block, <const uint8_t *> PyBytes_AS_STRING(table.sums), self.codec.bits // 8,
                                   &table.terms, count, bounds)

    cdef void compute_exactly(self, const float *elements, float weight, float *bounds) noexcept:
        cdef const float *query = floats_of(self.query)
        cdef float totals[BLOCK_CODES]
        cdef float term, rounding = ROUNDING
        cdef Py_ssize_t at, lane
        memset(totals, 0, sizeof(totals))
        for at in range(self.codec.dimensions):
            for lane in range(BLOCK_CODES):
                if self.is_product:
                    term = -query[at] * elements[at * BLOCK_CODES + lane]
                else:
                    term = query[at] - elements[at * BLOCK_CODES + lane]
                    term *= term
                totals[lane] += term - rounding * fabsf(term)
        for lane in range(BLOCK_CODES):
            bounds[lane] = weight * totals[lane]

    cdef inline int push(self, Block block) except -1:
        cdef size_t at = self.heap.size // sizeof(Block)
        if buffer_append(&self.heap, <const char *> &block, sizeof(Block)) < 0:
            raise MemoryError()
        cdef Block *heap = <Block *> self.heap.data
        while at and is_before(&block, &heap[(at - 1) // 2]):
            heap[at], at = heap[(at - 1) // 2], (at - 1) // 2
        heap[at] = block
        return 0

    cdef void replace_top(self, Block block) noexcept:
        cdef Block *heap = <Block *> self.heap.data
        cdef size_t count = self.heap.size // sizeof(Block), at = 0, child = 1
        while child < count:
            child += child + 1 < count and is_before(&heap[child + 1], &heap[child])
            if not is_before(&heap[child], &block):
                break
            heap[at], at, child = heap[child], child, 2 * child + 1
        heap[at] = block

    def __iter__(self):
        return self

    def __next__(self):
        """(bound, row key). After StopIteration further lists may be added."""
        cdef float fresh[BLOCK_CODES]
        cdef Block *heap = <Block *> self.heap.data
        if self.heap.size == 0 or heap[0].least == INFINITY:
            raise StopIteration
        cdef Block top = heap[0]
        cdef Piece piece = self.pieces[top.piece]
        cdef uint32_t lane, best = 0
        if top.kept < 0:
            self.compute(piece, self.tables[top.piece], top.number, fresh)
            top.kept = self.kept.size // sizeof(fresh)
            if buffer_append(&self.kept, <const char *> fresh, sizeof(fresh)) < 0:
                raise MemoryError()
        cdef float *bounds = <float *> self.kept.data + top.kept * BLOCK_CODES
        for lane in range(1, BLOCK_CODES):
            best = lane if bounds[lane] < bounds[best] else best
        cdef double bound = -INFINITY if bounds[best] == -FLT_MAX else bounds[best]
        bounds[best] = INFINITY
        top.least = least_bound(bounds)
        self.replace_top(top)
        return bound, piece.row_key(top.number * BLOCK_CODES + best)
