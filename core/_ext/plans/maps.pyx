"""The immutable map of the catalog: a changed copy shares all but a small part with the original.

    256 small dicts, by hash of the key        changed(): copies the dicts it changes, and the list of dicts

So changing a catalog with ten thousand tables takes microseconds, and the differences between two maps are found by
looking only into the dicts that they do not share. Each definition asks for them a dozen times.
"""
cimport cython

from collections.abc import ItemsView, KeysView, Mapping
from itertools import chain
from types import GenericAlias

cdef enum:
    BUCKETS = 256

BUCKET_COUNT = BUCKETS


cdef inline Py_ssize_t place_of(key) except -1:
    return <size_t> hash(key) % BUCKETS


@cython.final
cdef class PersistentMap:
    cdef readonly list _buckets

    def __cinit__(self):
        self._buckets = _NO_BUCKETS

    def __init__(self, items=()):
        self._buckets = self.changed_buckets((), items)

    @classmethod
    def __class_getitem__(cls, parameters):
        return GenericAlias(cls, parameters)

    def __reduce__(self):
        return PersistentMap, (list(self.items()),)

    def __getitem__(self, key):
        return (<dict> self._buckets[place_of(key)])[key]

    def get(self, key, default=None, /):
        return (<dict> self._buckets[place_of(key)]).get(key, default)

    def __contains__(self, key):
        return key in <dict> self._buckets[place_of(key)]

    def __iter__(self):
        return chain.from_iterable(self._buckets)

    def __len__(self):
        cdef Py_ssize_t count = 0
        for bucket in self._buckets:
            count += len(<dict> bucket)
        return count

    def __eq__(self, other):
        return dict(self.items()) == dict(other.items()) if isinstance(other, Mapping) else NotImplemented

    def keys(self):
        return KeysView(self)

    def items(self):
        return ItemsView(self)

    def values(self):
        return [value for bucket in self._buckets for value in (<dict> bucket).values()]

    def changed(self, removed, added):
        cdef PersistentMap after = PersistentMap.__new__(PersistentMap)
        after._buckets = self.changed_buckets(removed, added)
        return after

    cdef list changed_buckets(self, removed, added):
        cdef list buckets = list(self._buckets)
        for key in removed:
            del self.own_bucket(buckets, key)[key]
        for key, value in added:
            self.own_bucket(buckets, key)[key] = value
        return buckets

    cdef dict own_bucket(self, list buckets, key):
        """The key's dict among `buckets`, which is copied first if this map has it too."""
        cdef Py_ssize_t place = place_of(key)
        if buckets[place] is self._buckets[place]:
            buckets[place] = (<dict> buckets[place]).copy()
        return <dict> buckets[place]

    def distance(self, PersistentMap other not None):
        cdef Py_ssize_t place, count = 0
        for place in range(BUCKETS):
            count += self._buckets[place] is not other._buckets[place]
        return count

    def differences(self, PersistentMap before not None):
        cdef list keys = []
        cdef dict ours, theirs
        cdef Py_ssize_t place
        for place in range(BUCKETS):
            ours, theirs = <dict> self._buckets[place], <dict> before._buckets[place]
            if ours is not theirs:
                keys += [key for key, value in ours.items() if theirs.get(key) is not value]
                keys += [key for key in theirs if key not in ours]
        return keys


cdef list _NO_BUCKETS = [{}] * BUCKET_COUNT
Mapping.register(PersistentMap)
