"""Sets of rows that a search of texts has found: lists of lexemes, and their intersections, unions and differences.

A set is an array of pointers to postings in the cache, so an operation copies no key. An intersection leaps through the
longer set, and its time depends on the shorter.
"""
cimport cython
from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.stdint cimport UINT32_MAX, uint8_t, uint16_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport free, malloc, qsort
from libc.string cimport memcpy, memset

from phantomdb.query.library._ext.text_search cimport POSITION_MAX, WEIGHT_SHIFT, Entry, vector_of


cdef void *allocated(size_t size) except NULL:
    cdef void *memory = malloc(size + 1)
    if memory == NULL:
        raise MemoryError()
    return memory


cdef Rows new_rows(size_t room, tuple owners):
    cdef Rows rows = Rows.__new__(Rows)
    rows.items, rows.owners = <Hit *> allocated(room * sizeof(Hit)), owners
    return rows


@cython.final
cdef class Rows:
    """A set of rows. It iterates over their keys in order."""

    def __dealloc__(self):
        free(self.items)

    def __len__(self):
        return self.count

    def __iter__(self):
        cdef _RowKeys keys = _RowKeys.__new__(_RowKeys)
        keys.rows = self
        return keys

    def __and__(self, Rows other not None):
        cdef Rows few = self if self.count <= other.count else other, many = other if few is self else self
        cdef Rows both = new_rows(few.count, few.owners)
        cdef size_t at, place = 0
        for at in range(few.count):
            place = seek(many.items, place, many.count, few.items[at])
            if place == many.count:
                break
            both.items[both.count] = few.items[at]
            both.count += compare_rows(many.items[place], few.items[at]) == 0
        return both

    def __sub__(self, Rows other not None):
        cdef Rows left = new_rows(self.count, self.owners)
        cdef size_t at, place = 0
        for at in range(self.count):
            place = seek(other.items, place, other.count, self.items[at])
            left.items[left.count] = self.items[at]
            left.count += place == other.count or compare_rows(other.items[place], self.items[at]) != 0
        return left

    def __or__(self, Rows other not None):
        if self.count == 0 or other.count == 0:
            return self if self.count else other
        cdef Rows either = new_rows(self.count + other.count, self.owners + other.owners)
        cdef Hit *out = either.items
        cdef size_t mine = 0, its = 0
        cdef int order
        while mine < self.count and its < other.count:
            order = compare_rows(self.items[mine], other.items[its])
            out[0] = self.items[mine] if order <= 0 else other.items[its]
            out += 1
            mine += order <= 0
            its += order >= 0
        memcpy(out, self.items + mine, (self.count - mine) * sizeof(Hit))
        out += self.count - mine
        memcpy(out, other.items + its, (other.count - its) * sizeof(Hit))
        either.count = out - either.items + other.count - its
        return either


@cython.final
cdef class TermVectors:
    """Puts the tsvectors of the rows `among` together from the lists of some lexemes. `terms`: (lexeme, its rows),
    sorted. A prefix may stand for thousands of them, so each list is read once, and not searched for each row."""

    def __cinit__(self, list terms not None, Rows among not None):
        cdef size_t room = 0, term, at, place
        cdef Rows rows
        cdef int order
        self.lexemes = tuple([<bytes?> lexeme for lexeme, _ in terms])
        for _, listed in terms:
            room += min((<Rows?> listed).count, among.count)
        self.entries = <Entry *> allocated(len(terms) * sizeof(Entry))
        self.first_links = <const Link **> allocated(among.count * sizeof(Link *))
        memset(self.first_links, 0, among.count * sizeof(Link *))
        self.links = <Link *> allocated(room * sizeof(Link))
        cdef Link *link = self.links
        for term in reversed(range(len(terms))):
            rows, at, place = terms[term][1], 0, 0
            while at < rows.count and place < among.count:
                order = compare_rows(rows.items[at], among.items[place])
                if order < 0:
                    at = seek(rows.items, at + 1, rows.count, among.items[place])
                elif order > 0:
                    place = seek(among.items, place + 1, among.count, rows.items[at])
                else:
                    link.hit, link.term, link.next = rows.items[at], term, self.first_links[place]
                    self.first_links[place] = link
                    link, at, place = link + 1, at + 1, place + 1

    def __dealloc__(self):
        free(self.entries)
        free(self.links)
        free(self.first_links)

    cdef bytes of(self, size_t place):
        cdef const Link *link = self.first_links[place]
        cdef bytes lexeme
        self.count = 0
        while link != NULL:
            lexeme = self.lexemes[link.term]
            self.entries[self.count] = Entry(<const uint8_t *> lexeme, len(lexeme), link.hit.key + link.hit.key_size,
                                             link.hit.position_count)
            self.count += 1
            link = link.next
        return vector_of(self.entries, self.count)


