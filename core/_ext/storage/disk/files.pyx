"""The file seam: POSIX files without the GIL, or any Python object that has the same few methods.

A durable change needs two steps, here and in every caller: file_sync for the data, and fs_sync_dir of the folder for
the name. A failed sync is never retried: the kernel may have dropped the pages and would report success the second time
(Rebello et al., "Can Applications Recover from fsync Failures?", 2020).
"""
import os

cimport cython
from cpython.buffer cimport PyBUF_SIMPLE, PyBuffer_Release, PyObject_GetBuffer
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.errno cimport EINTR, errno
from libc.stdint cimport int64_t, uint32_t, uint64_t
from libc.stdlib cimport calloc, free
from libc.stddef cimport size_t
from libc.string cimport memcpy

from phantomdb.core._ext.storage cimport OPEN_FILE, count_birth, count_death
from phantomdb.core._ext.support cimport (BUSY, CLOSED, CORRUPTION, INVALID, LOCKED, NO_MEMORY, NO_OFFSET, fail,
                                          fail_errno, file_system_type, raise_status, read_cached, reserve_space,
                                          sync_all, sync_data)

cdef extern from *:
    "static __thread int phantomdb_forbids_reads;"
    int phantomdb_forbids_reads      # whether this thread must not wait for the disk
cdef extern from "string.h" nogil:
    char *strdup(const char *text) noexcept
cdef extern from "stdio.h" nogil:
    int renameat(int source_folder, const char *source, int target_folder, const char *target) noexcept
cdef extern from "unistd.h" nogil:
    ctypedef long ssize_t
    ctypedef long off_t
    ssize_t c_pread "pread"(int descriptor, void *buffer, size_t size, off_t offset) noexcept
    ssize_t c_pwrite "pwrite"(int descriptor, const void *data, size_t size, off_t offset) noexcept
    unsigned geteuid() noexcept
    int c_close "close"(int descriptor) noexcept
    int linkat(int source_folder, const char *source, int target_folder, const char *target, int flags) noexcept
    int unlinkat(int folder, const char *path, int flags) noexcept
    int c_ftruncate "ftruncate"(int descriptor, off_t size) noexcept
cdef extern from "fcntl.h" nogil:
    int openat(int folder, const char *path, int flags, ...) noexcept
    int O_RDONLY, O_RDWR, O_CREAT, O_TRUNC, O_CLOEXEC, O_DIRECTORY
cdef extern from "sys/stat.h" nogil:
    cdef struct stat_result "stat":
        off_t st_size
        unsigned st_uid
    int c_fstat "fstat"(int descriptor, stat_result *out) noexcept
cdef extern from "sys/mman.h" nogil:
    void *c_mmap "mmap"(void *address, size_t size, int protection, int flags, int descriptor, off_t offset) noexcept
    int c_munmap "munmap"(void *address, size_t size) noexcept
    int PROT_READ, PROT_WRITE, MAP_SHARED
    void *MAP_FAILED

cdef enum:
    PRIVATE_MODE = 0o600
    READABLE_MODE = 0o644
    CACHED_BYTES_MAX = 1 << 16       # that a thread which must not wait reads at a time

cdef struct PosixFile:               # what a FileHandle points to
    FileHandle handle
    Member member


cdef inline HeldFolder *_folder_of(FileHandle *file) noexcept nogil:
    return (<PosixFile *> file).member.folder


# ---- names ---------------------------------------------------------------------------------------

cdef int _new_mode(const Place *place) noexcept nogil:
    """Files are private, except root's in another user's database: after a command by sudo its owner must read them."""
    cdef stat_result folder
    if geteuid() == 0 and place.folder != NULL and c_fstat(place.descriptor, &folder) == 0 and folder.st_uid != 0:
        return READABLE_MODE
    return PRIVATE_MODE


cdef int _open_at(const Place *place, int flags) noexcept nogil:
    cdef int mode = _new_mode(place) if flags & O_CREAT else 0
    cdef int descriptor = openat(place.descriptor, place.name, flags | O_CLOEXEC, mode)
    while descriptor < 0 and errno == EINTR:
        descriptor = openat(place.descriptor, place.name, flags | O_CLOEXEC, mode)
    return descriptor


