"""What each statement of the general path asks about its parameters. parameters.py has the rest.

Integers and texts are handled here; any other value goes to type_of_value() and bound_value().
"""
from cpython.long cimport PyLong_AsLongLongAndOverflow

from collections.abc import Mapping

from phantomdb.query.plans.builder import type_of_value
from phantomdb.query.values import BIGINT, INT, TEXT as TEXT_TYPE
from phantomdb.query.values.parameters import bound_value


class TypedValues(list):
    """Parameters whose types are declared, not told by their classes. Each value has its type, or is None."""

    types = ()

    def __init__(self, values, types):
        super().__init__(values)
        self.types = types


cdef inline bint is_plain_sequence(parameters) noexcept:
    return type(parameters) is tuple or type(parameters) is list


cdef object type_of(value):
    cdef long long number
    cdef int overflow = 0
    if type(value) is int:
        number = PyLong_AsLongLongAndOverflow(value, &overflow)
        if not overflow:
            return INT if -0x80000000LL <= number <= 0x7FFFFFFFLL else BIGINT
    return TEXT_TYPE if type(value) is str else type_of_value(value)


cdef bint is_bound(value) except -1:
    """Whether bound_value() would certainly leave the value as it is."""
    cdef int overflow = 0
    if type(value) is not int:
        return value is None or type(value) is str
    PyLong_AsLongLongAndOverflow(value, &overflow)
    return not overflow


def are_simple(parameters):
    if not is_plain_sequence(parameters):
        return False
    for value in parameters:
        if not (is_bound(value) or type(value) is float or type(value) is bool):
            return False
    return True


def fast_key(text, parameters):
    if is_plain_sequence(parameters):
        return tuple([text] + [type(value) for value in parameters])
    return (text,) if type(parameters) is dict else None


def passed_types(parameters):
    if not is_plain_sequence(parameters):
        if isinstance(parameters, TypedValues):
            return parameters.types, ()
        if isinstance(parameters, Mapping):
            return tuple([type_of(value) for value in parameters.values()]), tuple(parameters)
    return tuple([type_of(value) for value in parameters]), ()


def are_in_order(keys, types, names):
    cdef Py_ssize_t position = 0
    if names or len(keys) != len(types):
        return False
    for key in keys:
        if type(key) is not int or key != position:
            return False
        position += 1
    return True


def parameter_values(keys, parameters):
    cdef list values = []
    for key in keys:
        value = parameters[key]
        values.append(value if is_bound(value) else bound_value(value))
    return values
