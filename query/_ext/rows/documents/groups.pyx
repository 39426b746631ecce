"""Groups encoded documents by one value, with sums and counts of numbers: the simplest form of $group.

    {"$group": {"_id": "$city", "n": {"$sum": 1}, "age": {"$avg": "$age"}}}

A key that cannot be compared by its bytes, a sum that needs more than an int or a double, or more groups than the
budget has room for raise ValueError. The stage then does the work itself (frontends/document/stages/groups.py).
"""
from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.stdint cimport int64_t, uint8_t
from libc.stddef cimport size_t
from libc.string cimport memset

from phantomdb.core._ext.support cimport checked, raise_status
from phantomdb.query._ext.values cimport FIELD_OTHER, READING_EXACT, FieldPath, path_find
from phantomdb.core._ext.codec cimport (FIELD_NULL, FIELD_VALUE, VALUE_ANY, VALUE_DECIMAL, VALUE_FLOAT, VALUE_INT,
                                        buffer_free, buffer_init, buffer_reserve, float_get, int_get, is_scalar)

from phantomdb.core._ext import codec as _document

cdef object document_encode = _document.encode
cdef size_t GROUP_BYTES = 200        # in Python's objects, beside the key's bytes


cdef inline int find(FieldPath path, const char *fields, size_t size, const char **value, size_t *value_size) except -1:
    # no buffer: a value of any kind is taken as it stands
    cdef int state = path_find(&path.reader, fields, size, value, value_size, NULL)
    return raise_status(state) if state < 0 else state


cdef class Grouping(Holding):
    """The groups so far."""

    def __cinit__(self, key_path, paths):
        self.key_path = FieldPath(key_path, VALUE_ANY, reading=READING_EXACT)
        self.paths = [None if path is None else FieldPath(path, VALUE_ANY, reading=READING_EXACT) for path in paths]
        self.numbers, self.keys = {}, []
        buffer_init(&self.states, NULL, 0)

    def __init__(self, key_path, paths):
        self.purpose = "groups"

    def __dealloc__(self):
        buffer_free(&self.states)

    cdef int add(self, const char *fields, size_t size) except -1:
        cdef const char *p
        cdef size_t value_size, width = len(self.paths) * sizeof(GroupState)
        cdef int kind, i
        cdef int64_t number
        cdef double real
        cdef GroupState *state
        cdef bytes key
        cdef int key_state = find(self.key_path, fields, size, &p, &value_size)
        if key_state == FIELD_OTHER:
            raise ValueError("a key of a group is in an array")
        if key_state == FIELD_NULL:
            key = b"\0"                                     # missing is null
        else:
            kind = <uint8_t> p[0]
            if kind == VALUE_DECIMAL or not is_scalar(kind):
                raise ValueError("a key of a group is not compared by its bytes")
            key = PyBytes_FromStringAndSize(p, value_size)
            if kind == VALUE_INT and value_size == 1 + 8:   # it may be a padded long
                checked(int_get(p + 1, value_size - 1, &number))
                key = document_encode(number)
            elif kind == VALUE_FLOAT:                       # 1.0 is 1
                checked(float_get(p + 1, value_size - 1, &real))
                if not -9007199254740992.0 < real < 9007199254740992.0:
                    raise ValueError("a key of a group is not compared by its bytes")
                if real == <int64_t> real:
                    key = document_encode(<int64_t> real)
        group = self.numbers.get(key)
        if group is None:
            if not self.take(GROUP_BYTES + 2 * len(key) + width):
                raise ValueError("the groups need files")
            group = self.numbers[key] = len(self.keys)
            self.keys.append(b"\0" if key_state == FIELD_NULL else PyBytes_FromStringAndSize(p, value_size))
            checked(buffer_reserve(&self.states, width))
            memset(self.states.data + self.states.size, 0, width)
            self.states.size += width
        state = <GroupState *> (self.states.data + <size_t> group * width)
        for i in range(len(self.paths)):
            if self.paths[i] is None:
                state[i].whole += 1
                state[i].count += 1
                continue
            if find(self.paths[i], fields, size, &p, &value_size) != FIELD_VALUE:
                continue
            kind = <uint8_t> p[0]
            if kind == VALUE_DECIMAL:
                raise ValueError("a decimal in a sum")
            if kind == VALUE_INT:
                checked(int_get(p + 1, value_size - 1, &number))
                state[i].is_long |= value_size > 1 + 4
                if state[i].is_real:
                    state[i].real += number
                elif -(1 << 62) < number < (1 << 62) and -(1 << 62) < state[i].whole < (1 << 62):
                    state[i].whole += number
                else:
                    raise ValueError("a sum near the bounds of 64 bits")
            elif kind == VALUE_FLOAT:
                checked(float_get(p + 1, value_size - 1, &real))
                if not state[i].is_real:
                    state[i].is_real, state[i].real = True, <double> state[i].whole
                state[i].real += real
            else:
                continue
            state[i].count += 1
        return 0

    def groups(self):
        """(encoded key, (sum, count, whether it has a long) of each accumulator) of each group, as they came."""
        cdef GroupState *state = <GroupState *> self.states.data
        cdef list sums
        for key in self.keys:
            sums = []
            for _ in self.paths:
                sums.append((state.real if state.is_real else state.whole, state.count, state.is_long))
                state += 1
            yield key, sums
