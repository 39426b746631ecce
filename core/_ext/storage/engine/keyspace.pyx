"""Keyspaces and snapshots: bytes in, bytes out.

A point read keeps the GIL while all that it needs is in memory, because that takes less time than releasing and
reacquiring the GIL. It starts over without the GIL when a block must be read from disk.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.contextvars cimport get_value
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport free, realloc
from libc.string cimport memcpy, memset

from phantomdb.core._ext.storage cimport (PLACED_PREFIX, TABLES_PREFIX, Sharding, guard_enter, guard_exit, key_hash,
                                          operation_put, operation_size, prefix_of_hash)
from phantomdb.core._ext.storage.sstable cimport KIND_DELETE, KIND_POINTER, KIND_PUT, KIND_RANGE_DELETE
from phantomdb.core._ext.storage.cursors cimport VersionRef
from phantomdb.core._ext.codec cimport (MAX_VALUE_BYTES, PREFIX_BYTES, Input, Key, bound_build, input_close, input_open,
                                        key_build, key_free)
from phantomdb.core._ext.support cimport (BUSY, CORRUPTION, NO_OFFSET, SNAPSHOT_CLOSED, TOO_LARGE, fail, load_ptr,
                                          load_u64, raise_status)
from phantomdb.core._ext.storage.value_log cimport (VALUE_POINTER_BYTES, ValuePointer, value_log_append, value_log_read,
                                                    value_log_sync)
from phantomdb.core._ext.storage.tree cimport View, view_changed_range, view_get, view_prefetch

cdef object INNERMOST                # C variables, which the import sets: every call reads them
cdef set KEYS_IN_SESSION
from phantomdb.core.support.blocks import INNERMOST, KEYS_IN_SESSION

cdef enum:
    ENTRY_BYTES = 96                 # a memtable's maximum overhead per write
    STACK_PAYLOAD_BYTES = 8192       # a single put up to this size is encoded on the stack
    GIL_COMMIT_BYTES = 32768         # larger commits release the GIL at once
    PREFETCH_KEYS = 16


# -------------------------------------------------------------------- writing

cdef int payload_reserve(Payload *payload, size_t extra) except -1:
    cdef size_t capacity
    cdef char *grown
    if payload.size + extra <= payload.capacity:
        return 0
    capacity = (payload.size + extra) * 2 + 256
    grown = <char *> realloc(payload.data, capacity)
    if grown == NULL:
        raise MemoryError()
    payload.data, payload.capacity = grown, capacity
    return 0


cdef int value_too_large() except -1:
    fail(TOO_LARGE, "a value is larger than 1 GiB (MAX_VALUE_BYTES)", NULL, <uint64_t> NO_OFFSET)
    return raise_status(TOO_LARGE)


cdef int store_value(Engine engine, const char *key, size_t key_size, const char *value, size_t value_size,
                     char *pointer) except -1:
    cdef int status = engine.check_usable() or refuse_growth(engine, growth_of(KIND_POINTER, key))
    if status < 0:
        return raise_status(status)
    with nogil:
        status = value_log_append(engine.values, key, key_size, value, value_size, <ValuePointer *> pointer)
        if status == 0 and engine.durability == DURABILITY_COMMIT:
            # before the log record: another thread's sync may make that durable at any moment
            status = value_log_sync(engine.values)
    if status < 0:
        return raise_status(status)
    return 0


cdef inline uint32_t hash_prefix_for(Engine engine, const char *key, size_t key_size) noexcept nogil:
    """The hash prefix of an internal key; keyspaces partition by the user's whole key."""
    return prefix_of_hash(key_hash(key + PREFIX_BYTES, key_size - PREFIX_BYTES))


cdef inline uint32_t partition_to_read(Engine engine, const char *key, size_t key_size) noexcept nogil:
    """For view_get(), which looks through all partitions of a group."""
    if (<Sharding *> engine.sharding).is_group and key[0] == <char> TABLES_PREFIX:
        return engine.partition_count
    return engine.partition_of(hash_prefix_for(engine, key, key_size))


