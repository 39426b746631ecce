"""Handover: after a compaction, the keys that were cached from its input tables are cached from its outputs.

    replaced   [a..c][d..f]*[g..k]*[l..p]      * cached: some keys of each such block are looked up
    outputs     [a..e]*[f..j]*[k..p]*             in the new tables, and the blocks they are in get cached

Otherwise each compaction would empty the cache of the keys that it touched, and readers would refill it one miss at a
time. The old block leaves the cache as the new one enters, so that the budget never holds both.
"""
from libc.stdint cimport UINT32_MAX, uint32_t
from libc.stddef cimport size_t
from libc.stdlib cimport free, malloc
from libc.string cimport memcpy

from phantomdb.core._ext.storage.sstable cimport (BlockEntry, BlockHeader, Frame, HeapBuffer, Table, TableHandle,
                                                  TableReader, block_entry, block_prefix, block_prefix_size, cache_drop,
                                                  frame_release, frame_retain, heap_free, heap_reserve, tables_cursor)
from phantomdb.core._ext.storage.cursors cimport Cursor
from phantomdb.core._ext.storage cimport guard_enter, guard_exit
from phantomdb.core._ext.support cimport OK, load_ptr


cdef enum:
    KEYS_OF_A_BLOCK = 5              # a block of a sparse table covers several of the new ones


cdef int _seek_entry(Cursor *cursor, const char *block, uint32_t index, HeapBuffer *key) noexcept nogil:
    cdef size_t prefix_size = block_prefix_size(block)
    cdef BlockEntry entry
    cdef int status
    block_entry(block, index, &entry)
    status = heap_reserve(key, prefix_size + entry.suffix_size)
    if status < 0:
        return status
    memcpy(key.data, block_prefix(block), prefix_size)
    memcpy(key.data + prefix_size, entry.suffix, entry.suffix_size)
    return cursor.seek(cursor, key.data, prefix_size + entry.suffix_size)


# The caller holds references to the table and the cursor; the guard keeps the table's reader alive.
cdef int _hand_over_block(Table *table, uint32_t number, Cursor *cursor, HeapBuffer *key,
                          bint *has_block) noexcept nogil:
    cdef uint32_t token = guard_enter(table.owner.guard)
    cdef TableReader *reader = <TableReader *> load_ptr(<void **> &table.reader)
    cdef Frame *frame = NULL
    cdef uint32_t count, i
    cdef int status = OK
    has_block[0] = reader != NULL and number < reader.block_count
    if has_block[0]:
        frame = <Frame *> load_ptr(<void **> &reader.frames[number])
    if frame != NULL:
        frame_retain(frame)
        cache_drop(reader.cache, &reader.frames[number], 1)
    guard_exit(table.owner.guard, token)
    if frame != NULL:
        count = (<const BlockHeader *> frame.data).entry_count
        for i in range(KEYS_OF_A_BLOCK if count > 1 else count):
            if status >= 0:          # the first, the last, and others spread evenly between them
                status = _seek_entry(cursor, frame.data, i * (count - 1) // (KEYS_OF_A_BLOCK - 1), key)
        frame_release(frame)
    return status


def hand_over(TableHandle replaced not None, list outputs not None):
    """Caches those blocks of `outputs` (ascending, disjoint) whose keys are cached from `replaced`, which new readers
    no longer see. Best effort: it stops silently at an unreadable block, whose next reader gets the error."""
    cdef Table **tables = <Table **> malloc((len(outputs) + 1) * sizeof(Table *))
    cdef TableHandle handle
    cdef Cursor *cursor
    cdef HeapBuffer key
    cdef uint32_t number = 0
    cdef size_t count = 0
    cdef bint has_block = True
    cdef int status = OK
    if tables == NULL:
        raise MemoryError()
    for handle in outputs:
        tables[count] = handle.table
        count += 1
    key.data = NULL
    key.size = key.capacity = 0
    with nogil:
        cursor = tables_cursor(tables, count, UINT32_MAX, 0)
        while cursor != NULL and has_block and status >= 0:
            status = _hand_over_block(replaced.table, number, cursor, &key, &has_block)
            number += 1
        if cursor != NULL:
            cursor.free(cursor)
        heap_free(&key)
        free(tables)
