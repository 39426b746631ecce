"""Counts the memory that a request holds, where it is allocated, so that no function needs a check of its own.

    Python's objects of up to 512 bytes --> arenas of 1 MiB --.
    all larger ones ----------------------> raw allocator ----+--> the account of the calling thread, if it has one
    counted_realloc() ----------------------------------------'

The first Budget wraps these two allocators of Python, as tracemalloc does. Small objects stay as fast as they were,
since only their arenas pass here. A table remembers the account of each block, so a block is credited to its owner by
whichever thread frees it, and freeing another's blocks earns nothing. Where PYTHONMALLOC has chosen an allocator of
objects that uses neither of the two, that one is wrapped as well, and each object passes here.

Beyond its limit a budget is spent, and the next check of a cancellation ends the statement in good order. Work that
goes on past the ceiling, a little above the limit, gets a MemoryError in one of two ways:

    a large block that our own code asks for, as by "x" * n     the allocation fails
    a small block, or any inside a library                      it succeeds, and the next Python instruction raises

Libraries crash when an allocation fails, and so does Python for some small objects. Whoever calls a library that can
make much of little must therefore ask require_room() first. Each MemoryError raises the ceiling by a little, because
its handlers need memory, too.
"""
from cpython.dict cimport PyDict_GetItem
from cpython.mem cimport PyMem_Free, PyMem_Malloc
from cpython.ref cimport PyObject
from libc.stddef cimport size_t
from libc.stdint cimport int64_t, uint64_t, uintptr_t
from libc.stdlib cimport calloc, free, realloc
from libc.string cimport strlen, strncmp, strrchr, strstr

import sys
from os.path import normcase

cdef extern from "Python.h" nogil:
    ctypedef enum PyMemAllocatorDomain:
        PYMEM_DOMAIN_RAW, PYMEM_DOMAIN_MEM, PYMEM_DOMAIN_OBJ
    ctypedef struct PyMemAllocatorEx:
        void *ctx
        void *(*malloc)(void *context, size_t size) noexcept nogil
        void *(*calloc)(void *context, size_t count, size_t size) noexcept nogil
        void *(*realloc)(void *context, void *address, size_t size) noexcept nogil
        void (*free)(void *context, void *address) noexcept nogil
    ctypedef struct PyObjectArenaAllocator:
        void *ctx
        void *(*alloc)(void *context, size_t size) noexcept nogil
        void (*free)(void *context, void *address, size_t size) noexcept nogil
    int PyThreadState_SetAsyncExc(unsigned long thread_id, PyObject *error) noexcept
    bint PyGILState_Check() noexcept
    PyObject *PyEval_GetGlobals() noexcept
    int PyGC_Disable() noexcept
    int PyGC_Enable() noexcept
    PyObject *PyExc_MemoryError
    unsigned long PyThread_get_thread_ident() noexcept
    void PyMem_GetAllocator(PyMemAllocatorDomain domain, PyMemAllocatorEx *allocator) noexcept
    void PyMem_SetAllocator(PyMemAllocatorDomain domain, PyMemAllocatorEx *allocator) noexcept
    void PyObject_GetArenaAllocator(PyObjectArenaAllocator *allocator) noexcept
    void PyObject_SetArenaAllocator(PyObjectArenaAllocator *allocator) noexcept

cdef extern from "dlfcn.h" nogil:
    ctypedef struct Dl_info:
        const char *dli_fname
        void *dli_fbase
    int dladdr(const void *address, Dl_info *info) noexcept

cdef extern from "unwind.h" nogil:
    ctypedef enum _Unwind_Reason_Code:
        _URC_NO_REASON, _URC_END_OF_STACK
    struct _Unwind_Context:
        pass
    int _Unwind_Backtrace(_Unwind_Reason_Code (*visit)(_Unwind_Context *, void *) noexcept nogil, void *state) noexcept
    uintptr_t _Unwind_GetIP(_Unwind_Context *frame) noexcept
    uintptr_t _Unwind_GetCFA(_Unwind_Context *frame) noexcept
    void *frame_address "__builtin_frame_address"(unsigned int level) noexcept

