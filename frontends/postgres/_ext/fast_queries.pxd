# Known statements; see fast_queries.pyx.
cimport cython

from phantomdb.query._ext.result cimport ResultFields
from phantomdb.frontends.sql._ext cimport KnownFields, KnownStatement
from phantomdb.query._ext.wire cimport RowWriter, ValueReader

cdef struct Span:
    const char *data
    Py_ssize_t size

cdef struct Bind:
    Span portal, statement, formats, result_formats
    Span values                      # each after its size
    Py_ssize_t count

@cython.final
cdef class Known(KnownStatement):
    cdef bint is_query, is_beginning, is_ending, needs_context
    cdef bint needs_cursor           # it has had more rows than the first Execute of a named portal takes
    cdef bint are_in_order           # the places are 0, 1, 2 and so on
    cdef RowWriter writer
    cdef bytes head, tag
    cdef public object source, finished, unnamed_of
    cdef public str text
    cdef public ValueReader reader
    cdef public bint reader_needs_context

@cython.final
cdef class Request:
    cdef Known known
    cdef list constants              # the free ones in the text of a Query
    cdef bytes bound                 # or else the values of Bind
    cdef bint is_simple, closes_portal
    cdef long long limit
    cdef object unnamed              # the unnamed statement afterwards
    cdef str portal
    cdef bytearray out               # its answer so far, in whole messages
    cdef Py_ssize_t size             # of its messages, if it is a step
    cdef readonly str text

cdef class FastQueries:
    cdef object session
    cdef KnownFields cache
    cdef object sql, prepared_class, convert, commit_after, send_part, report_settings
    cdef dict named, portals
    cdef tuple refusals
    cdef public object unnamed, bookkeeping
    cdef public bint is_ready
    # The beginning of a batch that answer() has run although it has returned None, and the answer to that.
    cdef Py_ssize_t done_bytes
    cdef bytearray done_out
    cdef bytes answer(self, bytes data)
    cdef bytes answer_other(self, bytes data)
    cpdef close(self, bint is_portal, str name)
    cdef bint closes(self, const char **at, const char *end) except -1
    cdef bint runs_in_batch(self, Request request, const char *at, const char *end) except -1
    cdef int ready(self, bytearray out, bint has_ended) except -1
    cdef Request request_in(self, bytes data)
    cdef Request simple(self, const char *at, const char *end)
    # The query or change with which these bytes begin, if another message follows its Execute.
    cdef Request step(self, bytearray received)
    cdef Request extended(self, const char *at, const char *end)
    cdef Request executed(self, const char **at, const char *end)
    cdef Known known_of(self, prepared, const Bind *bind)
    cdef Request by_shape(self, bytes parse, const Bind *bind)
    cdef bint run(self, Request request, bint waits) except -1
    cdef object change_at_once(self, Known known, list values)
    cdef bint may_open(self, Request request, bint waits) except -1
    cdef bint write_rows(self, Request request, ResultFields result, bint may_send) except -1
    cdef Py_ssize_t write(self, Known known, bytearray out, rows) except -1
