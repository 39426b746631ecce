"""The lock of a database's folder, and what its holder may touch.

People remove a folder, rename it, or put a backup in its place while a program has it open. A path would then name
the files of another database. So the holder of the lock reaches its files through a descriptor of the folder, and only
while the folder has the very file that was locked:

    renamed                   the database goes on in it, under the new name
    removed, or emptied       no file is opened, created, renamed or removed any more
    lock released             files that are still open are closed
"""
import fcntl
import os
import stat
import time
import weakref

from libc.errno cimport EEXIST, ENOENT, errno
from libc.stddef cimport size_t
from libc.stdint cimport uint64_t
from libc.stdlib cimport calloc, free
from libc.string cimport memcpy, strncmp
from posix.stat cimport fstat, struct_stat
from posix.unistd cimport close, usleep

from phantomdb.core._ext.support cimport (CLOSED, NO_OFFSET, OK, add_u32, fail, fail_errno, full_fence, load_u32,
                                          mutex_init, mutex_lock, mutex_t, mutex_unlock, raise_status, store_u32,
                                          sub_u32)

cdef extern from "fcntl.h" nogil:
    int c_fcntl "fcntl"(int descriptor, int command, ...) noexcept
    int AT_FDCWD, F_DUPFD_CLOEXEC
cdef extern from "sys/stat.h" nogil:
    int fstatat(int folder, const char *name, struct_stat *out, int flags) noexcept

SOCKET_NAME = "node.sock"                # of the server that shares the folder
LEAVING = b"\n\n"                        # ends the lock file while its holder closes
NOTICE_S = 1.0                           # for a folder's server to notice that its last program has ended
LEAVING_S = 60.0                         # for a holder to close
EMPTY_S = 0.2                            # between emptying the file and unlocking it; readers leave it empty, too
PAUSE_S = 0.002

cdef mutex_t _mutex
cdef HeldFolder *_folders = NULL         # the newest first; guarded by _mutex
mutex_init(&_mutex)


cdef void _drop(HeldFolder *folder) noexcept nogil:          # under _mutex
    folder.references -= 1
    if folder.references == 0:
        free(folder)


cdef int folder_enter(HeldFolder *folder, const char *path) noexcept nogil:
    if folder == NULL:
        return OK
    add_u32(&folder.users, 1)
    full_fence()
    if load_u32(&folder.is_released):
        sub_u32(&folder.users, 1)
        return fail(CLOSED, "the database is closed", path, <uint64_t> NO_OFFSET)
    return OK


cdef void folder_leave(HeldFolder *folder) noexcept nogil:
    if folder != NULL:
        sub_u32(&folder.users, 1)


cdef bint _is_lost(const HeldFolder *folder) noexcept nogil:
    cdef struct_stat found
    if fstatat(folder.descriptor, folder.lock_name, &found, 0) != 0:
        return errno == ENOENT
    return found.st_ino != folder.lock.st_ino or found.st_dev != folder.lock.st_dev


cdef int place_find(const void *owner, const char *path, Place *out) noexcept nogil:
    cdef HeldFolder *folder
    cdef int status
    out.folder, out.descriptor, out.name = NULL, AT_FDCWD, path
    mutex_lock(&_mutex)
    folder = _folders
    while folder != NULL and not (folder.owner == owner and strncmp(path, folder.path, folder.path_size) == 0
                                  and (path[folder.path_size] == 0 or path[folder.path_size] == c'/')):
        folder = folder.next
    status = folder_enter(folder, path)
    mutex_unlock(&_mutex)
    if folder == NULL or status < 0:
        return status
    if _is_lost(folder):
        folder_leave(folder)
        return fail_errno(ENOENT, "the folder was removed or replaced while the database was open; open it again", path)
    path += folder.path_size
    while path[0] == c'/':
        path += 1
    out.folder, out.descriptor, out.name = folder, folder.descriptor, path if path[0] else <const char *> b"."
    return OK


cdef void member_join(Member *member, HeldFolder *folder, int *descriptor) noexcept nogil:
    member.folder, member.descriptor = folder, descriptor
    if folder == NULL:
        return
    mutex_lock(&_mutex)
    folder.references += 1
    member.previous, member.next = NULL, folder.members
    if member.next != NULL:
        member.next.previous = member
    folder.members = member
    mutex_unlock(&_mutex)