cdef int payload_add(Engine engine, Payload *payload, uint8_t prefix, object key, object value) except -1:
    cdef Key internal_key
    cdef Input value_bytes
    cdef char pointer[VALUE_POINTER_BYTES]
    cdef int kind = KIND_PUT
    value_bytes.data, value_bytes.size, value_bytes.is_buffer = NULL, 0, False
    key_build(&internal_key, prefix, key)
    try:
        if value is None:
            kind = KIND_DELETE
        else:
            input_open(&value_bytes, value, "a value")
            if value_bytes.size > engine.value_threshold:
                if value_bytes.size > MAX_VALUE_BYTES:
                    value_too_large()
                store_value(engine, internal_key.data, internal_key.size, value_bytes.data, value_bytes.size, pointer)
                input_close(&value_bytes)
                value_bytes.data, value_bytes.size, value_bytes.is_buffer = pointer, sizeof(ValuePointer), False
                kind = KIND_POINTER
        payload_reserve(payload, operation_size(internal_key.size, value_bytes.size))
        payload.size = operation_put(payload.data + payload.size, kind,
                                     hash_prefix_for(engine, internal_key.data, internal_key.size), internal_key.data,
                                     internal_key.size, value_bytes.data, value_bytes.size) - payload.data
    finally:
        input_close(&value_bytes)
        key_free(&internal_key)
    return 0


cdef uint64_t commit_payload(Engine engine, const char *data, size_t size) except 0:
    cdef uint64_t commit_ts = 0, end_lsn = 0
    cdef int status = BUSY
    if (engine.has_router or engine.has_rules) and routes_commit(
            engine, load_u64(&engine.quorum.term) if engine.quorum != NULL else 0, NULL, data, size):
        commit_ts = routing_of(engine).commit_blindly(data[:size])
        if commit_ts:
            return commit_ts
    if size <= GIL_COMMIT_BYTES:
        status = engine.commit(data, size, NULL, False, &commit_ts, &end_lsn)
    if status == BUSY:
        with nogil:
            engine.pay_delay()
            status = engine.commit(data, size, NULL, True, &commit_ts, &end_lsn)
    if status == 0 and engine.durability == DURABILITY_COMMIT:
        with nogil:
            status = engine.finish_commit(commit_ts, end_lsn)
    if status < 0:
        raise_status(status)
    return commit_ts


# -------------------------------------------------------------------- reading

cdef object load_value(Engine engine, int kind, const char *value, size_t value_size):
    """Called inside the guard (or with the row pinned), so that the value's file cannot go away."""
    cdef ValuePointer pointer
    cdef bytes loaded
    cdef char *target
    cdef int status
    if kind != KIND_POINTER:
        return PyBytes_FromStringAndSize(value, value_size)
    if value_size != sizeof(ValuePointer):
        fail(CORRUPTION, "a value pointer has a wrong size", NULL, <uint64_t> NO_OFFSET)
        raise_status(CORRUPTION)
    memcpy(&pointer, value, sizeof(ValuePointer))
    if pointer.value_size > MAX_VALUE_BYTES:
        fail(CORRUPTION, "a value pointer names an impossible size", NULL, <uint64_t> NO_OFFSET)
        raise_status(CORRUPTION)
    loaded = PyBytes_FromStringAndSize(NULL, pointer.value_size)
    target = PyBytes_AS_STRING(loaded)
    with nogil:
        status = value_log_read(engine.values, &pointer, target)
    if status < 0:
        raise_status(status)
    return loaded


cdef object read_slowly(Engine engine, uint32_t partition, Key *key, uint64_t hash_value, uint64_t snapshot):
    """Repeats a read without the GIL, so that it may wait for the disk."""
    cdef View *view
    cdef VersionRef version
    cdef int status
    cdef uint32_t token
    cdef object value = None
    with nogil:
        token = guard_enter(engine.guard)
        status = engine.check_usable()
        if status == 0:
            view = <View *> load_ptr(<void **> &engine.view)
            status = view_get(view, partition, key.data, key.size, hash_value,
                              snapshot if snapshot else load_u64(&engine.visible_ts), True, &version)
    try:
        if status == 1:
            value = load_value(engine, version.kind, version.value, version.value_size)
    finally:
        guard_exit(engine.guard, token)
    if status < 0:
        raise_status(status)
    return value


