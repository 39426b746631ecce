"""Auto-parameterization as a server's loop does it, for all protocols: a text runs by the statement of an earlier one
that sql_text.lift() gives the same shape, if it differs only in constants that have become parameters."""
cimport cython


@cython.final
cdef class Shape:
    def __init__(self, constants, tuple free not None, serves):
        self.constants, self.free, self.serves = list(constants), free, serves

    cpdef list values_of(self, list constants):
        cdef list learned = self.constants, values = []
        cdef Py_ssize_t i
        if constants is None or len(constants) != len(learned):
            return None
        for i in range(len(constants)):
            if type(constants[i]) is not type(learned[i]):
                return None
            if len(values) < len(self.free) and self.free[len(values)] == i:
                values.append(constants[i])
            elif constants[i] != learned[i] or (type(learned[i]) is not int and str(constants[i]) != str(learned[i])):
                return None
        return values if self.serves is None or self.serves(constants) else None
