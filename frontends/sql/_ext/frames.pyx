"""One call of a routine, and assignments to its variables.

Frame (routines/frame.py) has the rules of an assignment. A Destination asks it once for each pair of types, and repeats
the conversion by itself.
"""
cimport cython

from phantomdb.query._ext.rows cimport RowsFields
from phantomdb.core._ext.support cimport admitted

cdef enum:
    TURNS_BETWEEN_PAUSES = 16

cdef dict NO_TABLES = {}


cdef class FrameFields:
    """The stub says what the fields mean."""

    def __init__(self, sql, list values not None, list types not None, result):
        admitted(None)               # an inline run has little time
        self.values, self.types, self.result, self.sql, self.session = values, types, result, sql, sql.session
        self.rows = self.session.transaction_state.rows
        self.place, self.tables, self.domains, self.returned, self.errors = "", NO_TABLES, {}, [], []

    cdef object catalog(self):
        return (<RowsFields?> self.rows).catalog

    cdef object scope(self):
        return self.session.scope

    cdef int turn(self) except -1:
        admitted(None)
        self.turns += 1
        cdef bint pauses = self.turns % TURNS_BETWEEN_PAUSES == 0
        cancellation = self.session.cancellation
        if cancellation is not None and (pauses or cancellation.is_cancelled or cancellation.deadline is not None):
            cancellation.check()
        if pauses:
            self.pause()
        return 0

    def outputs(self, tuple variables not None):
        cdef list row = []
        for variable in variables:
            value, type_ = self.values[variable.slot], self.types[variable.slot]
            if len(variables) == 1 and (type_ is self.result or type_ == self.result):
                return value
            row.append(value if type_ is None or type_.composite is None else self.sql_value(variable.slot))
        return tuple(row)


@cython.final
cdef class Destination:
    def __init__(self, target):
        variable, field = self.target = target
        self.slot, self.is_record, self.is_required = variable.slot, variable.is_record, variable.is_required
        self.is_field, self.cached = field is not None, (None, None, 0, None)

    cdef int put(self, FrameFields frame, value, source) except -1:
        cdef list fields
        own, cached_source, position, convert = self.cached
        if (value is None and self.is_required) or (frame.domains and self.slot in frame.domains):
            frame.assign(self.target, value, source)
        elif self.is_record and not self.is_field and source.composite is not None:
            frame.values[self.slot], frame.types[self.slot] = value, source
        elif (source is not cached_source or frame.types[self.slot] is not own
              or (self.is_field and frame.values[self.slot] is None)):
            frame.assign(self.target, value, source)
            if value is not None and (conversion := frame.conversion(self.target, source)) is not None:
                self.cached = (frame.types[self.slot], source, *conversion)
        else:
            if value is not None and convert is not None:
                value = convert(value)
            if self.is_field:
                fields = list(frame.values[self.slot])
                fields[position] = value
                value = tuple(fields)
            frame.values[self.slot] = value
        return 0


@cython.final
cdef class RowDestination:
    def __init__(self, targets):
        self.destinations = tuple([Destination(target) for target in targets])

    cpdef int assign(self, FrameFields frame, row, type_) except -1:
        cdef tuple types = type_.composite.types
        cdef tuple values = (None,) * len(types) if row is None else tuple(row)
        cdef Destination destination = self.destinations[0]
        cdef Py_ssize_t position
        if len(self.destinations) == 1 and not destination.is_field:
            own = frame.types[destination.slot]
            if destination.is_record or (own.composite is not None and (len(types) != 1 or types[0] != own)):
                if row is None and not destination.is_record:
                    values, type_ = (None,) * len(own.composite.types), own
                return destination.put(frame, values, type_)
        if len(types) != len(self.destinations) and row is not None:
            frame.check_widths(len(types), len(self.destinations))
        for position in range(len(self.destinations)):
            destination = self.destinations[position]
            if position < len(types) and types[position].composite is None:
                destination.put(frame, values[position], types[position])
            else:
                frame.assign_column(destination.target, values, types, position)
        return 0
