"""A stable sort of any number of rows: an external merge sort.

Whenever the budget has no more room, the rows in memory are sorted and written as a run. At the end the runs are
merged, in several passes if their first batches would not fit together.
"""
cimport cython

from heapq import heapify, heappop, heapreplace

cdef enum:
    MERGED_RUNS = 64                 # at a time
    ROW_BYTES = 64                   # in the lists of the sort
    SPARE_ITEMS = 16                 # that a top-k selection collects beyond twice as many


cdef list items_at(list items, list positions):
    return [items[<Py_ssize_t> position] for position in positions]


cdef int pack_all(list items, pack) except -1:
    """In place, so that only one item is in memory twice."""
    cdef Py_ssize_t i
    for i in range(len(items)):
        items[i] = pack(items[i])
    return 0


cdef bint precedes(list one, list other, list directions) except -1:
    cdef Py_ssize_t i
    for i in range(len(directions)):
        if one[i] is None or other[i] is None:
            if one[i] is not other[i]:
                return (one[i] is None) == <bint> (<tuple> directions[i])[1]
        elif one[i] < other[i]:
            return not (<tuple> directions[i])[0]
        elif other[i] < one[i]:
            return (<tuple> directions[i])[0]
    return False


@cython.final
cdef class Sorter(Holding):
    """Sorts rows by their keys. Those with equal keys keep their order."""

    def __init__(self, list directions not None, str purpose not None, claim=None):
        self.directions, self.purpose, self.claim = directions, purpose, claim
        self.rows, self.columns = [], [[] for _ in directions]

    cpdef int add(self, list keys, object row) except -1:
        cdef Py_ssize_t size = ROW_BYTES + size_of(row), i
        if len(keys) != len(self.columns):
            raise ValueError(f"{len(keys)} keys for {len(self.columns)} directions")
        for i in range(len(keys)):
            (<list> self.columns[i]).append(keys[i])
            size += 8 + size_of(keys[i])
        self.rows.append(row)
        if not self.take(size):
            self.write_run()
        return 0

    def add_first(self, items, key, pack, Py_ssize_t count, open_claim):
        """Top-k selection: from time to time it drops all but the first items, whose last key then rejects most others.
        It does so more often once they draw on the budget, so that it spills only if the first ones do not fit."""
        cdef Py_ssize_t size
        last = None
        for item in items:
            value = key(item)
            if last is not None and not value < last:
                continue
            (<list> self.columns[0]).append(value)
            self.rows.append(item)
            size = ROW_BYTES + size_of(item)
            if self.claim is None and self.used + size > free_bytes:
                self.claim = open_claim()
            if not self.take(size):
                pack_all(self.rows, pack)
                self.write_run()
            elif len(self.rows) - count > (count + SPARE_ITEMS if self.claim is None else count // 4):
                last = self.keep_first(count)
        if len(self.rows) > count:
            self.keep_first(count)
        pack_all(self.rows, pack)

    cdef object keep_first(self, Py_ssize_t count):
        cdef list order = self.order()[:count]
        self.used = self.used // len(self.rows) * count
        self.rows, self.columns = items_at(self.rows, order), [items_at(values, order) for values in self.columns]
        if self.granted:             # those that stay may be the wide ones
            self.used = max(self.used, sum(map(size_of, self.rows)))
        return self.columns[0][count - 1]

    cdef list order(self):
        """The sorted numbers of the rows in memory."""
        cdef Py_ssize_t i
        cdef list order = [i for i in range(len(self.rows))], values, nulls
        for i in range(len(self.columns) - 1, -1, -1):
            is_descending, nulls_first = self.directions[i]
            values = self.columns[i]
            nulls = [number for number in order if values[<Py_ssize_t> number] is None]
            if nulls:
                order = [number for number in order if values[<Py_ssize_t> number] is not None]
            order.sort(key=values.__getitem__, reverse=is_descending)
            if nulls:
                order = nulls + order if nulls_first else order + nulls
        return order

    cdef int write_run(self) except -1:
        cdef Py_ssize_t number
        if self.spool is None:
            self.spool, self.ends = on_disk(self), [0]
        for number in self.order():
            self.spool.append(([(<list> values)[number] for values in self.columns], self.rows[number]))
        self.ends.append(self.spool.count())
        self.rows, self.columns, self.used = [], [[] for _ in self.directions], 0
        return 0

    cdef object finished(self):
        cdef Spool longer
        cdef list rows = self.rows
        if self.spool is None:
            rows = rows if len(rows) < 2 else items_at(rows, self.order())
            self.rows, self.columns = [], []
            return rows
        rows = None
        self.write_run()
        self.release()
        while len(self.ends) > MERGED_RUNS + 1:
            longer, ends = on_disk(self), [0]
            for first in range(0, len(self.ends) - 1, MERGED_RUNS):
                for item in _merged(self.spool, self.ends[first:first + MERGED_RUNS + 1], self.directions, True):
                    longer.append(item)
                ends.append(longer.count())
            self.spool, self.ends = longer, ends
        return _merged(self.spool, self.ends, self.directions, False)

    def __iter__(self):
        yield from self.finished()


cdef Spool on_disk(Sorter sorter):
    cdef Spool spool = new_spool(sorter.purpose)
    spool.claim = sorter.claim.for_files()
    spool.spill()
    return spool


@cython.final
cdef class _Run:
    """The next (keys, row) of a run, as an item of a heap."""

    cdef object rest
    cdef tuple item
    cdef list directions
    cdef Py_ssize_t number

    def __lt__(self, _Run other not None):
        if self.number < other.number:
            return not precedes(other.item[0], self.item[0], self.directions)
        return precedes(self.item[0], other.item[0], self.directions)


def _merged(Spool spool not None, list ends not None, list directions not None, bint with_keys):
    cdef list heap = []
    cdef _Run run
    for number in range(1, len(ends)):
        run = _Run.__new__(_Run)
        run.rest, run.directions, run.number = spool.between(ends[number - 1], ends[number]), directions, number
        run.item = next(run.rest, None)
        if run.item is not None:
            heap.append(run)
    heapify(heap)
    while heap:
        run = heap[0]
        yield run.item if with_keys else run.item[1]
        run.item = next(run.rest, None)
        if run.item is None:
            heappop(heap)
        else:
            heapreplace(heap, run)