cdef int _open_posix(FileSystemHandle *fs, const char *path, int flags, PosixFile *file) noexcept nogil:
    cdef Place place
    cdef int status = place_find(fs, path, &place)
    if status < 0:
        return status
    file.handle.descriptor = _open_at(&place, flags)
    if file.handle.descriptor < 0:
        status = fail_errno(errno, "cannot open", path)
    else:
        member_join(&file.member, place.folder, &file.handle.descriptor)
    folder_leave(place.folder)
    return status


cdef int fs_open(FileSystemHandle *fs, const char *path, int mode, FileHandle **out) noexcept nogil:
    cdef FileHandle *handle
    cdef int status, flags
    out[0] = NULL
    if mode == OPEN_READ:
        flags = O_RDONLY
    elif mode == OPEN_CREATE:
        flags = O_RDWR | O_CREAT | O_TRUNC
    elif mode == OPEN_WRITE:
        flags = O_RDWR
    else:
        return fail(INVALID, "no such open mode", path, <uint64_t> NO_OFFSET)
    handle = <FileHandle *> calloc(1, sizeof(PosixFile))
    if handle == NULL:
        return fail(NO_MEMORY, NULL, path, <uint64_t> NO_OFFSET)
    handle.descriptor = -1
    handle.path = strdup(path)
    if handle.path == NULL:
        free(handle)
        return fail(NO_MEMORY, NULL, path, <uint64_t> NO_OFFSET)
    if fs.target != NULL:
        status = bridged_open(fs.target, path, mode, &handle.target)
    else:
        status = _open_posix(fs, path, flags, <PosixFile *> handle)
    if status < 0:
        free(handle.path)
        free(handle)
        return status
    count_birth(OPEN_FILE)
    out[0] = handle
    return 0


cdef int _name_anew(FileSystemHandle *fs, const char *source, const char *target, bint keeps_old) noexcept nogil:
    cdef Place old, new
    cdef int status = place_find(fs, source, &old)
    if status < 0:
        return status
    status = place_find(fs, target, &new)
    if status >= 0:
        if keeps_old and linkat(old.descriptor, old.name, new.descriptor, new.name, 0) != 0:
            status = fail_errno(errno, "cannot link", source)
        elif not keeps_old and renameat(old.descriptor, old.name, new.descriptor, new.name) != 0:
            status = fail_errno(errno, "cannot rename", source)
        folder_leave(new.folder)
    folder_leave(old.folder)
    return status


cdef int fs_rename(FileSystemHandle *fs, const char *source, const char *target) noexcept nogil:
    if fs.target != NULL:
        return bridged_names(fs.target, "rename", "cannot rename", source, target)
    return _name_anew(fs, source, target, False)


cdef int fs_link(FileSystemHandle *fs, const char *source, const char *target) noexcept nogil:
    if fs.target != NULL:
        return bridged_names(fs.target, "link", "cannot link", source, target)
    return _name_anew(fs, source, target, True)


cdef int fs_unlink(FileSystemHandle *fs, const char *path) noexcept nogil:
    cdef Place place
    cdef int status
    if fs.target != NULL:
        return bridged_names(fs.target, "unlink", "cannot remove", path, NULL)
    status = place_find(fs, path, &place)
    if status < 0:
        return status
    if unlinkat(place.descriptor, place.name, 0) != 0:
        status = fail_errno(errno, "cannot remove", path)
    folder_leave(place.folder)
    return status


cdef int fs_sync_dir(FileSystemHandle *fs, const char *path) noexcept nogil:
    cdef Place place
    cdef int descriptor, status, error
    if fs.target != NULL:
        return bridged_names(fs.target, "sync_dir", "cannot sync the folder", path, NULL)
    status = place_find(fs, path, &place)
    if status < 0:
        return status
    descriptor = _open_at(&place, O_RDONLY | O_DIRECTORY)
    if descriptor < 0:
        status = fail_errno(errno, "cannot open the folder", path)
    else:
        error = sync_all(descriptor)
        if error:
            status = fail_errno(error, "cannot sync the folder", path)
        c_close(descriptor)
    folder_leave(place.folder)
    return status


# ---- contents ------------------------------------------------------------------------------------