cdef extern from "pthread.h" nogil:
    """
    static pthread_mutex_t phantom_blocks_mutex = PTHREAD_MUTEX_INITIALIZER;
    static _Thread_local void *phantom_account;
    """
    ctypedef struct pthread_mutex_t:
        pass
    int pthread_mutex_lock(pthread_mutex_t *mutex) noexcept
    int pthread_mutex_unlock(pthread_mutex_t *mutex) noexcept
    int pthread_atfork(void (*prepare)() noexcept nogil, void (*parent)() noexcept nogil,
                       void (*child)() noexcept nogil) noexcept
    pthread_mutex_t _mutex "phantom_blocks_mutex"      # guards the table and all accounts
    void *_current "phantom_account"                   # the Account of this thread, or NULL

cdef enum:
    MARGIN_BYTES = 4 << 20           # from the limit to the ceiling
    RELIEF_BYTES = 256 << 10         # that the handlers of a MemoryError get
    OVERHEAD_BYTES = 64              # of a block, in malloc and in the table
    SLACK_BYTES = 2 << 20            # above the ceiling, for the arenas of those handlers
    LARGE_BYTES = 4096
    CALL_BYTES = 256                 # of the stack, between a method and the Python code that has called it
    VALUE_BYTES = 4                  # of an encoded value, beside its characters
    FIRST_SLOTS = 1024
    PROBE_BYTES = 4096               # too large for an arena

cdef struct Account:
    int64_t used, limit, ceiling
    size_t references                # its blocks, and its Budget
    bint is_spent
    PyObject *budget                 # borrowed; charged_to keeps it alive
    unsigned long thread_id          # of the thread that is charged to it, or 0; guarded by the GIL
    uintptr_t stack_base             # where that thread's stack stood when its work began
    bint may_raise                   # a MemoryError may be pending in that thread

cdef struct Block:
    void *address                    # NULL: the slot is free
    size_t size
    Account *account

cdef Block *_slots = NULL            # a hash table with linear probing, at most half full
cdef size_t _slot_count = 0, _block_count = 0
cdef PyMemAllocatorEx _raw, _buffers, _objects     # the allocators that are wrapped
cdef PyObjectArenaAllocator _arenas
cdef bint _is_installed = False
# These modules take locks of all clients without `with`, or count what all clients use. An error out of nowhere could
# leave a lock or a place taken for ever.
cdef tuple _LOCKING = (
    "logging", "threading", "importlib", "phantomdb.query.catalog.sequences",
    "phantomdb.query.executors.copies.reading", "phantomdb.core.storage.background", "phantomdb.core.storage.locks",
    "phantomdb.query.support.interruptible", "phantomdb.query.support.long_calls", "phantomdb.query.support.watchdog",
    "phantomdb.query.sessions", "phantomdb.server.admission.quotas", "phantomdb.server.admission.slots",
    "phantomdb.server.interpreter", "phantomdb.server.watched_files", "phantomdb.query.state",
    "phantomdb.query.support.cancellation", "phantomdb.query.execution.session_state",
)


# -------------------------------------------------------------------- the table of blocks

cdef void _lock() noexcept nogil:
    pthread_mutex_lock(&_mutex)


cdef void _unlock() noexcept nogil:
    pthread_mutex_unlock(&_mutex)


cdef inline size_t _home_of(void *address) noexcept nogil:
    return <size_t> ((<uint64_t> address * 0x9E3779B97F4A7C15ULL) >> 32) & (_slot_count - 1)


cdef size_t _slot_of(void *address) noexcept nogil:
    """The slot that has this address, or else the free one where it belongs."""
    cdef size_t slot = _home_of(address)
    while _slots[slot].address != NULL and _slots[slot].address != address:
        slot = (slot + 1) & (_slot_count - 1)
    return slot


cdef bint _grow_table() noexcept nogil:
    global _slots, _slot_count
    cdef Block *old = _slots
    cdef size_t old_count = _slot_count, count = 2 * _slot_count if _slot_count else <size_t> FIRST_SLOTS, i
    cdef Block *grown = <Block *> calloc(count, sizeof(Block))
    if grown == NULL:
        return False
    _slots, _slot_count = grown, count
    for i in range(old_count):
        if old[i].address != NULL:
            _slots[_slot_of(old[i].address)] = old[i]
    free(old)
    return True


cdef void _vacate(size_t slot) noexcept nogil:
    """Moves later blocks up, so that no search stops at the gap."""
    cdef size_t mask = _slot_count - 1, later = (slot + 1) & mask
    while _slots[later].address != NULL:
        if (later - _home_of(_slots[later].address)) & mask >= (later - slot) & mask:
            _slots[slot] = _slots[later]
            slot = later
        later = (later + 1) & mask
    _slots[slot].address = NULL


