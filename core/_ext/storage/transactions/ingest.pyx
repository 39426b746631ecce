"""Writes sorted pairs as finished tables, bypassing log and memtable; storage/ingest.py installs them.

    pairs --in key order--> hash prefix -> partition -> its open table --full--> finished, synced, another is begun
                       \\-> value log, for values over the threshold
    spilled writes of a transaction: the same, except that their large values are already in the value log

The tables are written before their commit timestamp is known, so all their entries have timestamp 0; the tree adds the
real one (TableMeta.base_ts) to every entry read from them.
"""
cimport cython
import os

from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.stdint cimport int64_t, uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport calloc, free

from phantomdb.core._ext.storage.sstable cimport (KIND_POINTER, KIND_PUT, HeapBuffer, SstWriter, TableOptions,
                                                  TableSummary, heap_free, heap_set, sst_writer_add, sst_writer_finish,
                                                  sst_writer_free, sst_writer_open, sst_writer_size, summary_dict)
from phantomdb.core._ext.storage.cursors cimport Cursor, compare_keys
from phantomdb.core._ext.storage.engine cimport Engine, growth_of, refuse_growth
from phantomdb.core._ext.storage.disk cimport fs_unlink
from phantomdb.core._ext.storage cimport key_hash, prefix_of_hash
from phantomdb.core._ext.codec cimport (MAX_VALUE_BYTES, PREFIX_BYTES, Input, Key, input_close, input_open, key_build,
                                        key_free)
from phantomdb.core._ext.storage.concurrency cimport own_rows_cursor
from phantomdb.core._ext.support cimport INVALID, NO_OFFSET, TOO_LARGE, add_u64, checked, fail, raise_status
from phantomdb.core._ext.storage.value_log cimport ValuePointer, value_log_append

cdef extern from "Python.h":
    int PyErr_CheckSignals() except -1

cdef enum:
    KEY_TEXT_BYTES = 40              # of a key in an error
    ROWS_AT_A_TIME = 65536           # between two checks for Ctrl-C
    ALL_KEYS_BYTES = 9

cdef const char *ALL_KEYS = b"\xff\xff\xff\xff\xff\xff\xff\xff\xff"


cdef struct Output:                  # one partition's open table
    SstWriter *writer              # NULL: none is open
    uint64_t number


def _key_text(bytes key not None):
    return repr(key[:KEY_TEXT_BYTES]) + ("..." if len(key) > KEY_TEXT_BYTES else "")


