"""The centres of a set, and the order in which a search scans their lists.

A list's gap says how much farther its centre is from the query than the nearest centre: the difference of the squared
distances, divided by the mean squared distance of rows from their centres. So a query amid a cluster has few lists with
a small gap, and one between clusters has many. For the inner product the gap is the difference of the products, scaled
to be about as large.

The first list always has the gap 0, because it also takes the rows that are far from all centres.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.float cimport FLT_MAX
from libc.math cimport isnan, sqrt
from libc.stdint cimport int32_t
from libc.stdlib cimport qsort


cdef struct RankedCentre:
    float gap
    int32_t number


cdef int compare_centres(const void *one, const void *other) noexcept nogil:
    cdef const RankedCentre *a = <const RankedCentre *> one
    cdef const RankedCentre *b = <const RankedCentre *> other
    return (a.gap > b.gap) - (a.gap < b.gap) or a.number - b.number


cdef inline float least_of(const float *values, Py_ssize_t count) noexcept nogil:
    cdef float least = values[0]
    cdef Py_ssize_t at
    for at in range(1, count):
        least = min(least, values[at])
    return least


@cython.final
cdef class Centres:
    """It keeps the rotation of each centre, so that a search has to rotate only its query."""

    def __cinit__(self, Codec codec not None, bytes points not None, double spread):
        self.codec, self.points, self.spread = codec, points, spread
        self.count = len(points) // (4 * codec.dimensions)
        self.rotated = codec.rotated(points, self.count)
        self.nbytes = len(points) + len(self.rotated)

    def gaps(self, bytes query not None, bint is_product):
        cdef Py_ssize_t size = self.codec.dimensions, at
        cdef const float *points = self.codec.floats(self.points, self.count)
        cdef const float *point = self.codec.floats(query, 1)
        cdef bytes result = PyBytes_FromStringAndSize(NULL, 4 * self.count)
        cdef float *values = <float *> PyBytes_AS_STRING(result)
        cdef float gap
        for at in range(self.count):
            values[at] = kernels.squared_distance(points + at * size, point, size)
        cdef double least = least_of(values, self.count)
        # A query that is farther from the centres than rows are has neighbours in more lists.
        cdef double strangeness = least / self.spread if least > self.spread else 1
        cdef double unit = self.spread
        if is_product:
            for at in range(self.count):
                values[at] = -kernels.dot(points + at * size, point, size)
            least = least_of(values, self.count)
            unit = sqrt(kernels.dot(point, point, size) * self.spread) / 2
        for at in range(self.count):
            gap = <float> ((values[at] - least) / (unit * strangeness * strangeness))
            values[at] = 0 if at == 0 or isnan(gap) else min(gap, <float> FLT_MAX)
        return result

    def order_for(self, bytes query not None, bint is_product, double margin):
        cdef bytes gaps = self.gaps(query, is_product)
        cdef bytes memory = PyBytes_FromStringAndSize(NULL, self.count * sizeof(RankedCentre))
        cdef RankedCentre *order = <RankedCentre *> PyBytes_AS_STRING(memory)
        cdef Py_ssize_t within_count = 0, at
        for at in range(self.count):
            order[at].gap, order[at].number = (<const float *> PyBytes_AS_STRING(gaps))[at], <int32_t> at
            within_count += order[at].gap <= margin
        qsort(order, self.count, sizeof(RankedCentre), compare_centres)
        return [order[at].number for at in range(self.count)], within_count
