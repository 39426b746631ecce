"""How well a tsvector matches a tsquery, in PostgreSQL's numbers.

    by frequency   a query whose top is AND or a phrase: the nearness of all pairs of positions of two of its lexemes,
                   combined like probabilities. Any other: for each lexeme, the weight of its nth position over n².
    by covers      a cover is a shortest stretch of positions that matches. Each adds the harmonic mean of its weights,
                   divided by one more than the number of other words in it.

Which steps round to float and which do not is part of the result.
"""
cimport cython
from cpython.mem cimport PyMem_Free, PyMem_Malloc
from libc.math cimport exp, log, sqrt
from libc.stdlib cimport abs, qsort


# The bits of a normalization: what a rank is divided by.
cdef enum:
    BY_LOG_OF_LENGTH = 1
    BY_LENGTH = 2
    BY_DISTANCE_OF_COVERS = 4
    BY_LEXEMES = 8
    BY_LOG_OF_LEXEMES = 16
    BY_ITSELF = 32

cdef enum:
    NEAR_MAX = 100                   # positions that are further apart count almost nothing
    STEPS_BETWEEN_CHECKS = 1 << 20
    OCCURRENCES_MAX = 1 << 22        # about 200 MB

DEFAULT_WEIGHTS = (0.1, 0.2, 0.4, 1.0)           # of D, C, B and A

cdef double SUM_OF_INVERSE_SQUARES = 1.64493406685
cdef float NEARNESS[NEAR_MAX + 2]    # by distance
cdef int distance_
for distance_ in range(NEAR_MAX + 1):
    NEARNESS[distance_] = 1.0 / (1.005 + 0.05 * exp(distance_ / 1.5 - 2))
NEARNESS[NEAR_MAX + 1] = 1e-30

cdef struct Lexeme:                  # of the query
    Item term
    Py_ssize_t index
    Entry latest                     # of the entries that it has been found as
    bint is_found

cdef struct Match:
    int position, weight, entry, item


cdef int compare_terms(const void *left_one, const void *right_one) noexcept nogil:
    cdef const Lexeme *left = <const Lexeme *> left_one
    cdef const Lexeme *right = <const Lexeme *> right_one
    return (compare_lexemes(left.term.lexeme, left.term.size, right.term.lexeme, right.term.size)
            or <int> (right.index - left.index))


cdef Py_ssize_t distinct_lexemes(const Query *query, Lexeme *lexemes) noexcept nogil:
    """Lists them in their order. Of several terms with one lexeme the last counts."""
    cdef Py_ssize_t index, count = 0, kept = 0
    for index in range(query.count):
        lexemes[count].term, lexemes[count].index, lexemes[count].is_found = item_at(query, index), index, False
        count += lexemes[count].term.kind == TERM
    if count > 1:
        qsort(lexemes, count, sizeof(Lexeme), compare_terms)
    for index in range(count):
        if not kept or compare_lexemes(lexemes[index].term.lexeme, lexemes[index].term.size,
                                       lexemes[kept - 1].term.lexeme, lexemes[kept - 1].term.size):
            lexemes[kept] = lexemes[index]
            kept += 1
    return kept


cdef inline int position_or_last(const Entry *entry, Py_ssize_t index) noexcept nogil:
    """A lexeme without positions counts as one with the weight D at the very end."""
    return position_at(entry, index) if entry.count else POSITION_MAX


cdef float frequency(const Vector *vector, const Lexeme *lexemes, Py_ssize_t count,
                     const float *weights) noexcept nogil:
    cdef float rank = 0, series, best, weight
    cdef Py_ssize_t index, first, end, number, at, best_at
    cdef Entry entry
    for index in range(count):
        first = find(vector, lexemes[index].term.lexeme, lexemes[index].term.size, lexemes[index].term.is_prefix, &end)
        for number in range(first, end):
            entry = entry_at(vector, number)
            series, best, best_at = 0, -1, 0
            for at in range(entry.count or 1):
                weight = weights[position_or_last(&entry, at) >> WEIGHT_SHIFT]
                series += weight / <float> ((at + 1) * (at + 1))
                if weight > best:
                    best, best_at = weight, at
            rank += (best + series - best / <float> ((best_at + 1) * (best_at + 1))) / SUM_OF_INVERSE_SQUARES
    return rank / <float> count if count else rank


