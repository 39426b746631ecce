"""The keys that the row writer will look up in groups, fetched for many rows at once.

They are guessed from the given values and those of sequences, which are taken ahead (query/tables/serials.py), but
without triggers and volatile defaults, which must run once only. A wrong guess costs a trip later; the writer checks
each row as ever.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from libc.stddef cimport size_t
from libc.string cimport memcpy

from phantomdb.core._ext.storage.engine cimport routes_key, routing_of
from phantomdb.core._ext.codec cimport ValueBytes
from phantomdb.query._ext.rows.documents cimport entries_count, entry_at
from phantomdb.query._ext.rows cimport differ
from phantomdb.query._ext.rows.spilling import batched

BATCH_ROWS = 2048


cdef bint is_sharded(RowWriter writer) except -1:
    return routes_key(writer.core.engine, PyBytes_AS_STRING(writer.format.prefix),
                      PyBytes_GET_SIZE(writer.format.prefix))


cdef bint may_fetch(RowWriter writer) except -1:
    """Whether there are groups, and this thread may ask other nodes. A server's loop may not."""
    return writer.core.engine.has_rules and routing_of(writer.core.engine).thread.may_wait


cdef inline int add_key(RowWriter writer, const char *key, size_t size, list keys) except -1:
    if routes_key(writer.core.engine, key, size):
        keys.append(key[:size])
    return 0


cdef int add_checked_keys(RowWriter writer, Operation operation, Work *work, list keys) except -1:
    cdef ReferenceRule reference
    cdef IndexRule index
    cdef const char *key
    cdef size_t size, i
    cdef bint has_key = operation.sets_key and not writer.format.has_hidden_key
    for i in range(writer.format.key_width):                # a shard prefix, which is in the record, may have NULLs
        has_key = has_key and (work.now.items[writer.format.key_positions[i]].data != NULL
                               or writer.format.is_in_record[i])
    if has_key:
        writer.put_key(work, None)
        add_key(writer, work.key.data, work.key.size, keys)
    for reference in operation.parents:
        work.key.size = 0
        if reference.put_parent_key(&work.now, &work.key) == 1:
            add_key(writer, work.key.data, work.key.size, keys)
    work.entries.bytes.size = work.entries.ends.size = 0
    for index in operation.indexes:
        if index.is_unique:
            index.gather(writer.format, &work.now, "\x01", 1, &work.entries)      # the row key is only their value
    for i in range(entries_count(&work.entries)):
        if entry_at(&work.entries, i, &key, &size):
            add_key(writer, key, size, keys)
    return 0


cdef int add_children(RowWriter writer, Operation operation, Work *work, bint is_deleted, list ranges) except -1:
    cdef ReferenceRule reference
    for reference in operation.children:
        if reference.of_parent is not None and not reference.of_parent.has_null(&work.before) and (
                is_deleted or differ(reference.parent_positions, &work.before, &work.now)):
            start, stop = reference.range_of(&work.before)
            start = writer.format.prefix[:1] + start
            if routes_key(writer.core.engine, PyBytes_AS_STRING(start), len(start)):
                ranges.append((start, start[:1] + stop, False))
    return 0


cdef int guess(RowWriter writer, Operation operation, tuple source, Work *work, list keys, list ranges) except -1:
    cdef list row = [None] * writer.format.count
    cdef Py_ssize_t i
    for i in range(operation.width):
        if source[i] is not writer.rules.default_mark:
            row[operation.position_array[i]] = source[i]
    if operation.event == "INSERT":
        writer.encode(row, tuple(range(len(row))), True, None, &work.now)
        return add_checked_keys(writer, operation, work, keys)
    if not writer.read_row(source[operation.width], source[operation.width + 1], work):
        return 0
    if operation.event == "UPDATE":
        memcpy(work.now.items, work.before.items, writer.format.count * sizeof(ValueBytes))
        writer.encode(row, operation.positions, True, None, &work.now)
        add_checked_keys(writer, operation, work, keys)
    return add_children(writer, operation, work, operation.event == "DELETE", ranges)


