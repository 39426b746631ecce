"""From a stored tsquery to the rows that match it, by the lists of its terms.

Operations on sets of rows answer a query without a phrase. With one they give the rows that may match, and the
positions in the entries of these rows decide, by the same code as `@@` on a tsvector.
"""
cimport cython
from cpython.mem cimport PyMem_Free, PyMem_Malloc
from libc.stddef cimport size_t
from libc.string cimport memset

from phantomdb.query.library._ext.text_search cimport (NOT, OR, PHRASE, POSITION_MAX, TERM, Entry, Item, Matcher,
                                                       Places, Query, item_at, open_query, position_at)

cdef enum:
    ALL_WEIGHTS = 15
    UNCHECKED_ITEMS = 16             # a longer query may take long enough for somebody to cancel it
    ITEMS_BETWEEN_CHECKS = 1 << 16   # that are evaluated for rows

cdef Rows NO_ROWS = new_rows(0, ())


@cython.final
cdef class _Found:
    """The rows that may match a part of a query: `rows`, or all others. Without a phrase all of them do."""

    cdef Rows rows
    cdef bint is_complement, has_negation, has_phrase

    cdef void allow_all(self) noexcept:
        self.rows, self.is_complement = NO_ROWS, True

    cdef void negate(self) noexcept:
        self.is_complement, self.has_negation = not self.is_complement, True
        if self.has_phrase:          # a row with all its words may still lack the phrase
            self.allow_all()

    cdef int combine(self, int kind, _Found other) except -1:
        cdef bint is_union = kind == OR
        if kind == PHRASE:           # there a negation is about one position, and says nothing of the row
            if self.has_negation:
                self.allow_all()
            if other.has_negation:
                other.allow_all()
        if self.is_complement == other.is_complement:
            self.rows = self.rows | other.rows if is_union != self.is_complement else self.rows & other.rows
        else:
            wanted, unwanted = (other.rows, self.rows) if self.is_complement else (self.rows, other.rows)
            self.rows, self.is_complement = unwanted - wanted if is_union else wanted - unwanted, is_union
        self.has_negation |= other.has_negation
        self.has_phrase |= other.has_phrase or kind == PHRASE
        return 0


@cython.final
cdef class _EntryMatcher(Matcher):
    """Finds the terms in the entries of a row. The list of a term has seen to its weights and its prefix."""

    cdef list lists                  # for each item of the query; None for an operator
    cdef size_t *cursors             # in each of them
    cdef Hit row

    def __cinit__(self):
        self.cursors = <size_t *> PyMem_Malloc(self.query.count * sizeof(size_t) + 1)
        if self.cursors == NULL:
            raise MemoryError()
        memset(self.cursors, 0, self.query.count * sizeof(size_t))

    def __dealloc__(self):
        PyMem_Free(self.cursors)

    cdef int _term(self, Py_ssize_t index, const Item *term, Places *places) except -1:
        cdef Rows rows = <Rows> self.lists[index]
        cdef size_t place = seek(rows.items, self.cursors[index], rows.count, self.row)
        cdef Py_ssize_t at
        self.cursors[index] = place
        if place == rows.count or compare_rows(rows.items[place], self.row) != 0:
            return 0
        cdef Hit hit = rows.items[place]
        cdef Entry entry = Entry(NULL, 0, hit.key + hit.key_size, hit.position_count)
        if not term.is_in_phrase:
            places.is_complement = True
        elif entry.count == 0:
            places.is_unknown = True
        else:
            for at in range(entry.count):
                self._add(position_at(&entry, at) & POSITION_MAX)
        return 0

    cdef Rows among(self, Rows rows, check):
        cdef Rows found = new_rows(rows.count, rows.owners)
        cdef size_t at, evaluated = 0
        for at in range(rows.count):
            self.row = found.items[found.count] = rows.items[at]
            found.count += self.evaluate()
            evaluated += self.query.count
            if evaluated > ITEMS_BETWEEN_CHECKS and check is not None:
                evaluated = 0
                check()
        return found


def matching_rows(bytes stored not None, rows_with, check):
    cdef list stack = [], lists = []
    cdef _Found found, right
    cdef Query query
    cdef Item item
    cdef Py_ssize_t index
    open_query(&query, stored)
    for index in range(query.count):
        item = item_at(&query, index)
        if item.kind == TERM:
            found = _Found.__new__(_Found)
            found.rows = <Rows?> rows_with(item.lexeme[:item.size], item.weights if item.weights != ALL_WEIGHTS else 0,
                                           item.is_prefix != 0)
            stack.append(found)
        else:
            found = stack.pop()
            if item.kind == NOT:
                found.negate()
            else:
                right, found = found, stack.pop()
                found.combine(item.kind, right)
            stack.append(found)
        lists.append(found.rows if item.kind == TERM else None)
        if query.count > UNCHECKED_ITEMS and check is not None:
            check()
    if not stack:
        return NO_ROWS
    found = stack.pop()
    cdef Rows rows = <Rows?> (rows_with(b"", 0, False) - found.rows) if found.is_complement else found.rows
    if not found.has_phrase or rows.count == 0:
        return rows
    cdef _EntryMatcher matcher = _EntryMatcher.__new__(_EntryMatcher, stored)
    matcher.lists = lists
    return matcher.among(rows, check)
