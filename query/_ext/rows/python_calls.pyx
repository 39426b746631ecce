"""The work for each call of a Python function from SQL. query/python_functions/calls.py prepares these objects.

    Invoker     NULLs and conversions of the arguments, the function itself, the check of its result; for one statement
    RunCall     a call in the row executor, which asks for its Invoker once in a run
"""
cimport cython
from cpython.dict cimport PyDict_GetItem
from cpython.object cimport PyObject
from cpython.pythread cimport PyThread_get_thread_ident
from cpython.sequence cimport PySequence_Fast_ITEMS
from cpython.tuple cimport PyTuple_GET_ITEM, PyTuple_GET_SIZE

from phantomdb.query._ext.values cimport RowExpression
from phantomdb.core._ext.support cimport require_thread

from functools import partial

from msgspec.structs import replace

cdef extern from "Python.h":
    long long PyLong_AsLongLongAndOverflow(object value, int *overflow) except? -1
    object PyObject_Vectorcall(object function, PyObject **arguments, size_t count, PyObject *names)

cdef enum:
    CHECKED_CALLS = 64               # between two checks for cancellation
    SAME_THREAD_DEPTH = 30           # calls that are nested no deeper never need a helper's stack


def note_functions(session):
    # Compiled, so that Python cannot switch to the session's own thread between reading and setting the scope.
    functions = session.engine.functions
    session.scope = replace(session.scope, functions_generation=0 if functions is None else functions.generation)


@cython.final
cdef class Invoker:
    """Calls `function` for the statement of `context`, in the thread that has created the invoker. `takes_null` and
    `converters` have an item for each argument; a converter may be None. A NULL that the function does not take skips
    the call, and gives None. `convert` checks a result, unless that is None or of the class `plain`. `translate` gives
    the exception to raise for one of the function."""

    cdef object function, plain, convert, translate, check
    cdef tuple takes_null, converters
    cdef bint has_converters
    cdef object session              # None: the statement runs in another thread, or without a session
    cdef object state, call_stack    # the session's
    cdef RowsFields rows
    cdef readonly unsigned long long count

    def __init__(self, context, function, takes_null, converters, plain, convert, translate):
        self.function, self.plain, self.convert, self.translate = function, plain, convert, translate
        self.takes_null, self.converters = tuple(takes_null), tuple(converters)
        self.has_converters, self.check = any(self.converters), context.check
        context.require_transaction()
        require_thread()             # the program's code may take any time
        if context.caller is not None and context.thread == <unsigned long> PyThread_get_thread_ident():
            self.session, self.rows = context.caller
            self.state, self.call_stack = self.session.transaction_state, self.session.call_stack

    def __call__(self, *arguments):
        return self.invoke(PySequence_Fast_ITEMS(arguments), PyTuple_GET_SIZE(arguments))

    def of_lists(self, columns):
        """The results for lists of values, one list for each argument."""
        cdef tuple row
        return [self.invoke(PySequence_Fast_ITEMS(row), PyTuple_GET_SIZE(row)) for row in zip(*columns)]

    cdef object invoke(self, PyObject **arguments, Py_ssize_t count):
        cdef Py_ssize_t i
        cdef int overflow = 0
        cdef list converted
        if count != PyTuple_GET_SIZE(self.takes_null):
            raise TypeError(f"{len(self.takes_null)} arguments are expected")
        self.count += 1
        if self.count % CHECKED_CALLS == 0:
            self.check()
        if self.has_converters:
            converted = []
            for i in range(count):
                value, convert = <object> arguments[i], self.converters[i]
                converted.append(value if value is None or convert is None else convert(value))
            arguments = PySequence_Fast_ITEMS(converted)
        for i in range(count):
            if <object> arguments[i] is None and not <object> PyTuple_GET_ITEM(self.takes_null, i):
                return None
        if self.session is not None and self.call_stack.depth:
            self.call_stack.require_depth()
        try:
            if self.session is None:
                result = PyObject_Vectorcall(self.function, arguments, count, NULL)
            else:
                result = self.nested(arguments, count)
        except Exception as error:
            raise self.translate(error)
        if result is None or self.convert is None:
            return result
        if type(result) is self.plain:
            if type(result) is int:
                PyLong_AsLongLongAndOverflow(result, &overflow)
            if not overflow:
                return result
        return self.convert(result)

    cdef object nested(self, PyObject **arguments, Py_ssize_t count):
        """Session.nested() for a call that may only read: statements that the function runs in the calling session
        are part of the running statement."""
        state, call_stack = self.state, self.call_stack
        transaction, rows, depth = state.transaction, state.rows, call_stack.depth
        is_owned, is_read_only, is_enclosed = state.is_owned, state.is_read_only, call_stack.is_enclosed
        state.transaction, state.rows = self.rows.transaction, self.rows
        state.is_owned, state.is_read_only, call_stack.is_enclosed = False, True, True
        call_stack.depth = depth + 1
        try:
            if depth >= SAME_THREAD_DEPTH:
                values = [<object> arguments[i] for i in range(count)]
                return self.session._with_free_stack(partial(self.function, *values))
            return PyObject_Vectorcall(self.function, arguments, count, NULL)
        finally:
            call_stack.depth = depth
            state.transaction, state.rows = transaction, rows
            state.is_owned, state.is_read_only, call_stack.is_enclosed = is_owned, is_read_only, is_enclosed


@cython.final
cdef class RunCall(RowExpression):
    """`make_invoker()` gives the Invoker for the running statement. It lasts in `kept` until the run ends."""

    cdef object make_invoker
    cdef dict kept
    cdef tuple arguments

    def __init__(self, make_invoker, arguments, dict kept not None):
        self.make_invoker, self.kept = make_invoker, kept
        self.arguments = tuple([<RowExpression?> argument for argument in arguments])

    cdef object value(self, object row):
        cdef PyObject *found = PyDict_GetItem(self.kept, self)
        cdef PyObject *single
        cdef Invoker invoker
        cdef list values
        if found == NULL:
            invoker = self.kept[self] = self.make_invoker()
        else:
            invoker = <Invoker> found
        if PyTuple_GET_SIZE(self.arguments) == 1:
            value = (<RowExpression> PyTuple_GET_ITEM(self.arguments, 0)).value(row)
            single = <PyObject *> value
            return invoker.invoke(&single, 1)
        values = [(<RowExpression> argument).value(row) for argument in self.arguments]
        return invoker.invoke(PySequence_Fast_ITEMS(values), len(values))