cdef object read_key(Engine engine, uint8_t prefix, object key, uint64_t snapshot):
    cdef Key internal_key
    cdef VersionRef version
    cdef View *view
    cdef uint64_t hash_value
    cdef uint32_t token, partition = 0
    cdef int status
    cdef object value = None
    key_build(&internal_key, prefix, key)
    if routes_key(engine, internal_key.data, internal_key.size):
        try:
            value = routing_of(engine).read(internal_key.data[:internal_key.size], snapshot)
        finally:
            key_free(&internal_key)
        if value is not False:                              # False: it lies here
            return value
        value = None
        key_build(&internal_key, prefix, key)
    hash_value = key_hash(internal_key.data, internal_key.size)
    if engine.partition_count > 1:
        partition = partition_to_read(engine, internal_key.data, internal_key.size)
    token = guard_enter(engine.guard)
    status = engine.check_usable()
    if status == 0:
        view = <View *> load_ptr(<void **> &engine.view)
        status = view_get(view, partition, internal_key.data, internal_key.size, hash_value,
                          snapshot if snapshot else load_u64(&engine.visible_ts), False, &version)
    if status == 1 and version.kind == KIND_PUT:
        try:
            value = PyBytes_FromStringAndSize(version.value, version.value_size)
        finally:
            guard_exit(engine.guard, token)
            key_free(&internal_key)
        return value
    guard_exit(engine.guard, token)
    try:
        if status == BUSY or status == 1:
            value = read_slowly(engine, partition, &internal_key, hash_value, snapshot)
        elif status < 0:
            raise_status(status)
    finally:
        key_free(&internal_key)
    return value


cdef inline object keys_of_caller(Reader keys):
    """The keys of the transaction or session that takes a call of `db.kv`, or None. `db.kv` has `_threads` and
    `_keys_of_caller()`; the engine's own keyspaces and all snapshots belong to no caller."""
    if keys.snapshot_ts:
        return None
    cdef bint is_outside = get_value(INNERMOST) is None
    if (is_outside and not KEYS_IN_SESSION) or type(keys) is KeySpace or not isinstance(keys, KeySpace):
        return None
    thread = getattr(keys._threads, "own", None)
    if thread is None or (is_outside and thread.spare is None and thread.mark not in KEYS_IN_SESSION):
        return None
    return keys._keys_of_caller(thread)


@cython.no_gc_clear                  # __dealloc__ needs the engine, even in a garbage cycle
cdef class Reader:
    """The read operations that a keyspace and its snapshots share."""

    def __init__(self, Engine engine not None, uint8_t prefix):
        self.engine, self.prefix = engine, prefix

    def check_open(self):
        """Raises SnapshotClosed after close()."""
        if self.is_closed:
            raise_status(SNAPSHOT_CLOSED)

    def get(self, key):
        """The value of `key` (bytes or a buffer), or None."""
        if self.is_closed:
            raise_status(SNAPSHOT_CLOSED)
        if (inside := keys_of_caller(self)) is not None:
            return inside.get(key)
        return read_key(self.engine, self.prefix, key, self.snapshot_ts)

    def __contains__(self, key):
        return self.get(key) is not None

    def multi_get(self, keys):
        """The values of `keys` in their order, None for a missing one; all as of the same moment."""
        cdef uint64_t snapshot = self.snapshot_ts
        cdef list values
        if self.is_closed:
            raise_status(SNAPSHOT_CLOSED)
        if (inside := keys_of_caller(self)) is not None:
            return inside.multi_get(keys)
        return read_keys(self.engine, self.prefix, keys if type(keys) is list else list(keys), snapshot)

    def scan(self, start=None, stop=None, reverse=False, limit=None):
        """Iterator of (key, value) with start <= key < stop in key order, or from the last to the first with
        `reverse`; at most `limit` of them. It sees the rows of this moment (or of the snapshot)."""
        cdef Scan scan
        if self.is_closed:
            raise_status(SNAPSHOT_CLOSED)
        if (inside := keys_of_caller(self)) is not None:
            return inside.scan(start, stop, reverse, limit)
        scan = open_scan(self.engine, self.prefix, start, stop, reverse, limit, self.snapshot_ts, NULL, NULL, 0)
        if self.snapshot_ts:
            scan.owner = self
        return scan

    def range_scan(self, start, count):
        """The first `count` (key, value) pairs with key >= start as a list: scan() for short ranges, in one call."""
        return list(self.scan(start, None, False, count))

    def changed_since(self, uint64_t timestamp, start=None, stop=None):
        """Whether a key with start <= key < stop was written or deleted after commit timestamp `timestamp`. Also True
        if the timestamp is too old to tell."""
        cdef Key low, high
        cdef uint32_t token
        cdef int status
        low.data = low.storage
        high.data = high.storage
        try:
            bound_build(&low, self.prefix, start, False)
            bound_build(&high, self.prefix, stop, True)
            if routes_range(self.engine, low.data, low.size, high.data, high.size) and routing_of(
                    self.engine).changed_since(timestamp, low.data[:low.size], high.data[:high.size]):
                return True
            with nogil:
                token = guard_enter(self.engine.guard)
                status = self.engine.check_usable()
                if status == 0:
                    status = view_changed_range(<View *> load_ptr(<void **> &self.engine.view), low.data, low.size,
                                                high.data, high.size, timestamp)
                # Checked last, so that it covers the view just read.
                if status == 0 and self.engine.has_forgotten(timestamp):
                    status = 1
                guard_exit(self.engine.guard, token)
        finally:
            key_free(&low)
            key_free(&high)
        if status < 0:
            raise_status(status)
        return status == 1

    def __iter__(self):
        return self.scan()


