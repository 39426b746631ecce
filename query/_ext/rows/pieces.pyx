"""The cache of packed index entries.

A list is the entries whose keys share a prefix. Stepping through them in the store is too slow for a search that needs
all of them, so the index's method packs them into a form of its own, about a thousand at a time:

    list      | piece: a .. | piece: k ..      | piece: t .. |        valid from `since` to `until`

A reader with another snapshot asks the store which pieces have changed, and packs only those anew. So a writer does
nothing for the cache, and recovery and replication need not know of it. The pieces in which a transaction has written
are packed for it alone, and never shared.

The cache takes its memory from the block cache, and at most half of it. Lists are evicted whole, by second chance.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from libc.stdint cimport int64_t, uint32_t, uint64_t
from libc.stddef cimport size_t

from collections import OrderedDict
from threading import Lock

from phantomdb.core._ext.storage.cursors cimport Cursor, RangeTombstone
from phantomdb.core._ext.storage.engine cimport Engine, Row
from phantomdb.core._ext.storage.sstable cimport cache_charge
from phantomdb.core._ext.support cimport raise_status
from phantomdb.core._ext.storage.concurrency cimport own_rows_cursor, write_set_count, write_set_tombstones
from phantomdb.core._ext.storage.transactions cimport TransactionCore, TransactionKeySpace
from phantomdb.core._ext.codec cimport buffer_append, buffer_free, buffer_init

from phantomdb.core._ext.support import charged_to
from phantomdb.core._ext.storage.engine import KeySpace

cdef enum:
    PIECE_ENTRIES = 1024
    SPARE_ENTRIES = 256              # a piece takes so many more rather than leave a small one behind it
    FETCHED_ENTRIES = 512
    LIST_BYTES = 512                 # of the objects around a list, and
    PIECE_BYTES = 160                # ... around each of its pieces

cdef bytes ROWS_KEYSPACE = bytes((ROWS_PREFIX,))


cdef class EntryBatch:
    """Some entries of a list, in the order of their keys."""

    def __cinit__(self):
        cdef size_t start = 0
        buffer_init(&self.bytes, NULL, 0)
        buffer_init(&self.ends, NULL, 0)
        if buffer_append(&self.ends, <const char *> &start, sizeof(size_t)) < 0:
            raise MemoryError()

    def __dealloc__(self):
        buffer_free(&self.bytes)
        buffer_free(&self.ends)

    def keys(self):
        return [item_of(self, 2 * entry) for entry in range(self.count)]

    def values(self):
        return [item_of(self, 2 * entry + 1) for entry in range(self.count)]


cdef bytes item_of(EntryBatch batch, size_t item):
    cdef size_t size
    cdef const char *data = batch_item(batch, item, &size)
    return PyBytes_FromStringAndSize(data, size)


cdef inline int append_item(EntryBatch batch, const char *data, size_t size) except -1:
    if buffer_append(&batch.bytes, data, size) < 0 or buffer_append(
            &batch.ends, <const char *> &batch.bytes.size, sizeof(size_t)) < 0:
        raise MemoryError()
    return 0


cdef EntryBatch split_off(EntryBatch batch, uint32_t kept):
    """Moves all but the first `kept` entries to a new batch."""
    cdef EntryBatch rest = EntryBatch.__new__(EntryBatch)
    cdef const char *data
    cdef size_t item, size
    for item in range(2 * kept, 2 * batch.count):
        data = batch_item(batch, item, &size)
        append_item(rest, data, size)
    rest.count, batch.count = batch.count - kept, kept
    return rest


@cython.final
cdef class _List:
    """The pieces of a list. Piece i has the keys from starts[i] to the next start; the first also those before."""

    cdef tuple pieces
    cdef list starts
    cdef uint64_t since, until       # the snapshots between which it is known not to change
    cdef int64_t size_bytes
    cdef bint is_used                # since eviction last looked at it


@cython.final
cdef class PieceCache:
    """The packed lists of one engine."""

    cdef object lists                # (prefix, pack) -> _List, the next to evict first
    cdef object lock                 # for changes of `lists`
    cdef readonly int64_t used_bytes
    cdef readonly uint64_t packed_count

    def __cinit__(self):
        self.lists, self.lock = OrderedDict(), Lock()

    cdef int keep(self, Engine engine, tuple name, _List packed) except -1:
        cdef int64_t limit = engine.cache_bytes // 2, before, grown
        cdef _List old
        packed.size_bytes = LIST_BYTES + sum([PIECE_BYTES + len(start) + piece.nbytes
                                              for start, piece in zip(packed.starts, packed.pieces)])
        with self.lock:
            before = self.used_bytes
            if (old := self.lists.pop(name, None)) is not None:
                self.used_bytes -= old.size_bytes
            if packed.size_bytes <= limit:
                self.evict(limit - packed.size_bytes)
                self.lists[name] = packed
                self.used_bytes += packed.size_bytes
            grown = self.used_bytes - before
        with nogil:
            cache_charge(engine.cache, grown)
        return 0

    cdef int evict(self, int64_t limit) except -1:
        cdef Py_ssize_t chances = len(self.lists)
        cdef _List oldest
        while self.used_bytes > limit and self.lists:
            name, oldest = self.lists.popitem(last=False)
            chances -= 1
            if oldest.is_used and chances >= 0:
                oldest.is_used = False
                self.lists[name] = oldest
            else:
                self.used_bytes -= oldest.size_bytes
        return 0


@cython.final
cdef class _Packing:
    """Makes a list from an outdated one. `core` None: of committed entries."""

    cdef Engine engine
    cdef TransactionCore core
    cdef uint64_t snapshot
    cdef object pack, check
    cdef bytes prefix, stop
    cdef _List old
    cdef object committed            # the keyspace, which tells what has changed after `since`
    cdef uint64_t since
    cdef list pieces, starts
    cdef uint64_t packed_count

    cdef bytes edge(self, Py_ssize_t piece):
        """Where a piece of the old list begins, and the one before it ends."""
        return self.prefix if piece == 0 else self.stop if piece >= len(self.old.starts) else self.old.starts[piece]

    cdef bint has_changed(self, Py_ssize_t first, Py_ssize_t stop) except -1:
        if self.core is not None:
            return has_own_writes(self.core, self.edge(first), self.edge(stop))
        return self.committed.changed_since(self.since, self.edge(first), self.edge(stop))

    cdef int find_changed(self, Py_ssize_t first, Py_ssize_t stop, list runs) except -1:
        """Appends [first, stop] for each run of changed pieces, among some of which at least one has changed. Halving
        asks few questions, which matters where they go to other nodes."""
        cdef Py_ssize_t middle = (first + stop) // 2
        if stop - first <= 1:
            if runs and runs[len(runs) - 1][1] == first:
                first = runs.pop()[0]
            runs.append((first, stop))
        elif not self.has_changed(first, middle):
            self.find_changed(middle, stop, runs)
        else:
            self.find_changed(first, middle, runs)
            if self.has_changed(middle, stop):
                self.find_changed(middle, stop, runs)
        return 0

    cdef _List renewed(self):
        """The old list, of which something has changed, with the changed pieces read anew."""
        cdef _List new = _List.__new__(_List)
        cdef Py_ssize_t done = 0, first, stop
        cdef list runs = []
        self.pieces, self.starts = [], []
        self.find_changed(0, len(self.old.pieces) or 1, runs)
        for first, stop in runs:
            self.pieces += self.old.pieces[done:first]
            self.starts += self.old.starts[done:first]
            self.read(self.edge(first), self.edge(stop))
            done = stop
        new.pieces, new.starts = (*self.pieces, *self.old.pieces[done:]), self.starts + self.old.starts[done:]
        new.since = new.until = self.snapshot
        return new

    cdef int read(self, bytes start, bytes stop) except -1:
        cdef EntryBatch batch = EntryBatch.__new__(EntryBatch), rest
        cdef size_t skipped = PyBytes_GET_SIZE(self.prefix)
        cdef _Rows rows = _Rows.__new__(_Rows)
        cdef Row *row
        rows.begin(self.engine, self.core, self.snapshot, start, stop, None, False)
        rows.scan.row_goal = FETCHED_ENTRIES
        while (row := rows.next()) != NULL:
            append_item(batch, rows.scan.buffer + row.key_offset + skipped, row.key_size - skipped)
            append_item(batch, rows.scan.buffer + row.value_offset, row.value_size)
            batch.count += 1
            if batch.count == PIECE_ENTRIES + SPARE_ENTRIES:
                rest = split_off(batch, PIECE_ENTRIES)
                self.add(start, batch)
                start, batch = self.prefix + item_of(rest, 0), rest
                if self.check is not None:
                    self.check()
        return self.add(start, batch) if batch.count else 0

    cdef int add(self, bytes start, EntryBatch batch) except -1:
        self.pieces.append(self.pack(batch))
        self.starts.append(start)
        self.packed_count += 1
        return 0


cdef bint has_own_writes(TransactionCore core, bytes start, bytes stop) except -1:
    """Whether the transaction has put or deleted a key with start <= key < stop."""
    cdef const RangeTombstone *tombstones
    cdef Cursor *own
    cdef size_t count, i
    cdef int status
    start, stop = ROWS_KEYSPACE + start, ROWS_KEYSPACE + stop
    status = own_rows_cursor(core.writes, PyBytes_AS_STRING(start), PyBytes_GET_SIZE(start), PyBytes_AS_STRING(stop),
                             PyBytes_GET_SIZE(stop), 0, &own)
    if status == 0 and own != NULL:
        own.free(own)
        return True
    if status < 0 or (status := write_set_tombstones(core.writes, &tombstones, &count)) < 0:
        raise_status(status)
    for i in range(count):
        if tombstones[i].start[:tombstones[i].start_size] < stop and (
                tombstones[i].stop[:tombstones[i].stop_size] > start):
            return True
    return False


cdef bytes after_area(bytes prefix):
    """The first key after all that begin with `prefix`. It begins with an id, which is not all FF."""
    cdef bytes head = prefix.rstrip(b"\xff") or b"\xfe"
    cdef Py_ssize_t last = len(head) - 1
    return head[:last] + bytes((head[last] + 1,))


cdef _Packing packing_of(reader, uint64_t snapshot, bytes prefix, pack, _List old):
    cdef _Packing packing = _Packing.__new__(_Packing)
    packing.engine, packing.snapshot, packing.check = reader.engine, snapshot, reader.check
    packing.prefix, packing.stop, packing.pack, packing.old = prefix, after_area(prefix), pack, old
    return packing


cdef _List committed_list(reader, Engine engine, uint64_t snapshot, bytes prefix, pack):
    cdef PieceCache cache = (<object> engine).piece_cache
    # A group that is split loses entries without a write.
    cdef tuple name = (prefix, pack) if reader.group is None else (prefix, pack, reader.group.hash_slots)
    cdef _Packing packing
    cdef _List old, new
    if cache is None:
        cache = (<object> engine).piece_cache = PieceCache()
    old = cache.lists.get(name)
    if old is None:
        old = _List.__new__(_List)
        old.pieces, old.starts = (), []
    old.is_used = True
    if old.since <= snapshot <= old.until:
        return old
    engine.await_durable(snapshot)                          # the list outlasts its reader
    packing = packing_of(reader, snapshot, prefix, pack, old)
    packing.committed, packing.since = KeySpace(engine, ROWS_PREFIX), min(snapshot, old.until)
    if old.until and not packing.has_changed(0, len(old.pieces) or 1):
        old.since, old.until = min(old.since, snapshot), max(old.until, snapshot)
        return old
    if snapshot < old.until:                                # the present is worth more than the past
        return packing.renewed()
    with charged_to(None):
        new = packing.renewed()
        cache.packed_count += packing.packed_count
        cache.keep(engine, name, new)
    return new


def pieces_of(reader, bytes prefix not None, pack, bint is_validated=True):
    cdef TransactionCore core = reader.core
    cdef uint64_t snapshot = reader.snapshot if core is None else core.snapshot_ts
    cdef _List packed = committed_list(reader, reader.engine, snapshot, prefix, pack)
    cdef _Packing packing
    if core is None:
        return packed.pieces
    core.require_open()
    core.has_read = True
    if core.tracks_reads and is_validated:
        TransactionKeySpace(core, ROWS_PREFIX).cover(prefix, after_area(prefix))
    if write_set_count(core.writes) == 0 or not has_own_writes(core, prefix, after_area(prefix)):
        return packed.pieces
    packing = packing_of(reader, snapshot, prefix, pack, packed)
    packing.core = core
    was_tracking = core.track_reads(False)
    try:
        return packing.renewed().pieces
    finally:
        core.track_reads(was_tracking)