cdef void member_close(Member *member) noexcept nogil:
    cdef int descriptor
    mutex_lock(&_mutex)
    descriptor = member.descriptor[0]
    if member.folder != NULL:
        if member.next != NULL:
            member.next.previous = member.previous
        if member.previous != NULL:
            member.previous.next = member.next
        else:
            member.folder.members = member.next
        _drop(member.folder)
    mutex_unlock(&_mutex)
    if descriptor >= 0:
        close(descriptor)


cdef void _forget(const void *owner, const HeldFolder *only) noexcept nogil:         # NULL: all of this owner
    cdef HeldFolder **link = &_folders
    cdef HeldFolder *folder
    mutex_lock(&_mutex)
    while link[0] != NULL:
        folder = link[0]
        if folder.owner == owner and (only == NULL or folder == only):
            link[0] = folder.next
            _drop(folder)
        else:
            link = &folder.next
    mutex_unlock(&_mutex)


cdef void folders_forget(const void *owner) noexcept nogil:
    _forget(owner, NULL)


cdef HeldFolder *_hold(const void *owner, bytes path, bytes lock_name, int descriptor, int lock) except NULL:
    global _folders
    cdef size_t path_size = len(path), name_size = len(lock_name)
    # one allocation: the strings follow the struct
    cdef HeldFolder *folder = <HeldFolder *> calloc(1, sizeof(HeldFolder) + path_size + name_size + 2)
    if folder == NULL:
        raise MemoryError
    folder.owner, folder.descriptor, folder.references = owner, descriptor, 2
    folder.path, folder.path_size = <char *> folder + sizeof(HeldFolder), path_size
    folder.lock_name = folder.path + path_size + 1
    memcpy(folder.path, <const char *> path, path_size)
    memcpy(folder.lock_name, <const char *> lock_name, name_size)
    fstat(lock, &folder.lock)
    mutex_lock(&_mutex)
    folder.next, _folders = _folders, folder
    mutex_unlock(&_mutex)
    return folder


cdef void _let_go(HeldFolder *folder, bint for_good) noexcept nogil:
    cdef Member *member
    if not for_good:
        _forget(folder.owner, folder)
    store_u32(&folder.is_released, 1)
    full_fence()
    while load_u32(&folder.users):
        usleep(100)
    close(folder.descriptor)
    mutex_lock(&_mutex)
    member = folder.members
    while member != NULL:
        close(member.descriptor[0])
        member.descriptor[0] = -1
        member = member.next
    _drop(folder)
    mutex_unlock(&_mutex)


cdef object folder_call(const void *owner, bytes path, object action):
    cdef Place place
    cdef int descriptor = place_find(owner, path, &place)
    if descriptor < 0:
        raise_status(descriptor)
    if place.folder == NULL:
        return action(path)
    # A copy, because Python code may run the garbage collector, which may release the lock and wait for us.
    descriptor = c_fcntl(place.descriptor, F_DUPFD_CLOEXEC, 0)
    folder_leave(place.folder)
    if descriptor < 0:
        raise_status(fail_errno(errno, "cannot open the folder", path))
    try:
        return action(<bytes> place.name, dir_fd=descriptor)
    finally:
        close(descriptor)


cdef list folder_names(const void *owner, bytes path):
    return folder_call(owner, path, _names)


cdef object folder_make(const void *owner, bytes path):
    return folder_call(owner, path, _make_dir)


def _names(name, dir_fd=None):
    folder = os.open(name, os.O_RDONLY | os.O_DIRECTORY, dir_fd=dir_fd)
    try:
        return os.listdir(folder)
    finally:
        os.close(folder)


def _make_dir(name, dir_fd=None):
    try:
        os.mkdir(name, 0o700, dir_fd=dir_fd)
    except OSError as error:
        try:
            if stat.S_ISDIR(os.stat(name, dir_fd=dir_fd).st_mode):
                return
        except OSError:
            pass
        raise error from None


