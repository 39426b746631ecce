# Lets code that may run with or without the GIL release it during file operations.
cdef extern from "Python.h":
    """
    #if PY_VERSION_HEX < 0x030D0000
    #define PyThreadState_GetUnchecked _PyThreadState_UncheckedGet
    #endif
    """
    ctypedef struct PyThreadState
    PyThreadState *PyGILState_GetThisThreadState() noexcept nogil
    PyThreadState *PyThreadState_GetUnchecked() noexcept nogil
    PyThreadState *PyEval_SaveThread() noexcept nogil
    void PyEval_RestoreThread(PyThreadState *state) noexcept nogil

# Releases the GIL if this thread holds it. The result is for restore_gil(); NULL if the GIL was not held.
cdef inline PyThreadState *release_gil() noexcept nogil:
    # PyGILState_Check() is of no use: it says yes to every thread once the process has made a second interpreter.
    cdef PyThreadState *own = PyGILState_GetThisThreadState()
    return PyEval_SaveThread() if own != NULL and own == PyThreadState_GetUnchecked() else NULL

cdef inline void restore_gil(PyThreadState *state) noexcept nogil:
    if state != NULL:
        PyEval_RestoreThread(state)