cdef inline int _enter(FileHandle *file) noexcept nogil:
    return folder_enter(_folder_of(file), file.path)


# Ends what _enter() began. `error`: errno of the call in between, or 0.
cdef inline int _leave(FileHandle *file, int error, const char *message) noexcept nogil:
    folder_leave(_folder_of(file))
    return fail_errno(error, message, file.path) if error else 0


cdef int64_t file_pread(FileHandle *file, void *buffer, size_t size, uint64_t offset) noexcept nogil:
    cdef size_t done = 0
    cdef ssize_t part
    if file.target != NULL:
        return bridged_pread(file.target, file.path, buffer, size, offset)
    if _enter(file) < 0:
        return CLOSED
    while done < size:
        part = c_pread(file.descriptor, <char *> buffer + done, size - done, <off_t> (offset + done))
        if part == 0:
            break
        if part > 0:
            done += <size_t> part
        elif errno != EINTR:
            return _leave(file, errno, "cannot read")
    _leave(file, 0, NULL)
    return <int64_t> done


def forbid_disk_reads(bint is_forbidden):
    """Sets whether this thread must never wait for the disk. If so, an operation that has to read what the system has
    not cached fails with a RuntimeError, and another thread must repeat it."""
    global phantomdb_forbids_reads
    phantomdb_forbids_reads = is_forbidden


cdef int file_pread_exact(FileHandle *file, void *buffer, size_t size, uint64_t offset) noexcept nogil:
    cdef int64_t done
    if phantomdb_forbids_reads:
        if file.target != NULL or size > CACHED_BYTES_MAX or _enter(file) < 0:
            return BUSY
        done = read_cached(file.descriptor, buffer, size, offset)
        _leave(file, 0, NULL)
        return 0 if done == <int64_t> size else BUSY
    done = file_pread(file, buffer, size, offset)
    if done < 0:
        return <int> done
    if <size_t> done != size:
        return fail(CORRUPTION, "file is shorter than it should be", file.path, offset + <uint64_t> done)
    return 0


cdef int _write_all(FileHandle *file, const char *data, size_t size, uint64_t offset) noexcept nogil:
    cdef size_t done = 0
    cdef ssize_t part
    if _enter(file) < 0:
        return CLOSED
    while done < size:
        part = c_pwrite(file.descriptor, data + done, size - done, <off_t> (offset + done))
        if part >= 0:
            done += <size_t> part
        elif errno != EINTR:
            return _leave(file, errno, "cannot write")
    return _leave(file, 0, NULL)


cdef int file_pwrite(FileHandle *file, const void *data, size_t size, uint64_t offset) noexcept nogil:
    if file.target != NULL:
        return bridged_pwrite(file.target, file.path, data, size, offset)
    if offset < file.map_size and size <= file.map_size - offset:
        memcpy(file.map + offset, data, size)
        return 0
    return _write_all(file, <const char *> data, size, offset)


# Pages written through the mapping are dirty pages of the file like any other: fdatasync covers them.
cdef int file_sync(FileHandle *file) noexcept nogil:
    if file.target != NULL:
        return bridged_sync(file.target, file.path)
    if _enter(file) < 0:
        return CLOSED
    return _leave(file, sync_data(file.descriptor), "cannot sync")


cdef int file_allocate(FileHandle *file, uint64_t size) noexcept nogil:
    cdef int result = EINTR
    if file.target != NULL:
        return bridged_allocate(file.target, file.path, size)
    if size == 0:
        return 0
    if _enter(file) < 0:
        return CLOSED
    while result == EINTR:
        result = reserve_space(file.descriptor, size)
    return _leave(file, result, "cannot reserve space")


# btrfs, ZFS, bcachefs and NILFS take new space for each write, even to reserved blocks. When there is none, a write
# through a mapping ends the process with SIGBUS, while pwrite returns an error. An unknown one (0) may be APFS.
cdef bint _copies_on_write(uint32_t file_system) noexcept nogil:
    return file_system in (0, <uint32_t> 0x9123683E, <uint32_t> 0x2FC12FC1, <uint32_t> 0xCA451A4E, <uint32_t> 0x3434)