cdef bint takes_serials(RowWriter writer, Operation operation) except -1:
    """Whether the values of sequences for several new rows are better taken ahead."""
    if operation.event != "INSERT" or not any(writer.rules.sequences):
        return False
    return writer.numbers.is_remote or (writer.core.engine.has_rules and is_sharded(writer))


def serials_ahead(RowWriter writer not None):
    cdef object rules = writer.rules
    if type(writer.numbers) is not rules.serials_ahead:
        writer.numbers = rules.serials_ahead(writer.numbers)
    return writer.numbers


cdef bint prepare_for(RowWriter writer, Operation operation, list rows, bint upserts) except -1:
    """Returns whether later rows may gain by it too."""
    cdef bint has_serials = takes_serials(writer, operation)
    if has_serials or (operation.event == "INSERT" and writer.rules.shard_defaults):
        rows = writer.rules.take_ahead(writer.core, serials_ahead(writer), operation.positions, rows)
        operation = writer.rules.inserting(tuple(range(writer.format.count)))
    return (may_fetch(writer) and fetch_for(writer, operation, rows, upserts)) or has_serials


cdef bint fetch_for(RowWriter real, Operation operation, list rows, bint upserts) except -1:
    """Returns whether they need anything of groups."""
    cdef RowWriter writer = RowWriter.__new__(RowWriter)
    cdef list keys = [], ranges = []
    cdef object routing = routing_of(real.core.engine)
    cdef Py_ssize_t width = operation.width
    cdef Work work
    writer.start(real.rules, real.core, real.rows, real.numbers)
    if operation.event != "INSERT" and is_sharded(writer):
        routing.prefetch([writer.format.prefix + row[width] for row in rows if row[width + 1] is None],
                         real.core.snapshot_ts)
    try:
        writer.begin(&work, False)
        for row in rows if needs_keys(operation) else ():
            try:
                guess(writer, operation, tuple(row), &work, keys, ranges)
            except Exception:                               # the writer says what is wrong with the row
                continue
    finally:
        writer.end(&work)
    if not routing.try_prefetch(keys, real.core.snapshot_ts, ranges):
        return False
    if upserts and len(rows) > 1:
        routing.prefetch(conflicting_rows(writer, operation, keys), real.core.snapshot_ts)
    for reference in operation.parents:
        if (<ReferenceRule> reference).asks_python:
            reference.fetch_further(real.core, keys)
    return bool(keys or ranges) or is_sharded(writer)


cdef list conflicting_rows(RowWriter writer, Operation operation, list keys):
    """The keys of the rows that own those of `keys` which are unique entries of the writer's table."""
    cdef bytes prefix = writer.format.prefix
    cdef tuple indexes = tuple([prefix[:1] + index.layout.keys.prefix for index in operation.indexes])
    cdef object read = routing_of(writer.core.engine).read
    cdef list row_keys = [read(key, writer.core.snapshot_ts) for key in keys if key.startswith(indexes)]
    return [prefix + row_key for row_key in row_keys if row_key]


cdef bint needs_keys(Operation operation) except -1:
    return operation.sets_key or operation.parents or operation.children or (operation.event != "DELETE" and any(
        [(<IndexRule> index).is_unique for index in operation.indexes]))


def _batch_by_batch(RowWriter writer, Operation operation, source, bint upserts):
    for rows in batched(source, BATCH_ROWS):
        is_worth_it = prepare_for(writer, operation, rows, upserts)
        yield from rows
        if not is_worth_it:
            yield from source


cpdef object with_keys_ahead(RowWriter writer, Operation operation, object source, bint upserts=False):
    if not writer.core.engine.has_router or not (takes_serials(writer, operation) or (
            writer.core.engine.has_rules and (is_sharded(writer) or operation.parents or operation.children))):
        return source
    if type(source) is not list or len(<list> source) > BATCH_ROWS:
        return _batch_by_batch(writer, operation, iter(source), upserts)
    if len(<list> source) > 1 or (operation.event == "INSERT" and (operation.parents or operation.indexes)
                                  and may_fetch(writer) and is_sharded(writer)):
        prepare_for(writer, operation, source, upserts)
    return source
