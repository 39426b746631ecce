"""The large values of rows. Each has a key of its own, so that a row is read and changed without them.

    row      t | table id          | row key            -> tag ... | record, with NULL in the fields of the tags
    value    t | table id + 2^31   | row key | field    -> the bytes of the field

No record begins like a tag. So code that takes such a row for a record gets CorruptionError, and never a wrong value.

A value is read later than its row, and the transaction may have replaced or deleted it by then. But a tag has the size
and hash of its value, which tell it from the other versions of its key: the own writes are tried from new to old, and
then the snapshot. These reads are not validated, since a commit that changes a value also changes its row.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from libc.stdint cimport uint16_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport calloc, free

from phantomdb.core._ext.storage.cursors cimport VersionRef, compare_keys
from phantomdb.core._ext.storage.engine cimport (Engine, Reader, Row, Scan, is_inherited, load_value, read_key,
                                                 routes_key, routing_of)
from phantomdb.core._ext.storage cimport TABLES_PREFIX, guard_enter, guard_exit, key_hash
from phantomdb.core._ext.codec cimport (PREFIX_BYTES, Buffer, Record, ValueBytes, buffer_free, buffer_init, record_get,
                                        record_open, record_put)
from phantomdb.core._ext.support cimport CORRUPTION, NO_OFFSET, checked, fail, get_u64, put_u16, put_u32, put_u64
from phantomdb.core._ext.storage.sstable cimport KIND_DELETE
from phantomdb.core._ext.storage.transactions cimport TransactionCore, TransactionKeySpace, TransactionScan
from phantomdb.core._ext.storage.concurrency cimport write_set_cursor, write_set_get
from phantomdb.core._ext.storage.tree cimport view_get

cdef enum:
    AHEAD_BYTES = 256 << 10          # of the values that come from groups together with one that is asked for

cdef bytes ROWS = bytes((TABLES_PREFIX,))


cdef bytes tag_of(uint32_t field, bytes value):
    cdef char tag[TAG_BYTES]
    tag[0] = TAG_MARK
    put_u16(tag + 1, <uint16_t> field)
    put_u32(tag + 3, <uint32_t> PyBytes_GET_SIZE(value))
    put_u64(tag + 7, key_hash(PyBytes_AS_STRING(value), PyBytes_GET_SIZE(value)))
    return PyBytes_FromStringAndSize(tag, TAG_BYTES)


cdef bint fits(const char *tag, bytes value) noexcept:
    return value is not None and <size_t> PyBytes_GET_SIZE(value) == tag_value_size(tag) and (
        key_hash(PyBytes_AS_STRING(value), PyBytes_GET_SIZE(value)) == get_u64(tag + 7))


cdef bytes value_key(bytes key, uint32_t field):
    """query/catalog/keys.py has the same id."""
    return bytes((ord(key[:1]) | 0x80,)) + key[1:] + bytes((field >> 8, field & 0xFF))


cdef bytes with_fields(const char *record, size_t size, dict changed):
    cdef ValueBytes *fields
    cdef Record old
    cdef Buffer out
    cdef bytes value
    cdef uint32_t i
    checked(record_open(record, size, &old))
    fields = <ValueBytes *> calloc(old.count + 1, sizeof(ValueBytes))
    if fields == NULL:
        raise MemoryError()
    buffer_init(&out, NULL, 0)
    try:
        for i in range(old.count):
            checked(record_get(&old, i, &fields[i].data, &fields[i].size))
        for i, value in changed.items():
            if i >= old.count:
                checked(fail(CORRUPTION, "a tag names a field that its record lacks", NULL, <uint64_t> NO_OFFSET))
            fields[i].data, fields[i].size = NULL, 0
            if value is not None:
                fields[i].data, fields[i].size = PyBytes_AS_STRING(value), PyBytes_GET_SIZE(value)
        checked(record_put(fields, old.count, &out))
        return PyBytes_FromStringAndSize(out.data, out.size)
    finally:
        buffer_free(&out)
        free(fields)


cdef bytes read_unread(const ValueBytes *value):
    cdef const UnreadValue *unread = <const UnreadValue *> value.data
    return LargeValues(<object> unread.core).read(unread.key[:unread.key_size], unread.tag)


def tag_count(bytes stored not None):
    return tags_size(stored, len(stored)) // TAG_BYTES


def stored_size(bytes stored not None):
    return size_with_values(stored, len(stored))


cdef bytes in_own_writes(LargeValues values, bytes key, const char *tag):
    """Looks through all that the transaction has written at an internal key."""
    cdef VersionRef newest
    cdef bytes value
    cdef int status
    if values.own == NULL:                                  # a cursor needs the writes sorted, and is seldom needed
        if checked(write_set_get(values.core.writes, key, len(key), key_hash(<char *> key, len(key)), &newest)) == 0:
            return None
        if newest.kind != KIND_DELETE:
            if fits(tag, value := load_value(values.engine, newest.kind, newest.value, newest.value_size)):
                return value
        checked(write_set_cursor(values.core.writes, &values.own))
    status = checked(values.own.seek(values.own, key, len(key)))
    while status == 1 and compare_keys(values.own.key, values.own.key_size, key, len(key)) == 0:
        if values.own.kind != KIND_DELETE:
            if fits(tag, value := load_value(values.engine, values.own.kind, values.own.value, values.own.value_size)):
                return value
        status = checked(values.own.next(values.own))
    return None


cdef bytes in_view(Scan scan, bytes key, uint64_t snapshot):
    """Reads an internal key from the tables that a scan has pinned: nothing else need hold its snapshot."""
    cdef Engine engine = scan.engine
    cdef const char *data = key
    cdef size_t size = len(key)
    cdef VersionRef version
    cdef uint32_t token
    cdef int status
    cdef bint was_filling = scan.is_filling
    scan.is_filling = True                                  # so that no other thread closes it meanwhile
    with nogil:
        token = guard_enter(engine.guard)
        status = engine.check_usable()
        if status == 0:
            status = view_get(scan.view, scan.view.partition_count, data, size, key_hash(data, size), snapshot, True,
                              &version)
    try:
        value = load_value(engine, version.kind, version.value, version.value_size) if status == 1 else None
    finally:
        guard_exit(engine.guard, token)
        scan.is_filling = was_filling
    checked(status)
    return value


cdef int fetch_ahead(Scan scan, bytes key, uint32_t field, uint64_t snapshot) except -1:
    """Asks the groups for an internal key and the same field of the next rows, since a trip costs more than a value."""
    cdef object routing = routing_of(scan.engine)
    cdef list keys = [key]
    cdef const Row *row
    cdef const char *stored
    cdef size_t size = 0, at
    cdef uint32_t i
    if routing.is_at_hand(key, snapshot):
        return 0
    for i in range(scan.row_next, scan.row_count):
        row = &scan.rows[i]
        stored, at = scan.buffer + row.value_offset, 0
        while has_tag(stored + at, row.value_size - at) and tag_field(stored + at) != field:
            at += TAG_BYTES
        if has_tag(stored + at, row.value_size - at):
            size += tag_value_size(stored + at)
            if size > AHEAD_BYTES:
                break
            keys.append(ROWS + value_key((scan.buffer + row.key_offset)[:row.key_size], field))
    routing.try_prefetch(keys, snapshot, ())
    return 0


@cython.final
cdef class LargeValues:
    """See the stub."""

    def __cinit__(self, source not None, uint64_t snapshot=0):
        if isinstance(source, TransactionScan):
            source = (<TransactionScan> source).scan
        if isinstance(source, Scan):
            if (<Scan> source).cursor != NULL:
                self.scan = source
            source = (<Scan> source).engine if (<Scan> source).owner is None else (<Scan> source).owner
        if isinstance(source, TransactionKeySpace):
            source = (<TransactionKeySpace> source).core
        if isinstance(source, TransactionCore):
            self.core = source
            self.engine, self.snapshot = self.core.engine, self.core.snapshot_ts
        elif isinstance(source, Reader):
            self.engine, self.snapshot = (<Reader> source).engine, (<Reader> source).snapshot_ts
        else:
            self.engine, self.snapshot = source, snapshot
        if self.scan is not None:
            self.snapshot = self.scan.cursor.dead.snapshot & ~<uint64_t> 1      # see own_rows.pyx
            if self.scan.own == NULL:
                self.core = None
            else:                                           # now, since other threads may read the scan's rows
                checked(write_set_cursor(self.core.writes, &self.own))

    def __dealloc__(self):
        if self.own != NULL and not (self.engine is not None and is_inherited(self.engine)):
            self.own.free(self.own)

    cdef bytes find(self, bytes key, const char *tag):
        cdef bytes value, whole = ROWS + value_key(key, tag_field(tag))
        if self.core is not None and (value := in_own_writes(self, whole, tag)) is not None:
            return value
        cdef bint is_routed = routes_key(self.engine, whole, len(whole))
        if self.scan is not None and self.scan.view != NULL and not is_routed:
            value = in_view(self.scan, whole, self.snapshot)
        else:
            if self.scan is not None and is_routed:
                fetch_ahead(self.scan, whole, tag_field(tag), self.snapshot)
            value = read_key(self.engine, TABLES_PREFIX, whole[PREFIX_BYTES:], self.snapshot)
        return value if fits(tag, value) else None

    cdef bytes read(self, bytes key, const char *tag):
        cdef bytes value = self.find(key, tag)
        if value is None:
            checked(fail(CORRUPTION, "a large value of a row is missing or damaged; set the column anew, delete the "
                         "row, or restore a backup", NULL, <uint64_t> NO_OFFSET))
        return value

    cpdef bytes record(self, bytes key, bytes stored, fields=None):
        if key is None or stored is None:
            raise TypeError("a key and a row are bytes")
        cdef const char *p = stored
        cdef size_t start = tags_size(p, len(stored)), at = 0
        cdef dict values = {}
        while at < start:
            if fields is None or tag_field(p + at) in fields:
                values[tag_field(p + at)] = self.read(key, p + at)
            at += TAG_BYTES
        return with_fields(p + start, len(stored) - start, values) if values else stored[start:]