def maps_files_on(uint32_t file_system):
    """Whether files are written through mappings on a file system of this type, as statfs numbers it."""
    return not _copies_on_write(file_system)


cdef int file_map(FileHandle *file, size_t size) noexcept nogil:
    cdef void *address
    cdef int status
    if file.target != NULL:
        return 0
    status = file_unmap(file)
    if status < 0 or size == 0:
        return status
    if _enter(file) < 0:
        return CLOSED
    if _copies_on_write(file_system_type(file.descriptor)):
        return _leave(file, 0, NULL)
    address = c_mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, file.descriptor, 0)
    if address == MAP_FAILED:
        return _leave(file, errno, "cannot map")
    file.map = <char *> address
    file.map_size = size
    return _leave(file, 0, NULL)


cdef int file_unmap(FileHandle *file) noexcept nogil:
    if file.map == NULL:
        return 0
    if c_munmap(file.map, file.map_size) != 0:
        return fail_errno(errno, "cannot unmap", file.path)
    file.map = NULL
    file.map_size = 0
    return 0


cdef int file_truncate(FileHandle *file, uint64_t size) noexcept nogil:
    cdef int status
    if file.target != NULL:
        return bridged_truncate(file.target, file.path, size)
    if size < file.map_size:         # a store to a mapped page beyond the end would kill the process
        status = file_unmap(file)
        if status < 0:
            return status
    if _enter(file) < 0:
        return CLOSED
    while c_ftruncate(file.descriptor, <off_t> size) != 0:
        if errno != EINTR:
            return _leave(file, errno, "cannot set the length")
    return _leave(file, 0, NULL)


cdef int64_t file_size(FileHandle *file) noexcept nogil:
    cdef stat_result result
    if file.target != NULL:
        return bridged_size(file.target, file.path)
    if _enter(file) < 0:
        return CLOSED
    if c_fstat(file.descriptor, &result) != 0:
        return _leave(file, errno, "cannot read the length")
    _leave(file, 0, NULL)
    return <int64_t> result.st_size


cdef void file_close(FileHandle *file) noexcept nogil:
    if file == NULL:
        return
    if file.target != NULL:
        bridged_close(file.target)
    else:
        file_unmap(file)
        member_close(&(<PosixFile *> file).member)
    free(file.path)
    free(file)
    count_death(OPEN_FILE)


# ---- the Python interface ------------------------------------------------------------------------

cdef bytes _encoded(object path):
    cdef bytes encoded = os.fsencode(path)
    if b"\0" in encoded:
        raise_status(fail(INVALID, "a path cannot hold a zero byte", NULL, <uint64_t> NO_OFFSET))
    return encoded


cdef int _raise_exception(object error, const char *message, object path) except -1:
    """Raises the exception of core/errors that corresponds to `error`."""
    cdef bytes encoded = _encoded(path)
    return raise_status(fail_exception(error, message, encoded))


cdef FileHandle *_open_handle(File file) except NULL:
    if file.handle == NULL:
        raise_status(fail(CLOSED, "the file is closed", NULL, <uint64_t> NO_OFFSET))
    return file.handle