cdef void _release(Account *account) noexcept nogil:
    account.references -= 1
    if account.references == 0:
        free(account)


cdef void *_charged(void *address, size_t size) noexcept nogil:
    """Counts a new block for the calling thread, and returns it."""
    global _block_count
    cdef Account *account = <Account *> _current
    if account == NULL or address == NULL:
        return address
    _lock()
    if 2 * _block_count < _slot_count or _grow_table():
        _slots[_slot_of(address)] = Block(address, size, account)
        _block_count += 1
        account.references += 1
        account.used += size + OVERHEAD_BYTES
        if account.used > account.limit:
            account.is_spent = True
    _unlock()
    return address


cdef size_t _credit(void *address) noexcept nogil:
    """Stops counting a block. Returns its size if it was one of the calling thread's account, else 0."""
    global _block_count
    cdef size_t slot, own_size = 0
    cdef Block block
    if address == NULL or _block_count == 0:
        return 0
    _lock()
    slot = _slot_of(address)
    block = _slots[slot]
    if block.address != NULL:
        _vacate(slot)
        _block_count -= 1
        block.account.used -= block.size + OVERHEAD_BYTES
        if block.account == _current:
            own_size = block.size
        _release(block.account)
    _unlock()
    return own_size


# -------------------------------------------------------------------- whose code runs

cdef bint _is_locking(PyObject *module_globals) noexcept with gil:
    """It allocates nothing, since allocators call it."""
    cdef PyObject *name = NULL if module_globals == NULL else PyDict_GetItem(<object> module_globals, "__name__")
    return name != NULL and type(<object> name) is str and (<str> name).startswith(_LOCKING)


cdef bint _is_library(void *code) noexcept nogil:
    """Whether that code is neither Python's nor of this package."""
    cdef Dl_info found, python, own
    if not (dladdr(code, &found) and dladdr(<void *> PyGILState_Check, &python) and dladdr(<void *> _lock, &own)):
        return True
    if found.dli_fbase == python.dli_fbase or strstr(found.dli_fname, "/lib-dynload/") != NULL:
        return False
    cdef size_t package_length = strrchr(own.dli_fname, c'/') - own.dli_fname - strlen("core/_ext/support")
    return strncmp(found.dli_fname, own.dli_fname, package_length) != 0


cdef _Unwind_Reason_Code _visit(_Unwind_Context *frame, void *is_own) noexcept nogil:
    if _is_library(<void *> _Unwind_GetIP(frame)):
        return _URC_END_OF_STACK
    (<bint *> is_own)[0] = _Unwind_GetCFA(frame) > (<Account *> _current).stack_base
    return _URC_END_OF_STACK if (<bint *> is_own)[0] else _URC_NO_REASON


cdef bint _is_in_own_code() noexcept nogil:
    """Whether the thread's work has no call of a library under way. It reads the stack, so that it holds for every
    library, also those of users' functions, and costs nothing below the ceiling."""
    cdef bint is_own = False
    _Unwind_Backtrace(_visit, &is_own)
    return is_own


# -------------------------------------------------------------------- allocators

cdef bint _has_room(size_t size, int64_t slack) noexcept nogil:
    cdef Account *account = <Account *> _current
    if account == NULL:
        return True
    _lock()
    cdef int64_t room = account.ceiling + slack - account.used
    _unlock()
    return room >= 0 and size <= <size_t> room


cdef void _spend(size_t granted, PyObject *pending) noexcept nogil:
    """Spends the thread's budget, makes room for handlers, and sets or withdraws the thread's pending error."""
    cdef Account *account = <Account *> _current
    _lock()
    account.is_spent = True
    account.ceiling = max(account.ceiling, account.used + <int64_t> granted + RELIEF_BYTES)
    _unlock()
    if (pending != NULL or account.may_raise) and PyGILState_Check():
        account.may_raise = True
        PyThreadState_SetAsyncExc(account.thread_id, pending)


cdef bint budget_admits(size_t size) noexcept nogil:
    if _has_room(size, 0):
        return True
    _spend(0, NULL)                                  # a second error would break off the handlers of this one
    return False


