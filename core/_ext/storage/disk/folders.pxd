# Folders whose lock this process holds; folders.pyx says why they are not named by path.
from libc.stddef cimport size_t
from libc.stdint cimport uint32_t
from posix.stat cimport struct_stat

cdef struct HeldFolder:
    # constant
    const void *owner
    char *path
    size_t path_size
    char *lock_name
    struct_stat lock
    int descriptor
    # atomic
    uint32_t users                       # threads between folder_enter() and folder_leave()
    uint32_t is_released
    # guarded by the module's mutex
    uint32_t references                  # the list, the lock, and each member
    Member *members
    HeldFolder *next

cdef struct Place:           # what a path means: arguments for openat() and its like
    HeldFolder *folder       # NULL: the path is in no held folder
    int descriptor
    const char *name

cdef struct Member:          # an open file, which its folder closes on release
    HeldFolder *folder       # NULL: it belongs to none
    int *descriptor
    Member *previous
    Member *next

# `owner` is the file system that took the lock. Fails if the folder was released, removed or replaced; otherwise the
# caller must call folder_leave(out.folder).
cdef int place_find(const void *owner, const char *path, Place *out) noexcept nogil
# Between these two, the descriptors of the folder and its members stay open. NULL is allowed.
cdef int folder_enter(HeldFolder *folder, const char *path) noexcept nogil
cdef void folder_leave(HeldFolder *folder) noexcept nogil

cdef void member_join(Member *member, HeldFolder *folder, int *descriptor) noexcept nogil    # inside folder_enter()
cdef void member_close(Member *member) noexcept nogil

# action(name, dir_fd=descriptor) for a path, as the functions of `os` take them; these raise OSError.
cdef object folder_call(const void *owner, bytes path, object action)
cdef list folder_names(const void *owner, bytes path)
cdef object folder_make(const void *owner, bytes path)                                       # unless it exists

cdef object folder_lock(const void *owner, object path)
cdef void folders_forget(const void *owner) noexcept nogil                                   # the owner is gone