@cython.final
cdef class _RowKeys:
    cdef Rows rows
    cdef size_t at

    def __iter__(self):
        return self

    def __next__(self):
        if self.rows is None or self.at == self.rows.count:
            raise StopIteration
        cdef Hit hit = self.rows.items[self.at]
        self.at += 1
        return PyBytes_FromStringAndSize(<const char *> hit.key, hit.key_size)


cpdef Rows rows_of(tuple pieces):
    cdef size_t count = 0, at
    cdef Postings piece
    for item in pieces:
        count += (<Postings?> item).count
    cdef Rows rows = new_rows(count, (pieces,))
    cdef Hit *out = rows.items
    for piece in pieces:
        for at in range(piece.count):
            out[at] = piece.items + at
        out += piece.count
    rows.count = count
    return rows


def lists_of(tuple pieces not None):
    cdef Rows given = rows_of(pieces), rows
    cdef dict starts = {}, lists = {}
    cdef size_t start, stop = 0
    cdef Postings piece
    for piece in pieces:
        for ending, start in piece.list_starts.items():
            starts.setdefault(ending, stop + start)          # a list may go on in the next piece
        stop += piece.count
    for ending, start in reversed(starts.items()):
        lists[ending] = rows = new_rows(stop - start, given.owners)
        memcpy(rows.items, given.items + start, (stop - start) * sizeof(Hit))
        rows.count, stop = stop - start, start
    return lists


cdef int by_row(const void *one, const void *other) noexcept nogil:
    return compare_rows((<const Hit *> one)[0], (<const Hit *> other)[0])


cdef int by_position(const void *one, const void *other) noexcept nogil:
    return <int> (<const uint16_t *> one)[0] - <int> (<const uint16_t *> other)[0]


cdef bint merge_row(const Hit *hits, size_t count, int weights, uint16_t *positions, Posting *out,
                    uint8_t *data) noexcept nogil:
    """Makes one posting of those that a row has in several lists, with its key and positions at `data`. False: no
    position has one of the weights. As in PostgreSQL, a lexeme without positions has every weight, and leaves the
    positions of the others unknown."""
    cdef const uint8_t *stored
    cdef uint64_t occurrences = 0
    cdef size_t number, at, found = 0
    cdef bint is_stripped = False
    for number in range(count):
        stored = hits[number].key + hits[number].key_size
        is_stripped |= hits[number].position_count == 0
        if weights == 0 or hits[number].position_count == 0:
            occurrences += hits[number].count
        for at in range(hits[number].position_count):
            if weights == 0 or weights >> (stored[2 * at + 1] >> (WEIGHT_SHIFT - 8)) & 1:
                positions[found] = (stored[2 * at] | stored[2 * at + 1] << 8) & POSITION_MAX
                found += 1
                occurrences += weights != 0
    if count > 1:
        qsort(positions, found, sizeof(uint16_t), by_position)
    out[0] = hits[0][0]
    out.key, out.count, out.position_count = data, <uint32_t> min(occurrences, <uint64_t> UINT32_MAX), 0
    memcpy(data, hits[0].key, out.key_size)
    data += out.key_size
    for at in range(0 if is_stripped else found):
        if at == 0 or positions[at] != positions[at - 1]:
            data[2 * out.position_count], data[2 * out.position_count + 1] = positions[at] & 255, positions[at] >> 8
            out.position_count += 1
    return occurrences != 0


def merged(tuple pieces not None, bint is_sorted, int weights):
    cdef Rows given = rows_of(pieces)
    cdef size_t first = 0, stop, key_bytes = 0, position_count = 0
    cdef uint8_t *data
    cdef Posting *out
    for stop in range(given.count):
        key_bytes += given.items[stop].key_size
        position_count += given.items[stop].position_count
    cdef Postings piece = new_postings(given.count, key_bytes + 2 * position_count, &data)
    cdef uint16_t *positions = <uint16_t *> allocated(position_count * sizeof(uint16_t))
    with nogil:
        if not is_sorted:
            qsort(given.items, given.count, sizeof(Hit), by_row)
        while first < given.count:
            stop = first + 1
            while stop < given.count and compare_rows(given.items[first], given.items[stop]) == 0:
                stop += 1
            out = piece.items + piece.count
            if merge_row(given.items + first, stop - first, weights, positions, out, data):
                data += out.key_size + 2 * out.position_count
                piece.count += 1
            first = stop
    free(positions)
    return rows_of((piece,))
