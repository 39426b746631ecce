# Lets code that may run with or without the GIL release it during file operations.
cdef extern from "Python.h":
    ctypedef struct PyThreadState
    int PyGILState_Check() noexcept nogil
    PyThreadState *PyEval_SaveThread() noexcept nogil
    void PyEval_RestoreThread(PyThreadState *state) noexcept nogil

# Releases the GIL if this thread holds it. The result is for restore_gil(); NULL if the GIL was not held.
cdef inline PyThreadState *release_gil() noexcept nogil:
    return PyEval_SaveThread() if PyGILState_Check() else NULL

cdef inline void restore_gil(PyThreadState *state) noexcept nogil:
    if state != NULL:
        PyEval_RestoreThread(state)
