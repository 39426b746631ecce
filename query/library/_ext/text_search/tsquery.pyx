"""The stored form of a tsquery, and whether it matches. Numbers are little-endian.

    uint32     the number of items
    8 bytes    for each item, in postfix order:  uint8 kind,  uint8 weights | 16 if a prefix | 32 if below a PHRASE,
               uint16 the size of its lexeme or its distance,  uint32 the offset of its lexeme
    lexemes

Postfix order needs no recursion, however deep a query is. Each part of a query gives a set of positions, or the
complement of one: NOT takes the complement, OR the union, AND the intersection, and PHRASE the intersection after a
shift. Outside phrases the sets are only "nowhere" and "everywhere".
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING
from cpython.mem cimport PyMem_Free, PyMem_Malloc, PyMem_Realloc
from cpython.pyport cimport PY_SSIZE_T_MAX
from libc.stdlib cimport qsort
from libc.string cimport memmove

cdef enum:
    ALL_WEIGHTS = 15
    IS_PREFIX = 16
    IS_IN_PHRASE = 32
    UNCHECKED_LEXEMES = 64           # that one prefix finds
    UNCHECKED_ITEMS = 256            # with more, the rows between two checks of the executor may take long


cdef int open_query(Query *query, bytes stored) except -1:
    cdef Py_ssize_t size = len(stored)
    cdef const uint8_t *start = <const uint8_t *> PyBytes_AS_STRING(stored)
    if size < 4 or word_at(start, 0) > (size - 4) // 8:
        raise ValueError("a damaged tsquery")
    query.count = word_at(start, 0)
    query.items = start + 4
    query.data = query.items + 8 * query.count
    query.data_size = start + size - query.data
    return 0


cdef Item item_at(const Query *query, Py_ssize_t index) noexcept nogil:
    cdef const uint8_t *item = query.items + 8 * index
    cdef Py_ssize_t size = item[2] | item[3] << 8, offset = word_at(item, 1)
    if item[0] == TERM and offset + size > query.data_size:
        offset = size = 0
    return Item(item[0], item[1] & ALL_WEIGHTS or ALL_WEIGHTS, item[1] & IS_PREFIX, item[1] & IS_IN_PHRASE,
                query.data + offset, size)


cdef void *grown(void *block, Py_ssize_t *capacity, Py_ssize_t count, size_t element_size) except NULL:
    if block != NULL and count <= capacity[0]:
        return block
    block = PyMem_Realloc(block, (2 * count + 16) * element_size)
    if block == NULL:
        raise MemoryError
    capacity[0] = 2 * count + 16
    return block


cdef inline bint is_nowhere(const Places *places) noexcept nogil:
    return not (places.count or places.is_complement or places.is_unknown)


cdef class Matcher:
    """Evaluates a query. A subclass says where its terms occur."""

    def __cinit__(self, bytes query not None):
        self._stored = query
        open_query(&self.query, query)
        self._stack = <Places *> PyMem_Malloc((self.query.count + 1) * sizeof(Places))
        if self._stack == NULL:
            raise MemoryError

    def __dealloc__(self):
        PyMem_Free(self._stack)
        PyMem_Free(self._positions)

    cdef int _term(self, Py_ssize_t index, const Item *term, Places *places) except -1:
        """Below a phrase it adds the term's positions, in ascending order. Elsewhere it sets `is_complement` if the
        term occurs."""
        raise NotImplementedError

    cdef int _add(self, Py_ssize_t position) except -1:
        self._positions = <Py_ssize_t *> grown(self._positions, &self._capacity, self._used + 1, sizeof(Py_ssize_t))
        self._positions[self._used] = position
        self._used += 1
        return 0

    cdef bint evaluate(self) except -1:
        cdef Py_ssize_t index, depth = 0
        cdef Places *top = NULL
        cdef Item item
        self._used = 0
        for index in range(self.query.count):
            item = item_at(&self.query, index)
            if depth < (0 if item.kind == TERM else 1 if item.kind == NOT else 2):
                raise ValueError("a damaged tsquery")
            if item.kind == TERM:
                top = self._stack + depth
                top[0] = Places(self._used, 0, 0, False, False)
                depth += 1
                self._term(index, &item, top)
                top.count = self._used - top.start
            elif item.kind == NOT:
                top.is_complement = not top.is_complement
            else:
                top -= 1
                depth -= 1
                self._combine(&item, top, top + 1)
                if item.kind == PHRASE and not item.is_in_phrase:
                    top[0] = Places(top.start, 0, 0, not (top.is_unknown or is_nowhere(top)), False)
                self._used = top.start + top.count
        return top != NULL and top.is_complement

    cdef int _combine(self, const Item *operator, Places *left, const Places *right) except -1:
        """Puts the result in the place of the left operand."""
        cdef bint is_union = operator.kind == OR, in_left, in_right, is_complement
        cdef Py_ssize_t left_width = 0 if is_nowhere(left) else left.width
        cdef Py_ssize_t right_width = 0 if is_nowhere(right) else right.width
        cdef Py_ssize_t width = max(left_width, right_width), start = self._used
        cdef Py_ssize_t left_shift = width - left_width, right_shift = width - right_width
        cdef Py_ssize_t on_left = 0, on_right = 0, next_left, next_right
        if not is_union and (is_nowhere(left) or is_nowhere(right)):
            left[0] = Places(left.start, 0, 0, False, False)
            return 0
        if left.is_unknown or right.is_unknown:
            left[0] = Places(left.start, 0, 0, False, True)
            return 0
        if operator.kind == PHRASE:
            width = left_width + operator.size + right_width
            left_shift, right_shift = operator.size + right_width, 0
        if is_union:
            is_complement = left.is_complement or right.is_complement
        else:
            is_complement = left.is_complement and right.is_complement
        while on_left < left.count or on_right < right.count:
            next_left = next_right = PY_SSIZE_T_MAX
            if on_left < left.count:
                next_left = self._positions[left.start + on_left] + left_shift
            if on_right < right.count:
                next_right = self._positions[right.start + on_right] + right_shift
            in_left = (next_left <= next_right) != left.is_complement
            in_right = (next_right <= next_left) != right.is_complement
            if ((in_left or in_right) if is_union else (in_left and in_right)) != is_complement:
                self._add(min(next_left, next_right))
            on_left += next_left <= next_right
            on_right += next_right <= next_left
        if self._used > start:
            memmove(self._positions + left.start, self._positions + start, (self._used - start) * sizeof(Py_ssize_t))
        left[0] = Places(left.start, self._used - start, width, is_complement, False)
        return 0


cdef int compare_positions(const void *left, const void *right) noexcept nogil:
    return <int> ((<const Py_ssize_t *> left)[0] - (<const Py_ssize_t *> right)[0])


@cython.final
cdef class VectorMatcher(Matcher):
    """Finds the terms in a tsvector."""

    cdef int _term(self, Py_ssize_t index, const Item *term, Places *places) except -1:
        cdef Py_ssize_t end, first = find(&self.vector, term.lexeme, term.size, term.is_prefix, &end), number, at
        cdef Entry entry
        if end - first > UNCHECKED_LEXEMES and self.check is not None:
            self.check()
        for number in range(first, end):
            entry = entry_at(&self.vector, number)
            if not entry.count:      # it has any weight, at any position
                places.is_unknown, places.is_complement = term.is_in_phrase != 0, term.is_in_phrase == 0
                return 0
            for at in range(entry.count):
                if term.weights >> (position_at(&entry, at) >> WEIGHT_SHIFT) & 1:
                    if not term.is_in_phrase:
                        places.is_complement = True
                        return 0
                    self._add(position_at(&entry, at) & POSITION_MAX)
        if end - first > 1 and self._used > places.start:
            qsort(self._positions + places.start, self._used - places.start, sizeof(Py_ssize_t), compare_positions)
            end, self._used = self._used, places.start + 1
            for at in range(places.start + 1, end):
                if self._positions[at] != self._positions[self._used - 1]:
                    self._add(self._positions[at])
        return 0


cdef int compare_hits(const void *left_one, const void *right_one) noexcept nogil:
    cdef const Hit *left = <const Hit *> left_one
    cdef const Hit *right = <const Hit *> right_one
    return left.item - right.item or left.index - right.index


@cython.final
cdef class WindowMatcher(Matcher):
    """Finds the terms in a stretch of a sequence of words. Ranks by covers and headlines search for short stretches."""

    def __dealloc__(self):
        PyMem_Free(self._hits)

    cpdef int add_hit(self, int item, int index, int position) except -1:
        """Notes that the word `index` is an occurrence of the term that is the query's item number `item`."""
        self._hits = <Hit *> grown(self._hits, &self._hit_capacity, self._hit_count + 1, sizeof(Hit))
        self._hits[self._hit_count] = Hit(item, index, position)
        self._hit_count += 1
        self._is_sorted = False
        return 0

    cpdef bint holds(self, int first, int last) except -1:
        """Whether the words from `first` to `last` match the query."""
        if self._hit_count and not self._is_sorted:
            qsort(self._hits, self._hit_count, sizeof(Hit), compare_hits)
        self._first, self._last, self._is_sorted = first, last, True
        return self.evaluate()

    cdef int _term(self, Py_ssize_t index, const Item *term, Places *places) except -1:
        cdef Hit wanted = Hit(index, self._first, 0)
        cdef Py_ssize_t low = 0, high = self._hit_count, middle
        while low < high:
            middle = (low + high) >> 1
            if compare_hits(self._hits + middle, &wanted) < 0:
                low = middle + 1
            else:
                high = middle
        while low < self._hit_count and self._hits[low].item == index and self._hits[low].index <= self._last:
            if not term.is_in_phrase:
                places.is_complement = True
                break
            if self._used == places.start or self._positions[self._used - 1] < self._hits[low].position:
                self._add(self._hits[low].position)
            low += 1
        return 0


def matches(check, bytes vector not None, bytes query not None):
    """vector @@ query. For a long query, and for each prefix of many lexemes, it calls `check`, which may raise."""
    cdef VectorMatcher matcher = VectorMatcher.__new__(VectorMatcher, query)
    if matcher.query.count > UNCHECKED_ITEMS:
        check()
    matcher.check = check
    open_vector(&matcher.vector, vector)
    return matcher.evaluate()