def take(int descriptor, int kind, folder):
    """flock() on the lock file of `folder`. It waits for a holder that is closing, or is about to. Raises
    BlockingIOError for any other."""
    began, emptied = time.monotonic(), 0.0
    while True:
        try:
            return fcntl.flock(descriptor, kind | fcntl.LOCK_NB)
        except BlockingIOError:
            # In the order of a server's end: it marks the file, removes its socket, empties the file, and unlocks.
            patience_s = NOTICE_S if os.path.exists(os.path.join(folder, SOCKET_NAME)) else 0.0
            contents = os.pread(descriptor, 64, 0)
            patience_s = LEAVING_S if contents.endswith(LEAVING) else patience_s
            if contents:
                emptied = 0.0
            elif not emptied:
                emptied = time.monotonic()
            if time.monotonic() >= (emptied + EMPTY_S if emptied else began + patience_s):
                raise
        time.sleep(PAUSE_S)


def wait_for_release(path):
    """Returns once the holder of this lock file is not, or no longer, closing."""
    deadline = time.monotonic() + LEAVING_S
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    except OSError:
        return
    try:
        while _is_leaving(descriptor) and _is_taken(descriptor) and time.monotonic() < deadline:
            time.sleep(PAUSE_S)
    finally:
        close(descriptor)


cdef bint _is_leaving(int descriptor) except -1:
    return os.pread(descriptor, 64, 0).endswith(LEAVING)


cdef bint _is_taken(int descriptor) except -1:
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    return False


cdef class FolderLock:
    """flock on a file that names its holder; it also refuses a second open in the same process. `was_abandoned`: the
    previous holder was killed."""

    cdef int descriptor
    cdef HeldFolder *folder
    cdef readonly bint was_abandoned
    cdef object __weakref__

    def __cinit__(self):
        self.descriptor = -1

    def __dealloc__(self):
        self.end()

    cdef void end(self, bint for_good=False) noexcept:
        cdef HeldFolder *folder = self.folder
        cdef int descriptor = self.descriptor
        self.folder, self.descriptor = NULL, -1
        with nogil:
            if folder != NULL:
                _let_go(folder, for_good)
            if descriptor >= 0:
                close(descriptor)

    @property
    def is_lost(self):
        """Whether the folder, or all that was in it, has been removed or replaced."""
        return self.folder != NULL and _is_lost(self.folder)

    def announce_release(self):
        """From now on others wait for the lock instead of failing."""
        try:
            os.pwrite(self.descriptor, b"%d" % os.getpid() + LEAVING, 0)
        except OSError:
            pass                         # they fail, as they would have a moment earlier

    def release(self, bint for_good=False):
        """Closes the folder's files and releases the lock. Releasing twice is fine. `for_good`: the file system refuses
        the folder's paths from now on, so that a reader that outlives its database cannot fall back on them."""
        cdef int descriptor = self.descriptor
        self.descriptor = -1
        self.end(for_good)
        if descriptor >= 0:
            try:
                os.ftruncate(descriptor, 0)
            except OSError:
                pass                     # harmless: the next holder looks for leftover files and finds none
            fcntl.flock(descriptor, fcntl.LOCK_UN)
            close(descriptor)


cdef object folder_lock(const void *owner, object path):
    """Raises BlockingIOError if another has the lock, and FileExistsError if the file is not ours."""
    cdef FolderLock lock = FolderLock.__new__(FolderLock)
    directory, name = os.path.split(path)
    folder = os.open(directory or ".", os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        lock.descriptor = os.open(name, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600, dir_fd=folder)
        take(lock.descriptor, fcntl.LOCK_EX, directory)
        contents = os.pread(lock.descriptor, 64, 0)
        if contents.strip(b"0123456789\n\0"):                # zeros: the machine lost power
            raise FileExistsError(EEXIST, "it contains another program's data")
        lock.was_abandoned = bool(contents)
        os.ftruncate(lock.descriptor, 0)
        os.pwrite(lock.descriptor, b"%d\n" % os.getpid(), 0)
        lock.folder = _hold(owner, os.fsencode(directory or "."), os.fsencode(name), folder, lock.descriptor)
    except BaseException:
        lock.end()
        close(folder)
        raise
    _held_locks.add(lock)
    return lock


# A forked child shares the parent's lock and would hold it after the parent's death, so the child closes it. Closing
# does not unlock while the parent has the file open.
_held_locks = weakref.WeakSet()


def _close_inherited_locks():
    cdef FolderLock lock
    mutex_init(&_mutex)                  # a thread of the parent may have held it, or been inside a folder
    for lock in list(_held_locks):
        if lock.folder != NULL:
            lock.folder.users = 0
        lock.end(True)


os.register_at_fork(after_in_child=_close_inherited_locks)
