"""The functions of many values: greatest and least, the elements of arrays, and aggregates that count, pick or collect.

A `key` is the sort key of the values (query/values/ordering.py). query/functions/aggregates.py says what the state of
an aggregate offers.
"""
cimport cython
from cpython.object cimport Py_GT, Py_LT, PyObject_RichCompareBool

from phantomdb.query._ext.support cimport after_call
from phantomdb.query._ext.rows.spilling cimport Sorter
from phantomdb.core._ext.support cimport admitted

from phantomdb.query._ext.values import same

cdef enum:
    LONG = 20

LONG_ARRAY = LONG

cdef object _same = same


cdef inline object key_of(object key, object value):
    return value if value is None or key is _same else key(value)


# -------------------------------------------------------------------- arguments

def extreme(bint is_greatest, key, *values):
    cdef Extreme state = Extreme.__new__(Extreme)
    state.key, state.is_greatest = key, is_greatest
    for value in values:
        state.take(value)
    return state.best


def nullif(key, value, other):
    return None if value is None or (other is not None and key_of(key, value) == key_of(key, other)) else value


# -------------------------------------------------------------------- arrays

cdef inline bint is_equal(object key, object item, object wanted_key) except -1:
    """NULL equals NULL."""
    return item is wanted_key if item is None or wanted_key is None else after_call(key_of(key, item)) == wanted_key


def positions(key, items, wanted):
    wanted = key_of(key, wanted)
    return [at for at, item in enumerate(items, 1) if is_equal(key, item, wanted)]


def without(key, items, unwanted):
    unwanted = key_of(key, unwanted)
    return None if items is None else [item for item in items if not is_equal(key, item, unwanted)]


cdef object keys_of(object indexed, object key, object items):
    if len(items) >= LONG:
        return indexed(items, key)
    return items if key is _same else [key_of(key, item) for item in items]


cdef inline bint has_key(object keys, object wanted, bint is_null_equal) except -1:
    if len(keys) >= LONG:            # keys that cannot be hashed are searched one by one
        after_call(admitted(None))
    return (is_null_equal or wanted is not None) and wanted in keys


def has_all(indexed, key, bint is_null_equal, items, wanted):
    there = keys_of(indexed, key, items)
    for sought in keys_of(indexed, key, wanted):
        if not has_key(there, sought, is_null_equal):
            return False
    return True


def has_any(indexed, key, bint is_null_equal, items, wanted):
    if len(items) < len(wanted):
        items, wanted = wanted, items
    there = keys_of(indexed, key, items)
    for sought in keys_of(indexed, key, wanted):
        if has_key(there, sought, is_null_equal):
            return True
    return False


def quantified(comparison, bint is_any, value, items):
    cdef bint is_open = False
    if items is None:
        return None
    compare = comparison()
    for item in items:
        if value is None or item is None:
            is_open = True
        elif bool(after_call(compare(value, item))) == is_any:
            return is_any
    return None if is_open else not is_any


# -------------------------------------------------------------------- aggregates

cdef class Count:
    cdef public long long count

    def add(self, value=True):
        self.count += value is not None

    def remove(self, value=True):
        self.count -= value is not None
        return True

    def result(self):
        return self.count


@cython.final
cdef class Extreme:
    cdef readonly object key
    cdef readonly bint is_greatest
    cdef object best, best_key

    def __init__(self, bint is_greatest, key):
        self.is_greatest, self.key = is_greatest, key

    cdef int take(self, object value) except -1:
        key = key_of(self.key, value)
        if value is not None and (self.best is None or PyObject_RichCompareBool(
                key, self.best_key, Py_GT if self.is_greatest else Py_LT)):
            self.best, self.best_key = value, key
        return 0

    def add(self, value):
        self.take(value)

    def result(self):
        return self.best


