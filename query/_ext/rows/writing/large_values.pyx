"""Writes and deletes rows together with their large values (reading.pyx).

An update takes over the tags of the columns that it does not assign, and reads their values only if a step decodes
them. A value that it assigns is written unless it is stored already.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from libc.stdint cimport int64_t, uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.codec cimport (FIELD_VALUE, MAX_KEY_BYTES, PREFIX_BYTES, Buffer, Record, ValueBytes,
                                        buffer_append, buffer_reserve, record_get, record_open)
from phantomdb.core._ext.storage.sstable cimport KIND_DELETE, KIND_PUT
from phantomdb.core._ext.support cimport CORRUPTION, NO_OFFSET, checked, fail
from phantomdb.core._ext.storage.transactions cimport TransactionCore
from phantomdb.query._ext.rows cimport (ROWS_PREFIX, TAG_BYTES, UNREAD, LargeValues, RowFormat, RowValues, UnreadValue,
                                        add, has_tag, tag_field, tag_of, tags_size, value_key, with_fields)

cdef enum:
    FIELD_BYTES = 2                  # by which the key of a value is longer than that of its row


cdef dict tags_of(const char *stored, size_t size):
    """The tags of a stored row, by field."""
    cdef dict tags = {}
    while has_tag(stored, size):
        tags[tag_field(stored)] = stored[:TAG_BYTES]
        stored, size = stored + TAG_BYTES, size - TAG_BYTES
    return tags


cdef dict values_to_take(TransactionCore core, RowRules rules, bytes key, const char *record, size_t size):
    """The values of a record that get keys of their own, by field. `key`: the whole key of its row."""
    cdef dict values = {}
    cdef Record fields
    cdef ValueBytes value
    cdef uint32_t i
    checked(record_open(record, size, &fields))
    for i in range(fields.count if rules.collection is None and len(key) + FIELD_BYTES <= MAX_KEY_BYTES else 0):
        if checked(record_get(&fields, i, &value.data, &value.size)) == FIELD_VALUE and value.size > LARGE_BYTES:
            values[i] = value.data[:value.size]
    return values if values and rules.separates_large_values(core) else {}


cdef bytes without_values(const char *record, size_t size, dict values, dict tags):
    """The row to store for a record, with tags in place of `values`. It adds these to `tags`, those that it has."""
    for field, value in values.items():
        tags[field] = tag_of(field, value)
    return b"".join([tags[field] for field in sorted(tags)]) + with_fields(record, size, dict.fromkeys(values))


cdef int read_tagged(TransactionCore core, RowRules rules, bytes row_key, const char *stored, size_t stored_size,
                     bint with_key, RowValues *out, Buffer *loaded) except -1:
    cdef RowFormat format = rules.format
    cdef bytes key = format.prefix[PREFIX_BYTES:] + row_key, value
    cdef size_t start = tags_size(stored, stored_size), count = start // TAG_BYTES, i
    cdef size_t needed = count * sizeof(UnreadValue) + len(key)
    cdef object compared = rules.compared_positions
    cdef dict values = {}            # by position
    cdef UnreadValue *unread
    cdef const char *tag
    cdef int64_t position
    checked(format.read(row_key, len(row_key), stored + start, stored_size - start, with_key, out))
    for i in range(count):
        tag = stored + i * TAG_BYTES
        if tag_field(tag) >= format.records.count:
            checked(fail(CORRUPTION, "a tag names a field that its table lacks", NULL, <uint64_t> NO_OFFSET))
        if (position := format.record_positions[tag_field(tag)]) in compared:
            values[position] = value = LargeValues(core).read(key, tag)
            needed += len(value)
    loaded.size = 0
    checked(buffer_reserve(loaded, needed))                 # so that it does not move from here on
    unread, loaded.size = <UnreadValue *> loaded.data, count * sizeof(UnreadValue)
    checked(buffer_append(loaded, key, len(key)))
    for i in range(count):
        tag = stored + i * TAG_BYTES
        unread[i] = UnreadValue(<void *> core, tag, <const char *> (unread + count), len(key))
        position = format.record_positions[tag_field(tag)]
        if (value := values.pop(position, None)) is not None:
            out.items[position] = ValueBytes(loaded.data + loaded.size, len(value))
            checked(buffer_append(loaded, value, len(value)))
        elif position >= 0:
            out.items[position] = ValueBytes(<const char *> &unread[i], <size_t> UNREAD)
    return 0


cdef int put_row(TransactionCore core, RowRules rules, const char *key, size_t key_size, const char *record,
                 size_t record_size, const char *stored, size_t stored_size) except -1:
    if rules.is_followed is not None:
        mark_write(core, rules, key, key_size)
    if record_size > LARGE_BYTES or has_tag(stored, stored_size):
        row = write_values(core, rules, key[PREFIX_BYTES:key_size], record, record_size, tags_of(stored, stored_size))
        if row is not None:
            return add(core, KIND_PUT, key, key_size, PyBytes_AS_STRING(row), PyBytes_GET_SIZE(row))
    return add(core, KIND_PUT, key, key_size, record, record_size)


cdef bytes write_values(TransactionCore core, RowRules rules, bytes key, const char *record, size_t size, dict old):
    """Replaces the values of the tags `old` by those of `record`. Returns the row to store, or None for `record`."""
    cdef size_t start = tags_size(record, size)
    cdef dict tags = tags_of(record, size), values = values_to_take(core, rules, key, record + start, size - start)
    cdef bytes row = without_values(record + start, size - start, values, tags) if values else None, tag
    for field, value in values.items():
        tag = tags[field]
        if old.get(field) != tag or LargeValues(core).find(key, tag) != value:      # equal hashes prove nothing
            core.add_write(ROWS_PREFIX, value_key(key, field), value)
    for field in old:
        if field not in tags:
            core.add_write(ROWS_PREFIX, value_key(key, field), None)
    return row


cdef int drop_row(TransactionCore core, RowRules rules, const char *key, size_t key_size, const char *stored,
                  size_t stored_size, Buffer *moved) except -1:
    cdef bytes record
    if rules.is_followed is not None:
        if moved == NULL:
            mark_delete(core, rules, key, key_size, stored, stored_size)
        else:
            mark_write(core, rules, key, key_size)
    if has_tag(stored, stored_size):
        if moved != NULL:
            record = LargeValues(core).record(key[PREFIX_BYTES:key_size], moved.data[:moved.size])
            moved.size = 0
            checked(buffer_append(moved, record, len(record)))
        for field in tags_of(stored, stored_size):
            core.add_write(ROWS_PREFIX, value_key(key[PREFIX_BYTES:key_size], field), None)
    return add(core, KIND_DELETE, key, key_size, NULL, 0)


def separated(TransactionCore core not None, RowRules rules not None, pairs, take):
    cdef bytes key, record
    cdef dict values
    for pair in pairs:
        key, record = pair
        if len(record) > LARGE_BYTES and (values := values_to_take(core, rules, key, record, len(record))):
            take([(value_key(key, field), value) for field, value in values.items()])
            pair = key, without_values(record, len(record), values, {})
        yield pair