cdef float with_pairs(float rank, const Entry *one, const Entry *other, const float *weights) noexcept nogil:
    """Adds the pairs of positions of two lexemes to a rank, which is negative before the first pair."""
    cdef Py_ssize_t on_one, on_other
    cdef int here, there, distance
    cdef float share
    for on_one in range(one.count or 1):
        here = position_or_last(one, on_one)
        for on_other in range(other.count or 1):
            there = position_or_last(other, on_other)
            distance = abs((here & POSITION_MAX) - (there & POSITION_MAX))
            if distance or not (one.count and other.count):
                share = weights[here >> WEIGHT_SHIFT] * weights[there >> WEIGHT_SHIFT]
                share *= NEARNESS[distance if 0 < distance <= NEAR_MAX else NEAR_MAX + 1]
                share = sqrt(share)
                rank = share if rank < 0 else 1.0 - (1.0 - rank) * (1.0 - share)
    return rank


cdef int compare_matches(const void *left_one, const void *right_one) noexcept nogil:
    cdef const Match *left = <const Match *> left_one
    cdef const Match *right = <const Match *> right_one
    return left.position - right.position or left.weight - right.weight or left.entry - right.entry


@cython.final
cdef class Matches:
    """The places at which a vector has a term of a query, in the order of their positions."""
    cdef Match *items
    cdef Py_ssize_t count, capacity

    def __dealloc__(self):
        PyMem_Free(self.items)

    cdef int collect(self, const Vector *vector, WindowMatcher matcher, check) except -1:
        """Also tells the matcher of them."""
        cdef Py_ssize_t index, first, end, number, at, kept = 0
        cdef Item term
        cdef Entry entry
        cdef int position
        for index in range(matcher.query.count):
            term = item_at(&matcher.query, index)
            if term.kind != TERM:
                continue
            first = find(vector, term.lexeme, term.size, term.is_prefix, &end)
            if end - first > UNCHECKED_LEXEMES:
                check()
            for number in range(first, end):
                entry = entry_at(vector, number)
                if self.count + entry.count > OCCURRENCES_MAX:
                    raise OverflowError(f"the query has more than {<int> OCCURRENCES_MAX} occurrences to rank")
                self.items = <Match *> grown(self.items, &self.capacity, self.count + entry.count,
                                                  sizeof(Match))
                for at in range(entry.count):
                    position = position_at(&entry, at)
                    if term.weights >> (position >> WEIGHT_SHIFT) & 1:
                        self.items[self.count] = Match(position & POSITION_MAX, position >> WEIGHT_SHIFT, number,
                                                            index)
                        self.count += 1
        if self.count:
            qsort(self.items, self.count, sizeof(Match), compare_matches)
        for index in range(self.count):          # a place that several terms share counts once
            if not kept or compare_matches(self.items + index, self.items + kept - 1):
                self.items[kept] = self.items[index]
                kept += 1
            matcher.add_hit(self.items[index].item, kept - 1, self.items[index].position)
        self.count = kept
        return 0