@cython.final
cdef class Truth:
    cdef bint decisive
    cdef long long count, decisive_count

    def __init__(self, *, bint decisive):
        self.decisive = decisive

    def add(self, value):
        self.take(value, 1)

    def remove(self, value):
        self.take(value, -1)
        return True

    cdef int take(self, object value, int step) except -1:
        if value is not None:
            self.count += step
            self.decisive_count += step * (bool(value) == self.decisive)
        return 0

    def result(self):
        return (self.decisive_count > 0) == self.decisive if self.count else None


@cython.final
cdef class Mode:
    cdef object key, best, first, last_key                   # the last two are of the run of equal values
    cdef long long best_count, count

    def __init__(self, key):
        self.key = key

    def add(self, value):
        if value is None:
            return
        key = key_of(self.key, value)
        if not self.count or key != self.last_key:
            self.first, self.last_key, self.count = value, key, 0
        self.count += 1
        if self.count > self.best_count:
            self.best, self.best_count = self.first, self.count

    def result(self):
        return self.best


@cython.final
cdef class StringAggregate:
    cdef list pieces
    cdef object empty

    def __init__(self, empty):
        self.pieces, self.empty = [], empty

    def add(self, value, delimiter):
        if value is not None:
            if self.pieces and delimiter is not None:
                self.pieces.append(delimiter)
            self.pieces.append(value)

    def result(self):
        if not self.pieces:
            return None
        self.pieces = [self.empty.join(self.pieces)]
        return self.pieces[0]


@cython.final
cdef class ArrayAggregate:
    cdef list values
    cdef object convert

    def __init__(self, convert=_same):
        self.values, self.convert = [], convert

    def add(self, value):
        self.values.append(value if self.convert is _same else self.convert(value))

    def result(self):
        return self.values.copy() or None


@cython.final
cdef class JsonTextAggregate:
    cdef list pieces
    cdef object write, separator

    def __init__(self, write, separator):
        self.pieces, self.write, self.separator = [], write, separator

    def add(self, value):
        if self.pieces:
            self.pieces.append(", " if value is None else self.separator)
        self.pieces.append(self.write(value))

    def result(self):
        return f"[{''.join(self.pieces)}]" if self.pieces else None


cdef class OrderedSet:
    cdef readonly object argument
    cdef readonly list values

    def __cinit__(self):
        self.values = []

    def add(self, argument, value):
        self.argument = argument
        if value is not None:
            self.values.append(value)


@cython.final
cdef class SortedAggregate:
    cdef object make
    cdef Py_ssize_t count
    cdef tuple orders, distinct
    cdef list rows

    def __init__(self, make, Py_ssize_t count, tuple orders not None, tuple distinct not None):
        self.make, self.count, self.orders, self.distinct, self.rows = make, count, orders, distinct, []

    def add(self, *values):
        self.rows.append(values)

    def result(self):
        cdef list rows = in_order(self.rows, self.distinct, True)
        cdef tuple row
        state = self.make()
        add = state.add
        for row in in_order(rows, self.orders, False):
            after_call(add(row[0]) if self.count == 1 else add(*row[:self.count]))
        return state.result()


cdef list in_order(list rows, tuple orders, bint is_distinct):
    """The rows have been counted by the operator that keeps them, so the sorter only orders them."""
    if not orders or len(rows) < 2:
        return rows
    cdef Sorter sorter = Sorter.__new__(Sorter)
    cdef Py_ssize_t position, number, last = -1
    cdef list kept = [], keys
    sorter.rows, sorter.columns, sorter.directions = rows, [], []
    for position, key, is_descending, nulls_first in orders:
        sorter.columns.append([key_of(key, (<tuple> row)[position]) for row in rows])
        sorter.directions.append((is_descending, nulls_first))
    for number in sorter.order():
        if is_distinct and last >= 0:
            for keys in sorter.columns:
                if keys[number] is not keys[last] and keys[number] != keys[last]:
                    break
            else:
                continue
        kept.append(rows[number])
        last = number
    return kept