cdef object read_group(Engine engine, View *view, Lookup *lookups, uint32_t count, uint64_t snapshot, list values):
    """Appends the values of a group of keys; inside the guard. The whole group is prefetched in steps before the first
    key is read, so that the cache misses overlap."""
    cdef VersionRef version
    cdef uint32_t i
    cdef int step, status
    for step in range(3):
        for i in range(count):
            view_prefetch(view, lookups[i].partition, lookups[i].key.data, lookups[i].key.size, lookups[i].hash_value,
                          step)
    for i in range(count):
        status = view_get(view, lookups[i].partition, lookups[i].key.data, lookups[i].key.size, lookups[i].hash_value,
                          snapshot, False, &version)
        if status == 1 and version.kind == KIND_PUT:
            values.append(PyBytes_FromStringAndSize(version.value, version.value_size))
        elif status == 0:
            values.append(None)
        elif status == 1 or status == BUSY:
            values.append(read_slowly(engine, lookups[i].partition, &lookups[i].key, lookups[i].hash_value, snapshot))
        else:
            raise_status(status)


cdef list read_keys(Engine engine, uint8_t prefix, list keys, uint64_t snapshot):
    """Point reads as of one moment, a group at a time."""
    cdef Lookup lookups[PREFETCH_KEYS]
    cdef list values = []
    cdef uint64_t pinned = snapshot
    cdef Py_ssize_t position = 0, total = len(keys)
    cdef uint32_t count = 0, i, token
    cdef int status = engine.check_usable()
    if status == 0 and not snapshot:
        with nogil:
            status = engine.open_snapshot(0, &pinned)
    if status < 0:
        raise_status(status)
    try:
        if engine.has_rules and (prefix == TABLES_PREFIX or prefix == PLACED_PREFIX):
            routing_of(engine).prefetch([bytes((prefix,)) + key for key in keys], pinned)
            return [read_key(engine, prefix, key, pinned) for key in keys]
        while position < total:
            count = 0
            while count < PREFETCH_KEYS and position < total:
                key_build(&lookups[count].key, prefix, keys[position])
                count += 1
                position += 1
            for i in range(count):
                lookups[i].hash_value = key_hash(lookups[i].key.data, lookups[i].key.size)
                lookups[i].partition = 0
                if engine.partition_count > 1:
                    lookups[i].partition = partition_to_read(engine, lookups[i].key.data, lookups[i].key.size)
            token = guard_enter(engine.guard)
            try:
                status = engine.check_usable()
                if status < 0:
                    raise_status(status)
                read_group(engine, <View *> load_ptr(<void **> &engine.view), lookups, count, pinned, values)
            finally:
                guard_exit(engine.guard, token)
            for i in range(count):
                key_free(&lookups[i].key)
            count = 0
    finally:
        for i in range(count):
            key_free(&lookups[i].key)
        if not snapshot:
            engine.close_snapshot(pinned)
    return values