@cython.final
cdef class Ranker:
    """`check` is called now and then during a long computation, which it may end by raising."""
    cdef object _check

    def __cinit__(self, check):
        self._check = check

    cdef inline int _spend(self, Py_ssize_t *steps, Py_ssize_t more) except -1:
        steps[0] += more
        if steps[0] > STEPS_BETWEEN_CHECKS:
            steps[0] = 0
            self._check()
        return 0

    cdef float _nearness(self, const Vector *vector, Lexeme *lexemes, Py_ssize_t count,
                         const float *weights) except -1:
        cdef float rank = -1
        cdef Py_ssize_t index, first, end, number, earlier, steps = 0
        cdef Lexeme *lexeme
        for index in range(count):
            lexeme = lexemes + index
            first = find(vector, lexeme.term.lexeme, lexeme.term.size, lexeme.term.is_prefix, &end)
            for number in range(first, end):
                lexeme.latest, lexeme.is_found = entry_at(vector, number), True
                for earlier in range(index):
                    if lexemes[earlier].is_found:
                        rank = with_pairs(rank, &lexeme.latest, &lexemes[earlier].latest, weights)
                        self._spend(&steps, 1 + lexeme.latest.count * lexemes[earlier].latest.count)
        return 1e-20 if rank < 0 else rank

    def by_frequency(self, bytes vector not None, bytes query not None, int normalization=0, tuple weights=None):
        """ts_rank()"""
        cdef Vector opened
        cdef Query asked
        cdef float rank
        cdef float of_weight[4]
        open_vector(&opened, vector)
        open_query(&asked, query)
        if not (opened.count and asked.count):
            return 0.0
        if asked.count > UNCHECKED_ITEMS:
            self._check()
        of_weight[0], of_weight[1], of_weight[2], of_weight[3] = weights or DEFAULT_WEIGHTS
        cdef Lexeme *lexemes = <Lexeme *> PyMem_Malloc(asked.count * sizeof(Lexeme))
        if lexemes == NULL:
            raise MemoryError
        cdef Py_ssize_t count = distinct_lexemes(&asked, lexemes)
        try:
            if count > 1 and item_at(&asked, asked.count - 1).kind in (AND, PHRASE):
                rank = self._nearness(&opened, lexemes, count, of_weight)
            else:
                rank = frequency(&opened, lexemes, count, of_weight)
        finally:
            PyMem_Free(lexemes)
        if normalization & BY_LOG_OF_LENGTH:
            rank /= log(length_of(&opened) + 1) / log(2)
        if normalization & BY_LENGTH:
            rank /= <float> length_of(&opened)
        if normalization & BY_LEXEMES:
            rank /= <float> opened.count
        if normalization & BY_LOG_OF_LEXEMES:
            rank /= log(opened.count + 1) / log(2)
        if normalization & BY_ITSELF:
            rank /= rank + <float> 1
        return rank

    cdef bint _next_cover(self, WindowMatcher matcher, int count, int *first, int *last,
                          Py_ssize_t *steps) except -1:
        """Finds the cover that ends first among those that begin at `first` or later."""
        cdef int start = first[0], end
        for end in range(start, count):
            self._spend(steps, matcher.query.count + end - start)
            if matcher.holds(start, end):
                first[0] = last[0] = end
                while not matcher.holds(first[0], end):
                    self._spend(steps, matcher.query.count + end - first[0])
                    first[0] -= 1
                return True
        return False

    def by_covers(self, bytes vector not None, bytes query not None, int normalization=0, tuple weights=None):
        """ts_rank_cd()"""
        cdef WindowMatcher matcher = WindowMatcher.__new__(WindowMatcher, query)
        cdef Matches found = Matches.__new__(Matches)
        cdef Vector opened
        cdef float of_weight[4]
        cdef double rank = 0, inverses, middle, previous_middle = 0, inverse_distances = 0
        cdef int first = 0, last = 0, at, others, covers = 0
        cdef Py_ssize_t steps = 0
        open_vector(&opened, vector)
        of_weight[0], of_weight[1], of_weight[2], of_weight[3] = weights or DEFAULT_WEIGHTS
        if matcher.query.count > UNCHECKED_ITEMS:
            self._check()
        found.collect(&opened, matcher, self._check)
        if not found.count:
            return 0.0
        while self._next_cover(matcher, found.count, &first, &last, &steps):
            inverses = 0
            for at in range(first, last + 1):
                inverses += 1.0 / of_weight[found.items[at].weight]
            others = found.items[last].position - found.items[first].position - (last - first)
            rank += (last - first + 1) / inverses / (1 + (others if others >= 0 else (last - first) // 2))
            middle = (found.items[first].position + found.items[last].position) / 2.0
            if covers and middle > previous_middle:
                inverse_distances += 1 / (middle - previous_middle)
            previous_middle = middle
            covers += 1
            first += 1
        if normalization & BY_LOG_OF_LENGTH:
            rank /= log(length_of(&opened) + 1)
        if normalization & BY_LENGTH:
            rank /= length_of(&opened)
        if normalization & BY_DISTANCE_OF_COVERS and inverse_distances > 0:
            rank /= covers / inverse_distances
        if normalization & BY_LEXEMES:
            rank /= opened.count
        if normalization & BY_LOG_OF_LEXEMES:
            rank /= log(opened.count + 1) / log(2)
        if normalization & BY_ITSELF:
            rank /= rank + 1
        return <float> rank
