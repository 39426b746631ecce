# Reads the stored form of a tsquery, which tsquery.pyx describes, and evaluates it.
cimport cython
from libc.stdint cimport uint8_t

cdef enum:
    TERM = 0
    NOT = 1
    AND = 2
    OR = 3
    PHRASE = 4

cdef struct Query:
    const uint8_t *items
    const uint8_t *data
    Py_ssize_t count                 # of items
    Py_ssize_t data_size

cdef struct Item:
    int kind
    int weights                      # of a term: a bit for each that it accepts
    bint is_prefix
    bint is_in_phrase
    const uint8_t *lexeme
    Py_ssize_t size                  # of the lexeme; the distance of a PHRASE

# The positions at which a part of a query holds.
cdef struct Places:
    Py_ssize_t start, count          # in Matcher._positions
    Py_ssize_t width                 # from the first word of a match to its last, whose position is the one listed
    bint is_complement               # it holds everywhere else
    bint is_unknown                  # a lexeme has no positions

# An occurrence of a term, at the index of a word in some sequence of words.
cdef struct Hit:
    int item, index, position

# Borrows the bytes. Raises ValueError if they are too few for their items.
cdef int open_query(Query *query, bytes stored) except -1
# An item whose bounds are damaged has an empty lexeme.
cdef Item item_at(const Query *query, Py_ssize_t index) noexcept nogil
# Returns a block with room for `count` elements, and notes its new capacity.
cdef void *grown(void *block, Py_ssize_t *capacity, Py_ssize_t count, size_t element_size) except NULL


cdef class Matcher:
    cdef bytes _stored
    cdef Query query
    cdef Places *_stack
    cdef Py_ssize_t *_positions
    cdef Py_ssize_t _used, _capacity

    cdef bint evaluate(self) except -1
    cdef int _term(self, Py_ssize_t index, const Item *term, Places *places) except -1
    cdef int _add(self, Py_ssize_t position) except -1
    cdef int _combine(self, const Item *operator, Places *left, const Places *right) except -1


@cython.final
cdef class VectorMatcher(Matcher):
    cdef Vector vector
    cdef object check                # may raise; None: there is none


@cython.final
cdef class WindowMatcher(Matcher):
    cdef Hit *_hits
    cdef Py_ssize_t _hit_count, _hit_capacity
    cdef bint _is_sorted
    cdef int _first, _last

    cpdef int add_hit(self, int item, int index, int position) except -1
    cpdef bint holds(self, int first, int last) except -1
