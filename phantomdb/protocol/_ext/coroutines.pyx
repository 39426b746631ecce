"""Runs a coroutine that never suspends, without the StopIteration that Python code would have to catch."""
from cpython.object cimport PyObject
from cpython.ref cimport Py_DECREF

cdef extern from "Python.h":
    int PyIter_Send(object coroutine, object value, PyObject **result) except -1
    int PYGEN_RETURN


def finish(coroutine):
    """The coroutine's result. RuntimeError: it has awaited something that suspends."""
    cdef PyObject *given = NULL
    cdef int outcome = PyIter_Send(coroutine, None, &given)
    result = <object> given
    Py_DECREF(result)                                        # `given` owned a reference, and `result` has taken another
    if outcome != PYGEN_RETURN:
        coroutine.close()
        raise RuntimeError("a blocking call has used a connection of asyncio")
    return result


def finish_in_turn(turn, operation, connection, tuple arguments not None, dict named not None):
    """finish(operation(connection, ...)) under the lock `turn`."""
    turn.acquire()
    try:
        return finish(operation(connection, *arguments, **named) if named else operation(connection, *arguments))
    finally:
        turn.release()
