# Sets of rows that a search of texts has found.
from libc.stddef cimport size_t

from phantomdb.query.library._ext.text_search cimport Entry

ctypedef const Posting *Hit

cdef enum:
    STEPS_BEFORE_LEAPS = 8

cdef class Rows:
    cdef Hit *items                  # in the order of their row keys, each row once
    cdef size_t count
    cdef tuple owners                # what keeps the postings alive

# Returns a set without rows, and with room for so many.
cdef Rows new_rows(size_t room, tuple owners)

cdef struct Link:                    # one of the entries of a row
    Hit hit
    size_t term
    const Link *next

cdef class TermVectors:
    cdef tuple lexemes
    cdef Entry *entries
    cdef Link *links
    cdef const Link **first_links    # of each row
    cdef Py_ssize_t count            # of the lexemes in the latest tsvector

    # The part of the tsvector of the row at this place that has the lexemes. Raises OverflowError.
    cdef bytes of(self, size_t place)

# Returns the first place from `at` on whose row is not before `wanted`.
cdef inline size_t seek(const Hit *items, size_t at, size_t count, Hit wanted) noexcept nogil:
    cdef size_t near = min(count, at + STEPS_BEFORE_LEAPS), leap = STEPS_BEFORE_LEAPS, high, middle
    while at < near:
        if compare_rows(items[at], wanted) >= 0:
            return at
        at += 1
    while at + leap < count and compare_rows(items[at + leap], wanted) < 0:
        at += leap
        leap *= 2
    high = min(count, at + leap)
    while at < high:
        middle = (at + high) >> 1
        if compare_rows(items[middle], wanted) < 0:
            at = middle + 1
        else:
            high = middle
    return at