cdef void _grant(size_t size) noexcept nogil:
    """For a block that must not be refused."""
    if not _has_room(size, SLACK_BYTES) and not (PyGILState_Check() and _is_locking(PyEval_GetGlobals())):
        _spend(size, PyExc_MemoryError)


cdef bint _admits(size_t size) noexcept nogil:
    """For Python's allocators, which anybody may call."""
    if not _has_room(size, 0):
        if size >= LARGE_BYTES and _is_in_own_code():
            return budget_admits(size)
        _grant(size)
    return True


cdef bint has_budget() noexcept nogil:
    return _current != NULL


ctypedef void *(*Realloc)(void *context, void *address, size_t size) noexcept nogil
ctypedef bint (*Admits)(size_t size) noexcept nogil


cdef void *_resized(Admits admits, Realloc resize, void *context, void *address, size_t size) noexcept nogil:
    cdef size_t own_size = _credit(address)          # first: once the block has moved, others may get its address
    cdef void *moved = NULL
    if size <= own_size or admits(size):
        moved = resize(context, address, size)
    if moved == NULL and own_size:
        _charged(address, own_size)
    return _charged(moved, size)


cdef void *_system_realloc(void *_, void *address, size_t size) noexcept nogil:
    return realloc(address, size)


cdef void *counted_realloc(void *address, size_t size) noexcept nogil:
    return _resized(budget_admits, _system_realloc, NULL, address, size)


cdef void counted_free(void *address) noexcept nogil:
    _credit(address)
    free(address)


cdef void *_wrapped_malloc(void *context, size_t size) noexcept nogil:
    cdef PyMemAllocatorEx *inner = <PyMemAllocatorEx *> context
    return _charged(inner.malloc(inner.ctx, size), size) if _admits(size) else NULL


cdef void *_wrapped_calloc(void *context, size_t count, size_t size) noexcept nogil:
    """Python has checked that the product does not overflow."""
    cdef PyMemAllocatorEx *inner = <PyMemAllocatorEx *> context
    return _charged(inner.calloc(inner.ctx, count, size), count * size) if _admits(count * size) else NULL


cdef void *_wrapped_realloc(void *context, void *address, size_t size) noexcept nogil:
    cdef PyMemAllocatorEx *inner = <PyMemAllocatorEx *> context
    return _resized(_admits, inner.realloc, inner.ctx, address, size)


cdef void _wrapped_free(void *context, void *address) noexcept nogil:
    cdef PyMemAllocatorEx *inner = <PyMemAllocatorEx *> context
    _credit(address)
    inner.free(inner.ctx, address)


cdef void *_raw_malloc(void *_, size_t size) noexcept nogil:
    return _wrapped_malloc(&_raw, size)


cdef void *_raw_calloc(void *_, size_t count, size_t size) noexcept nogil:
    return _wrapped_calloc(&_raw, count, size)


cdef void *_raw_realloc(void *_, void *address, size_t size) noexcept nogil:
    return _wrapped_realloc(&_raw, address, size)


cdef void _raw_free(void *_, void *address) noexcept nogil:
    _wrapped_free(&_raw, address)


cdef void *_arena_alloc(void *_, size_t size) noexcept nogil:
    _grant(size)
    return _charged(_arenas.alloc(_arenas.ctx, size), size)


cdef void _arena_free(void *_, void *address, size_t size) noexcept nogil:
    _credit(address)
    _arenas.free(_arenas.ctx, address, size)


cdef bint _counts_objects() noexcept:
    """Whether a large block of Python's is charged to the thread's account."""
    global _current
    cdef Account probe = Account(0, 2 * PROBE_BYTES, 2 * PROBE_BYTES, 1, False, NULL, 0, 0, False)
    _current = &probe
    cdef void *block = PyMem_Malloc(PROBE_BYTES)
    cdef bint is_charged = probe.used > 0
    PyMem_Free(block)
    _current = NULL
    return is_charged


cdef void _wrap(PyMemAllocatorDomain domain, PyMemAllocatorEx *inner) noexcept:
    """For the allocators that are only called with the GIL."""
    cdef PyMemAllocatorEx outer
    outer = PyMemAllocatorEx(inner, _wrapped_malloc, _wrapped_calloc, _wrapped_realloc, _wrapped_free)
    PyMem_GetAllocator(domain, inner)
    PyMem_SetAllocator(domain, &outer)


def wraps_allocators():
    return _is_installed


