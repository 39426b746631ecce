"""Whether a file has changed, for a loop that asks before each request. os.stat() costs a third of a read by key."""
from libc.errno cimport errno
from posix.stat cimport stat, struct_stat

cdef extern from "system.h":         # macOS has another name for st_mtim
    pass


cdef class FileState:
    cdef bytes path
    cdef struct_stat seen
    cdef int error                   # of the last stat(); -1: there was none yet

    def __init__(self, bytes path not None):
        self.path, self.error = path, -1

    def has_changed(self):
        cdef struct_stat now
        cdef int error = errno if stat(self.path, &now) else 0
        if error == self.error and (error or (
                now.st_mtim.tv_nsec == self.seen.st_mtim.tv_nsec and now.st_mtim.tv_sec == self.seen.st_mtim.tv_sec
                and now.st_size == self.seen.st_size and now.st_ino == self.seen.st_ino)):
            return False
        self.error = error
        if not error:
            self.seen = now
        return True
