"""Scores by BM25 (Robertson and Zaragoza, "The Probabilistic Relevance Framework", 2009), and the rows by their scores.

    score = sum over the terms:  boost * idf * count * (k1 + 1) / (count + k1 * (1 - b + b * length / average length))
    idf   = ln(1 + (texts - texts with the term + 0.5) / (texts with the term + 0.5))

All rows of a search are scored at once, at a few nanoseconds each. They are put in order only as far as they are asked
for: each round selects the next best, eight times as many as the round before.
"""
cimport cython
from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.math cimport INFINITY, log
from libc.stddef cimport size_t
from libc.stdlib cimport calloc, free, realloc

cdef enum:
    FIRST_ROUND_ROWS = 16
    ROUND_GROWTH = 8
    KNOWN_RANKS_MAX = 4096

cdef struct Scored:
    double score
    size_t place                     # in the set of rows, and so in the order of row keys


@cython.final
cdef class ScoredTerm:
    """A lexeme of a search, with the figures of its list."""

    cdef readonly Rows rows
    cdef double weight, base, per_word

    def __init__(self, Rows rows not None, double row_count, double text_count, double total_length, double k1,
                 double b, double boost):
        self.rows = rows
        self.weight = boost * (k1 + 1) * log(1 + (text_count - row_count + 0.5) / (row_count + 0.5))
        self.base, self.per_word = k1 * (1 - b), k1 * b * text_count / total_length if total_length else 0

    def score(self, double count, double length):
        return score_of(self, count, length)


cdef inline double score_of(ScoredTerm term, double count, double length) noexcept nogil:
    return term.weight * count / (count + term.base + term.per_word * length)


cdef void add_scores(ScoredTerm term, Rows among, double *scores) noexcept:
    cdef Rows rows = term.rows
    cdef size_t at, place = 0
    cdef Hit hit
    if rows is among:
        for at in range(rows.count):
            scores[at] += score_of(term, rows.items[at].count, rows.items[at].length)
    elif rows.count <= among.count:
        for at in range(rows.count):
            hit = rows.items[at]
            place = seek(among.items, place, among.count, hit)
            if place < among.count and compare_rows(among.items[place], hit) == 0:
                scores[place] += score_of(term, hit.count, hit.length)
                place += 1
    else:
        for at in range(among.count):
            place = seek(rows.items, place, rows.count, among.items[at])
            if place < rows.count and compare_rows(hit := rows.items[place], among.items[at]) == 0:
                scores[at] += score_of(term, hit.count, hit.length)
                place += 1


cdef inline bint is_worse(Scored one, Scored other) noexcept nogil:
    return one.score < other.score or (one.score == other.score and one.place > other.place)


cdef inline void sift_down(Scored *heap, size_t count, size_t at, Scored item) noexcept nogil:
    """Puts `item` at or below `at`, in a heap that has the worst on top."""
    cdef size_t child = 2 * at + 1
    while child < count:
        child += child + 1 < count and is_worse(heap[child + 1], heap[child])
        if not is_worse(heap[child], item):
            break
        heap[at] = heap[child]
        at, child = child, 2 * child + 1
    heap[at] = item


@cython.final
cdef class ScoredRows:
    """Iterates over (minus score, row key) for the rows of `among`: the best first, and equal ones by their keys."""

    cdef Rows among
    cdef double *scores              # of each row; -INFINITY once a round has taken it
    cdef Scored *round               # the best first
    cdef size_t round_count, round_next, left_count

    def __cinit__(self, terms, Rows among not None):
        self.among, self.left_count = among, among.count
        self.scores = <double *> calloc(among.count + 1, sizeof(double))
        if self.scores == NULL:
            raise MemoryError()
        for term in terms:
            if (<ScoredTerm?> term).rows is not None:
                add_scores(<ScoredTerm> term, among, self.scores)

    @staticmethod
    def by_rank(Rows among not None, list terms not None, rank, query, normalization, weights):
        cdef ScoredRows scored = ScoredRows((), among)
        cdef TermVectors vectors = TermVectors(terms, among)
        cdef dict known = {}         # most rows have one of the lexemes once, so their tsvectors repeat
        cdef size_t at
        for at in range(among.count):
            vector = vectors.of(at)
            if (score := known.get(vector)) is None:
                score = rank(vector, query, normalization, weights) if vectors.count else INFINITY
                if len(known) < KNOWN_RANKS_MAX:
                    known[vector] = score
            scored.scores[at] = score
        return scored

    def __dealloc__(self):
        free(self.scores)
        free(self.round)

    def __iter__(self):
        return self

    def __next__(self):
        if self.round_next == self.round_count:
            if self.left_count == 0:
                raise StopIteration
            self.select(min(self.left_count, self.round_count * ROUND_GROWTH or <size_t> FIRST_ROUND_ROWS))
        cdef Scored best = self.round[self.round_next]
        cdef Hit hit = self.among.items[best.place]
        self.round_next += 1
        return 0.0 - best.score, PyBytes_FromStringAndSize(<const char *> hit.key, hit.key_size)

    cdef int select(self, size_t wanted) except -1:
        cdef Scored *heap = <Scored *> realloc(self.round, wanted * sizeof(Scored))
        cdef const double *scores = self.scores
        cdef Scored worst
        cdef size_t at
        cdef double least
        if heap == NULL:
            raise MemoryError()
        self.round = heap
        for at in range(wanted):
            heap[at] = Scored(scores[at], at)
        for at in reversed(range(wanted // 2)):
            sift_down(heap, wanted, at, heap[at])
        least = heap[0].score
        for at in range(wanted, self.among.count):
            if scores[at] > least:
                sift_down(heap, wanted, 0, Scored(scores[at], at))
                least = heap[0].score
        for at in reversed(range(wanted)):
            worst = heap[0]
            sift_down(heap, at, 0, heap[at])
            heap[at] = worst
            self.scores[worst.place] = -INFINITY
        self.round_count, self.round_next = wanted, 0
        self.left_count -= wanted
        return 0