cdef void _install() noexcept:
    """The wrappers keep the contexts, so a thread that allocates meanwhile may see any mix of old and new fields."""
    global _is_installed
    cdef PyMemAllocatorEx raw
    cdef PyObjectArenaAllocator arenas
    _is_installed = True
    PyMem_GetAllocator(PYMEM_DOMAIN_RAW, &_raw)
    PyObject_GetArenaAllocator(&_arenas)
    raw = PyMemAllocatorEx(_raw.ctx, _raw_malloc, _raw_calloc, _raw_realloc, _raw_free)
    arenas = PyObjectArenaAllocator(_arenas.ctx, _arena_alloc, _arena_free)
    pthread_atfork(_lock, _unlock, _unlock)
    PyMem_SetAllocator(PYMEM_DOMAIN_RAW, &raw)
    PyObject_SetArenaAllocator(&arenas)
    if not _counts_objects():
        _wrap(PYMEM_DOMAIN_MEM, &_buffers)
        _wrap(PYMEM_DOMAIN_OBJ, &_objects)


# -------------------------------------------------------------------- for Python

cdef class Budget:
    cdef Account *_account

    def __cinit__(self, int64_t limit_bytes):
        if not _is_installed:
            _install()
        self._account = <Account *> calloc(1, sizeof(Account))
        if self._account == NULL:
            raise MemoryError
        self._account[0] = Account(0, limit_bytes, limit_bytes + MARGIN_BYTES, 1, False, <PyObject *> self, 0, 0, False)

    def __dealloc__(self):
        if self._account != NULL:
            _lock()
            _release(self._account)
            _unlock()

    @property
    def limit_bytes(self):
        return self._account.limit

    @property
    def used_bytes(self):
        return self._account.used

    @property
    def is_spent(self):
        return self._account.is_spent

    def interrupt(self, unsigned long thread_id, type error not None):
        cdef bint collects = PyGC_Disable()          # a finalizer could let that thread go on
        try:
            if self._account.thread_id == thread_id:
                module_globals = sys._current_frames()[thread_id].f_globals
                if not _is_locking(<PyObject *> module_globals):
                    PyThreadState_SetAsyncExc(thread_id, <PyObject *> error)
        finally:
            if collects:
                PyGC_Enable()


cdef int _switch_to(Budget budget, uintptr_t stack_base) except -1:
    global _current
    cdef Account *left = <Account *> _current
    _current = NULL
    if left != NULL:
        left.thread_id = 0
        if left.may_raise:
            left.may_raise = False
            _drop_pending_error()
    if budget is not None:
        budget._account.thread_id, budget._account.stack_base = PyThread_get_thread_ident(), stack_base
        _current = budget._account
    return 0


cdef int _drop_pending_error() except -1:
    """Keeps a MemoryError from reaching later work, such as a commit. It is raised and caught, since Python 3.11 would
    go on looking for one that was withdrawn."""
    PyThreadState_SetAsyncExc(PyThread_get_thread_ident(), PyExc_MemoryError)
    try:
        normcase("")                                 # any function that is written in Python
    except MemoryError:
        pass
    return 0


cdef class charged_to:
    """It is not in Python, where an interrupt or a MemoryError could come before the end of the block is noted."""

    cdef Budget _budget, _before
    cdef uintptr_t _base_before

    def __init__(self, Budget budget):
        self._budget = budget

    def __enter__(self):
        self._before = current_budget()
        self._base_before = 0 if self._before is None else self._before._account.stack_base
        _switch_to(self._budget, <uintptr_t> frame_address(0) + CALL_BYTES)

    def __exit__(self, kind, error, traceback):
        _switch_to(self._before, self._base_before)


cpdef Budget current_budget():
    return None if _current == NULL else <Budget> (<Account *> _current).budget


def is_spent():
    return _current != NULL and (<Account *> _current).is_spent


cpdef require_room(size_t size):
    if not budget_admits(size):
        raise MemoryError


def require_room_to_encode(value):
    if _current == NULL:
        return
    cdef size_t size = 0
    cdef list waiting = [(value,)]
    while waiting:
        for item in waiting.pop():
            size += VALUE_BYTES
            if isinstance(item, (str, bytes)):
                size += len(item)
            elif isinstance(item, (list, tuple)):
                waiting.append(item)
            elif isinstance(item, dict):
                waiting += item, item.values()
        require_room(size)