@cython.final
cdef class File:
    """An open file; made by FileSystem.open(). Not to be closed while another thread uses it."""

    def __init__(self):
        raise TypeError("files are opened by FileSystem.open()")

    def __dealloc__(self):
        file_close(self.handle)

    def pread(self, size_t size, uint64_t offset):
        """Up to `size` bytes from `offset` on; fewer only at the end of the file."""
        cdef FileHandle *handle = _open_handle(self)
        cdef bytes data = PyBytes_FromStringAndSize(NULL, size)
        cdef char *buffer = PyBytes_AS_STRING(data)
        cdef int64_t done
        with nogil:
            done = file_pread(handle, buffer, size, offset)
        if done < 0:
            raise_status(<int> done)
        return data if <size_t> done == size else data[:done]

    def pwrite(self, data, uint64_t offset):
        """Writes all of `data` (any contiguous buffer) at `offset`."""
        cdef FileHandle *handle = _open_handle(self)
        cdef Py_buffer view
        cdef int status
        PyObject_GetBuffer(data, &view, PyBUF_SIMPLE)
        try:
            with nogil:
                status = file_pwrite(handle, view.buf, <size_t> view.len, offset)
        finally:
            PyBuffer_Release(&view)
        if status < 0:
            raise_status(status)

    def sync(self):
        """Returns when the contents are on disk."""
        cdef FileHandle *handle = _open_handle(self)
        cdef int status
        with nogil:
            status = file_sync(handle)
        if status < 0:
            raise_status(status)

    def allocate(self, uint64_t size):
        """Makes the file at least `size` bytes long, its space reserved."""
        cdef FileHandle *handle = _open_handle(self)
        cdef int status
        with nogil:
            status = file_allocate(handle, size)
        if status < 0:
            raise_status(status)

    def map(self, size_t size):
        """Maps the first `size` bytes, which must be allocated: writes inside become memory copies."""
        cdef FileHandle *handle = _open_handle(self)
        cdef int status
        with nogil:
            status = file_map(handle, size)
        if status < 0:
            raise_status(status)

    def truncate(self, uint64_t size):
        """Cuts or extends (by zeros) the file to `size` bytes."""
        cdef FileHandle *handle = _open_handle(self)
        cdef int status
        with nogil:
            status = file_truncate(handle, size)
        if status < 0:
            raise_status(status)

    def size(self):
        """Length in bytes."""
        cdef FileHandle *handle = _open_handle(self)
        cdef int64_t size
        with nogil:
            size = file_size(handle)
        if size < 0:
            raise_status(<int> size)
        return size

    def close(self):
        """Closes the file without syncing it. Closing twice is fine."""
        cdef FileHandle *handle = self.handle
        self.handle = NULL
        with nogil:
            file_close(handle)

    def __enter__(self):
        return self

    def __exit__(self, *exception):
        self.close()


@cython.no_gc_clear                  # handle.target must not outlive _owner, even in a garbage cycle
cdef class FileSystem:
    """Files and folders by name. Use PosixFileSystem or BridgedFileSystem."""

    def __init__(self):
        raise TypeError("use PosixFileSystem() or BridgedFileSystem(target)")

    def open(self, path, int mode):
        """Opens a file: READ, CREATE (emptied or new, read and write) or WRITE (existing, read and write)."""
        cdef bytes encoded = _encoded(path)
        cdef const char *text = encoded
        cdef FileHandle *handle = NULL
        cdef File file
        cdef int status
        with nogil:
            status = fs_open(&self.handle, text, mode, &handle)
        if status < 0:
            raise_status(status)
        file = File.__new__(File)
        file.handle = handle
        file.file_system = self
        return file

    def rename(self, source, target):
        """Renames a file atomically, replacing any file named `target`."""
        cdef bytes encoded_source = _encoded(source), encoded_target = _encoded(target)
        cdef const char *source_text = encoded_source
        cdef const char *target_text = encoded_target
        cdef int status
        with nogil:
            status = fs_rename(&self.handle, source_text, target_text)
        if status < 0:
            raise_status(status)

    def link(self, source, target):
        """Gives a file a second name; the name must be free."""
        cdef bytes encoded_source = _encoded(source), encoded_target = _encoded(target)
        cdef const char *source_text = encoded_source
        cdef const char *target_text = encoded_target
        cdef int status
        with nogil:
            status = fs_link(&self.handle, source_text, target_text)
        if status < 0:
            raise_status(status)

    def unlink(self, path):
        """Removes a name; the file is deleted once it has no name and no open handle."""
        cdef bytes encoded = _encoded(path)
        cdef const char *text = encoded
        cdef int status
        with nogil:
            status = fs_unlink(&self.handle, text)
        if status < 0:
            raise_status(status)

    def sync_dir(self, path):
        """Returns when the names in a folder are on disk."""
        cdef bytes encoded = _encoded(path)
        cdef const char *text = encoded
        cdef int status
        with nogil:
            status = fs_sync_dir(&self.handle, text)
        if status < 0:
            raise_status(status)

    def list_dir(self, path):
        """The names in a folder, sorted."""
        raise NotImplementedError

    def make_dir(self, path):
        """Creates a folder, unless it exists."""
        raise NotImplementedError

    def exists(self, path):
        """Whether there is a file or folder of that name."""
        raise NotImplementedError

    def lock(self, path):
        """Takes the lock that `path` stands for, or raises DatabaseLocked."""
        raise NotImplementedError

    def size(self, path):
        """Length of a file in bytes."""
        with self.open(path, OPEN_READ) as file:
            return file.size()

    def read_file(self, path):
        """All bytes of a file."""
        with self.open(path, OPEN_READ) as file:
            return file.pread(file.size(), 0)

    def write_file_atomically(self, path, data):
        """Puts `data` under `path` so that after a crash there is either the old file or the new one."""
        path = os.fspath(path)
        temporary = path + ".tmp"
        with self.open(temporary, OPEN_CREATE) as file:
            file.pwrite(data, 0)
            file.sync()
        self.rename(temporary, path)
        self.sync_dir(os.path.dirname(path) or ".")


