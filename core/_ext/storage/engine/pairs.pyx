"""Pairs for scans: a tuple that its receiver has dropped is filled again, as by zip() and dict.items().

Making and freeing the tuple would take an eighth of a scan's time. Two take turns, because a loop's variable still
holds one row while the loop asks for the next.
"""
from cpython.ref cimport Py_INCREF, Py_XDECREF, PyObject
from cpython.tuple cimport PyTuple_GET_ITEM, PyTuple_New, PyTuple_SET_ITEM

cdef extern from *:
    """
    #if PY_VERSION_HEX >= 0x030E0000
    #define phantomdb_forget_hash(tuple) (((PyTupleObject *) (tuple))->ob_hash = -1)
    #else
    #define phantomdb_forget_hash(tuple) ((void) 0)
    #endif
    """
    void forget_hash "phantomdb_forget_hash"(object pair) noexcept
    Py_ssize_t reference_count "Py_REFCNT"(PyObject *value) noexcept      # an `object` would be one more reference

cdef object _older_pair = None, _newer_pair = None


cdef inline object pair_of(bytes key, bytes value):
    """(key, value). A tuple of bytes is in no cycle, so it does not matter whether the garbage collector tracks it."""
    global _older_pair, _newer_pair
    cdef object pair
    if reference_count(<PyObject *> _older_pair) == 1:
        pair = _older_pair
        Py_XDECREF(PyTuple_GET_ITEM(pair, 0))
        Py_XDECREF(PyTuple_GET_ITEM(pair, 1))
        forget_hash(pair)
    else:
        pair = PyTuple_New(2)
    Py_INCREF(key)
    PyTuple_SET_ITEM(pair, 0, key)
    Py_INCREF(value)
    PyTuple_SET_ITEM(pair, 1, value)
    _older_pair, _newer_pair = _newer_pair, pair
    return pair


cdef inline void forget_pairs() noexcept:
    """Lets go of the last rows, which may be large."""
    global _older_pair, _newer_pair
    _older_pair = _newer_pair = None