@cython.final
@cython.no_gc_clear                  # __dealloc__ needs the engine
cdef class IngestWriter:
    """Writes the tables of one ingest. No value file is removed until it is closed."""
    cdef Engine engine
    cdef uint8_t prefix              # of add_all()
    cdef TableOptions options
    cdef uint64_t target_bytes
    cdef Output *outputs             # [partition_count]
    cdef HeapBuffer last_key             # internal; empty before the first pair
    cdef list _paths                 # of all tables, finished or not
    cdef uint32_t _value_turn
    cdef int64_t _growth             # full_disk.pxd
    cdef readonly uint64_t count     # pairs so far
    cdef readonly list tables        # the summary of each finished table, with number and partition
    cdef readonly bytes first        # the first internal key

    def __cinit__(self, Engine engine not None, uint8_t prefix, *, size_t block_bytes, bint compress,
                  uint64_t target_bytes):
        self.outputs = <Output *> calloc(engine.partition_count, sizeof(Output))
        if self.outputs == NULL:
            raise MemoryError
        self.engine, self.prefix, self.target_bytes = engine, prefix, target_bytes
        self.options.block_bytes, self.options.compress = block_bytes, compress
        self._paths, self.tables = [], []
        self._value_turn = engine.begin_values()

    def __dealloc__(self):
        if self.outputs != NULL:
            self.close()
        free(self.outputs)
        heap_free(&self.last_key)

    @property
    def last(self):
        """The last internal key so far."""
        return PyBytes_FromStringAndSize(self.last_key.data, self.last_key.size)

    def add_all(self, pairs not None):
        """Adds (key, value) pairs, which must continue in key order."""
        for key, value in (pairs.items() if hasattr(pairs, "items") else pairs):
            self.add(key, value)

    cdef int add(self, object key, object value) except -1:
        cdef Key internal_key
        cdef Input value_bytes
        cdef ValuePointer pointer
        cdef Output *output
        self._growth += growth_of(KIND_PUT, <const char *> &self.prefix)
        cdef int kind = KIND_PUT, status = self.engine.check_usable() or refuse_growth(self.engine, self._growth)
        cdef uint32_t partition = 0
        if status < 0:
            raise_status(status)
        if value is None:
            raise TypeError("a value must be bytes or a buffer, not NoneType (an ingest cannot delete)")
        value_bytes.data, value_bytes.size, value_bytes.is_buffer = NULL, 0, False
        key_build(&internal_key, self.prefix, key)
        try:
            self.check_order(&internal_key)
            input_open(&value_bytes, value, "a value")
            if value_bytes.size > self.engine.value_threshold:
                self.store_value(&internal_key, &value_bytes, &pointer)
                input_close(&value_bytes)
                value_bytes.data, value_bytes.size = <const char *> &pointer, sizeof(ValuePointer)
                value_bytes.is_buffer = False
                kind = KIND_POINTER
            if self.engine.partition_count > 1:
                partition = self.engine.partition_of(
                    prefix_of_hash(key_hash(internal_key.data + PREFIX_BYTES, internal_key.size - PREFIX_BYTES)))
            output = &self.outputs[partition]
            if output.writer != NULL and sst_writer_size(output.writer) >= self.target_bytes:
                self.finish_table(partition)
            if output.writer == NULL:
                self.open_table(output)
            status = sst_writer_add(output.writer, internal_key.data, internal_key.size, 0, kind, value_bytes.data,
                                    value_bytes.size)
            if status >= 0:
                status = heap_set(&self.last_key, internal_key.data, internal_key.size)
            if status < 0:
                raise_status(status)
            if self.first is None:
                self.first = internal_key.data[:internal_key.size]
            self.count += 1
        finally:
            input_close(&value_bytes)
            key_free(&internal_key)
        return 0

    def add_writes(self, TransactionCore core not None, check not None):
        """Adds a transaction's writes to all keyspaces, including deletes. `check` is called periodically, and raises
        to cancel."""
        cdef Cursor *source = NULL
        cdef uint32_t full = 0
        cdef int moved
        with nogil:
            moved = own_rows_cursor(core.writes, "", 0, ALL_KEYS, ALL_KEYS_BYTES, 0, &source)
            if moved == 0 and source != NULL:
                moved = source.seek_first(source)
        try:
            if moved == 1:
                self.first = source.key[:source.key_size]
            while moved == 1:
                with nogil:
                    moved = self.add_rows(source, &full)
                PyErr_CheckSignals()
                check()
                if full < self.engine.partition_count:
                    if self.outputs[full].writer != NULL:
                        self.finish_table(full)
                    self.open_table(&self.outputs[full])
            if moved < 0:
                raise_status(moved)
        finally:
            if source != NULL:
                source.free(source)

    cdef int add_rows(self, Cursor *source, uint32_t *full) noexcept nogil:
        """Adds a batch of rows, stopping early at one whose partition (`full`) needs a new table. Returns the result of
        the last cursor move."""
        cdef uint32_t partition = 0, count = 0
        cdef Output *output
        cdef int status = self.engine.check_usable(), moved = 1
        full[0] = self.engine.partition_count
        while status >= 0 and moved == 1 and count < ROWS_AT_A_TIME:
            if self.engine.partition_count > 1:
                partition = self.engine.partition_of(
                    prefix_of_hash(key_hash(source.key + PREFIX_BYTES, source.key_size - PREFIX_BYTES)))
            output = &self.outputs[partition]
            if output.writer == NULL or sst_writer_size(output.writer) >= self.target_bytes:
                full[0] = partition
                break
            status = sst_writer_add(output.writer, source.key, source.key_size, 0, source.kind, source.value,
                                    source.value_size)
            if status >= 0:
                status = heap_set(&self.last_key, source.key, source.key_size)
            count += 1
            self._growth += growth_of(source.kind, source.key)
            if status >= 0:
                moved = source.next(source)
        self.count += count
        return status if status < 0 else moved

    cdef int check_order(self, const Key *key) except -1:
        cdef int order
        if self.last_key.size == 0:
            return 0
        order = compare_keys(self.last_key.data, self.last_key.size, key.data, key.size)
        if order >= 0:
            current = _key_text(key.data[PREFIX_BYTES:key.size])
            previous = _key_text(self.last_key.data[PREFIX_BYTES:self.last_key.size])
            message = (f"key {current} is given twice" if order == 0
                       else f"key {current} comes after {previous}, but pairs must be sorted by key").encode()
            raise_status(fail(INVALID, message, NULL, <uint64_t> NO_OFFSET))
        return 0

    cdef int store_value(self, const Key *key, const Input *value, ValuePointer *pointer) except -1:
        cdef int status
        if value.size > MAX_VALUE_BYTES:
            raise_status(fail(TOO_LARGE, "a value is larger than 1 GiB (MAX_VALUE_BYTES)", NULL,
                              <uint64_t> NO_OFFSET))
        with nogil:                  # synced once, before the tables are installed
            status = value_log_append(self.engine.values, key.data, key.size, value.data, value.size, pointer)
        if status < 0:
            raise_status(status)
        return 0

    cdef int open_table(self, Output *output) except -1:
        cdef bytes path
        cdef const char *path_chars
        cdef int status
        output.number = add_u64(&self.engine.next_file_number, 1)
        path = os.fsencode(os.path.join(self.engine.directory, "%012d.table" % output.number))
        path_chars = path
        self._paths.append(path)
        with nogil:
            status = sst_writer_open(&self.engine.file_system.handle, path_chars, &self.options, &output.writer)
        if status < 0:
            raise_status(status)
        return 0

    cdef int finish_table(self, uint32_t partition) except -1:
        cdef Output *output = &self.outputs[partition]
        cdef TableSummary summary
        cdef int status
        with nogil:
            status = sst_writer_finish(output.writer, &summary)
        if status < 0:
            raise_status(status)
        table = summary_dict(&summary)
        table.update(number=output.number, partition=partition)
        self.tables.append(table)
        sst_writer_free(output.writer)
        output.writer = NULL
        return 0

    def finish(self):
        """Ends and syncs the tables that are still open. Raises DiskFull if they would take the disk's reserve."""
        cdef uint32_t partition
        checked(refuse_growth(self.engine, self._growth))
        for partition in range(self.engine.partition_count):
            if self.outputs[partition].writer != NULL:
                self.finish_table(partition)

    def discard(self):
        """Removes all tables; if one cannot be removed, the next open removes it."""
        cdef const char *path
        self.close()
        for name in self._paths:
            path = <bytes> name
            with nogil:
                fs_unlink(&self.engine.file_system.handle, path)
        self._paths.clear()

    def close(self):
        """Frees memory and allows value files to be removed again. Closing twice is fine."""
        cdef uint32_t partition
        for partition in range(self.engine.partition_count):
            sst_writer_free(self.outputs[partition].writer)
            self.outputs[partition].writer = NULL
        self.engine.end_values(self._value_turn)
        self._value_turn = 0