@cython.final
cdef class PosixFileSystem(FileSystem):
    """The operating system's files. In a folder that it has locked, paths mean that folder's files: folders.pyx."""

    def __init__(self):
        self.handle.target = NULL

    def __dealloc__(self):
        folders_forget(&self.handle)

    def list_dir(self, path):
        """The names in a folder, sorted."""
        try:
            return sorted(folder_names(&self.handle, _encoded(path)))
        except OSError as error:
            _raise_exception(error, "cannot list", path)

    def make_dir(self, path):
        """Creates a folder, unless it exists."""
        try:
            folder_make(&self.handle, _encoded(path))
        except OSError as error:
            _raise_exception(error, "cannot make the folder", path)

    def exists(self, path):
        """Whether there is a file or folder of that name."""
        try:
            folder_call(&self.handle, _encoded(path), os.stat)
        except (OSError, ValueError):
            return False
        return True

    def lock(self, path):
        """Takes the lock that `path` stands for, or raises DatabaseLocked naming the process that has it.

        The lock ends with release() or with the process. The file stays: removing it would let two
        processes hold locks on two files that had the same name.
        """
        try:
            return folder_lock(&self.handle, os.fspath(path))
        except OSError as error:
            if isinstance(error, BlockingIOError):
                _raise_locked(path, PosixFileSystem().read_file(path))
            if isinstance(error, FileExistsError):
                _raise_exception(error, "this file belongs to another program; choose a new folder", path)
            _raise_exception(error, "cannot lock", path)


cdef int _raise_locked(object path, bytes holder) except -1:
    cdef bytes encoded = _encoded(path)
    cdef bytes text
    pid = holder.decode("ascii", "replace").strip()
    if pid == str(os.getpid()):
        text = (f"this process (pid {pid}) has the database open already; "
                f"use that one, or close it first").encode()
    else:
        text = (f"another process (pid {pid or 'unknown'}) has the database open; "
                f"to share it, use phantomdb.connect() in both").encode()
    return raise_status(fail(LOCKED, text, encoded, <uint64_t> NO_OFFSET))


@cython.final
cdef class BridgedFileSystem(FileSystem):
    """The files of a Python object; bridge.pyx lists the methods that it needs."""

    def __init__(self, target):
        self._owner = target
        self.handle.target = <void *> target

    @property
    def target(self):
        """The bridged Python object."""
        return self._owner

    def list_dir(self, path):
        """The names in a folder, sorted."""
        try:
            return sorted(self._owner.list_dir(os.fspath(path)))
        except Exception as error:
            _raise_exception(error, "cannot list", path)

    def make_dir(self, path):
        """Creates a folder, unless it exists."""
        try:
            self._owner.make_dir(os.fspath(path))
        except Exception as error:
            _raise_exception(error, "cannot make the folder", path)

    def exists(self, path):
        """Whether there is a file or folder of that name."""
        try:
            return bool(self._owner.exists(os.fspath(path)))
        except Exception as error:
            _raise_exception(error, "cannot look for", path)

    def lock(self, path):
        """Takes the lock that `path` stands for; release() releases it."""
        try:
            return self._owner.lock(os.fspath(path))
        except Exception as error:
            _raise_exception(error, "cannot lock", path)


# open modes for Python
READ, CREATE, WRITE = OPEN_READ, OPEN_CREATE, OPEN_WRITE