cdef class KeySpace(Reader):
    """Ordered bytes to bytes. Each call is a transaction of its own, unless its thread has begun one."""

    def put(self, key, value):
        """Sets `key` to `value` (bytes or buffers)."""
        cdef char stack[STACK_PAYLOAD_BYTES]
        cdef Key internal_key
        cdef Input value_bytes
        cdef size_t size
        if (inside := keys_of_caller(self)) is not None:
            return inside.put(key, value)
        if value is None:
            raise TypeError("a value must be bytes or a buffer, not NoneType (delete() removes a key)")
        key_build(&internal_key, self.prefix, key)
        try:
            input_open(&value_bytes, value, "a value")
            if (value_bytes.size > self.engine.value_threshold
                    or internal_key.size + value_bytes.size > STACK_PAYLOAD_BYTES - 32):
                input_close(&value_bytes)
                write_one(self.engine, self.prefix, key, value)
                return
            size = operation_put(stack, KIND_PUT, hash_prefix_for(self.engine, internal_key.data, internal_key.size)
                                 if self.engine.partition_count > 1 else 0,
                                 internal_key.data, internal_key.size, value_bytes.data, value_bytes.size) - stack
            input_close(&value_bytes)
        finally:
            key_free(&internal_key)
        commit_payload(self.engine, stack, size)

    def delete(self, key):
        """Removes `key`; nothing happens when it is not there."""
        if (inside := keys_of_caller(self)) is not None:
            return inside.delete(key)
        write_one(self.engine, self.prefix, key, None)

    def write(self, pairs):
        """Applies all (key, value) pairs at once; a value of None deletes. A mapping may be given as well."""
        if (inside := keys_of_caller(self)) is not None:
            return inside.write(pairs)
        cdef Payload payload
        cdef uint32_t turn = self.engine.begin_values()
        cdef uint64_t max_bytes = self.engine.memtable_bytes * 5 // 2, entries = 0
        cdef object rest = iter(pairs.items() if hasattr(pairs, "items") else pairs)
        memset(&payload, 0, sizeof(Payload))
        try:
            for key, value in rest:
                payload_add(self.engine, &payload, self.prefix, key, value)
                entries += ENTRY_BYTES
                if payload.size + entries > max_bytes and (self.engine.quorum == NULL or self.engine.has_router):
                    from phantomdb.core._ext.storage.transactions import write_all  # that cimports this
                    return write_all(self.engine, self.prefix, payload.data[:payload.size], rest)
            if payload.size:
                commit_payload(self.engine, payload.data, payload.size)
        finally:
            self.engine.end_values(turn)
            free(payload.data)

    def delete_range(self, start=None, stop=None):
        """Removes all keys with start <= key < stop in one step, however many; None is an open end."""
        cdef Key low, high
        cdef Payload payload
        if (inside := keys_of_caller(self)) is not None:
            return inside.delete_range(start, stop)
        memset(&payload, 0, sizeof(Payload))
        low.data = low.storage
        high.data = high.storage
        try:
            bound_build(&low, self.prefix, start, False)
            bound_build(&high, self.prefix, stop, True)
            payload_reserve(&payload, operation_size(low.size, high.size))
            payload.size = operation_put(payload.data, KIND_RANGE_DELETE, 0, low.data, low.size, high.data,
                                         high.size) - payload.data
            commit_payload(self.engine, payload.data, payload.size)
        finally:
            key_free(&low)
            key_free(&high)
            free(payload.data)

    def snapshot_at(self, uint64_t timestamp):
        """A Snapshot as of `timestamp` (0: now)."""
        cdef Snapshot snapshot = Snapshot.__new__(Snapshot, self.engine, self.prefix)
        cdef int status
        snapshot.engine, snapshot.prefix, snapshot.is_closed = self.engine, self.prefix, True
        status = self.engine.check_usable()
        if status == 0:
            with nogil:
                status = self.engine.open_snapshot(timestamp, &snapshot.snapshot_ts)
        if status < 0:
            raise_status(status)
        snapshot.is_closed = False
        return snapshot


cdef int write_one(Engine engine, uint8_t prefix, object key, object value) except -1:
    cdef Payload payload
    cdef uint32_t turn = engine.begin_values()
    memset(&payload, 0, sizeof(Payload))
    try:
        payload_add(engine, &payload, prefix, key, value)
        commit_payload(engine, payload.data, payload.size)
    finally:
        engine.end_values(turn)
        free(payload.data)
    return 0


@cython.no_gc_clear                  # __dealloc__ needs the engine, even in a garbage cycle
cdef class Snapshot(Reader):
    """The keyspace as it was at one moment; stays the same until closed. Use it in a `with` statement."""

    def __init__(self):
        raise TypeError("a Snapshot is made by KeySpace.snapshot()")

    def __reduce__(self):
        raise TypeError("cannot pickle or copy a phantomdb.Snapshot")

    def __dealloc__(self):
        if self.engine is not None and not self.is_closed:
            self.engine.close_snapshot(self.snapshot_ts)

    @property
    def timestamp(self):
        """The commit timestamp it shows: unix milliseconds << 18 | microseconds << 8 | a counter."""
        return self.snapshot_ts

    def close(self):
        """Lets compaction discard what only this snapshot could see. Closing twice is fine."""
        if not self.is_closed:
            self.is_closed = True
            self.engine.close_snapshot(self.snapshot_ts)

    def __enter__(self):
        self.check_open()
        return self

    def __exit__(self, *error):
        self.close()
