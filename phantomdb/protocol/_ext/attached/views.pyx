"""A view on its way from the owner to a worker (views.pxd)."""
from libc.errno cimport errno
from libc.stdint cimport uint32_t
from libc.stdio cimport snprintf
from libc.stdlib cimport bsearch, calloc, free, malloc, qsort
from libc.string cimport memcpy, strlen
from posix.fcntl cimport fcntl
from posix.unistd cimport close

from phantomdb.core._ext.storage.cursors cimport KEY_SLACK_BYTES, RangeTombstone
from phantomdb.core._ext.storage.memtable cimport (MEMTABLE_MAX_HEIGHT, Memtable, memtable_add_tombstone, memtable_new,
                                                   memtable_release, memtable_retain)
from phantomdb.core._ext.support cimport (INVALID, NO_MEMORY, NO_OFFSET, fail, fail_errno, load_ptr, load_u32, load_u64,
                                          mutex_lock, mutex_unlock, store_u64)
from phantomdb.core._ext.storage.sstable cimport Table, heap_append, heap_free, table_new, table_retain
from phantomdb.core._ext.storage.tree cimport (Level, Partition, view_gather_tombstones, view_new, view_release,
                                               view_retain)

cdef extern from "<fcntl.h>":
    enum: F_DUPFD_CLOEXEC

cdef struct Known:
    uint64_t serial
    uint64_t tombstone_count

cdef struct Counts:
    uint64_t memtables
    uint64_t level0
    uint64_t levels

cdef struct MemtableEntry:
    uint64_t serial
    uint64_t capacity
    uint64_t max_ts
    uint64_t entry_count
    uint64_t tombstone_count         # of those that follow

cdef struct TableEntry:
    uint64_t number
    uint64_t file_size
    uint64_t entry_count
    uint64_t min_ts
    uint64_t max_ts
    uint64_t base_ts
    uint64_t smallest_size
    uint64_t largest_size
    uint64_t tombstone_count
    uint64_t tombstone_bytes         # of their keys

cdef struct TombstoneEntry:
    uint64_t ts
    uint32_t start_size
    uint32_t stop_size


cdef int no_memory() noexcept nogil:
    return fail(NO_MEMORY, "view", NULL, <uint64_t> NO_OFFSET)


# A worker's memtable needs no segment of the log, so that field holds the serial.
cdef inline uint64_t *serial_of(Memtable *memtable) noexcept nogil:
    return &memtable.first_log_segment


# -------------------------------------------------------------------- the owner

cdef int add_tombstones(HeapBuffer *out, const RangeTombstone *tombstones, size_t first, size_t count) noexcept nogil:
    cdef TombstoneEntry entry
    cdef size_t i
    cdef int status = 0
    for i in range(first, count):
        entry = TombstoneEntry(tombstones[i].ts, tombstones[i].start_size, tombstones[i].stop_size)
        status = (status or heap_append(out, &entry, sizeof(entry))
                  or heap_append(out, tombstones[i].start, entry.start_size)
                  or heap_append(out, tombstones[i].stop, entry.stop_size))
    return status


cdef int add_tables(HeapBuffer *out, Table **tables, size_t count) noexcept nogil:
    cdef const Table *table
    cdef TableEntry entry
    cdef size_t i, j
    cdef int status = 0
    for i in range(count):
        table = tables[i]
        entry = TableEntry(table.number, table.file_size, table.entry_count, table.min_ts, table.max_ts, table.base_ts,
                           table.smallest_size, table.largest_size, table.tombstone_count, 0)
        for j in range(table.tombstone_count):
            entry.tombstone_bytes += table.tombstones[j].start_size + table.tombstones[j].stop_size
        status = (status or heap_append(out, &entry, sizeof(entry))
                  or heap_append(out, table.smallest, table.smallest_size)
                  or heap_append(out, table.largest, table.largest_size)
                  or add_tombstones(out, table.tombstones, 0, table.tombstone_count))
    return status


cdef int add_memtable(const SharedMemtable *shared, Memtable *memtable, const char *known, size_t known_size,
                      HeapBuffer *out, HeapBuffer *descriptors) noexcept nogil:
    cdef uint64_t count = load_u32(&memtable.tombstone_count)
    cdef Known found = Known(0, 0)
    cdef MemtableEntry entry
    cdef size_t i
    cdef int copy
    while shared != NULL and shared.memtable != memtable:
        shared = shared.next
    if shared == NULL:
        return fail(INVALID, "a memtable is not shared", NULL, <uint64_t> NO_OFFSET)
    for i in range(known_size // sizeof(Known)):
        if found.serial != shared.serial:
            memcpy(&found, known + i * sizeof(Known), sizeof(Known))
    if found.serial != shared.serial:
        found.tombstone_count, copy = 0, fcntl(shared.descriptor, F_DUPFD_CLOEXEC, 3)
        if copy < 0:
            return fail_errno(errno, "a descriptor of a memtable", NULL)
        if heap_append(descriptors, &copy, sizeof(copy)) < 0:
            close(copy)
            return NO_MEMORY
    found.tombstone_count = min(found.tombstone_count, count)
    entry = MemtableEntry(shared.serial, memtable.capacity, load_u64(&memtable.max_ts), load_u64(&memtable.entry_count),
                          count - found.tombstone_count)
    return heap_append(out, &entry, sizeof(entry)) or add_tombstones(
        out, <RangeTombstone *> load_ptr(<void **> &memtable.tombstones), found.tombstone_count, count)


cdef int describe_view(SharingEngine engine, const char *known, size_t known_size, HeapBuffer *out,
                       HeapBuffer *descriptors, View **view) noexcept nogil:
    cdef const Partition *partition
    cdef Head head
    cdef Counts counts
    cdef uint64_t count
    cdef uint32_t i, j
    cdef int status
    mutex_lock(&engine.sharing_mutex)
    view[0] = view_retain(engine.view)
    # The number is read before the tombstones and rules, and the floor after the view: each then covers what it must.
    head.view_number = load_u64(&engine.page.view_number)
    head.gc_floor_ts, head.sharding = load_u64(&engine.gc_floor_ts), (<Sharding *> engine.sharding)[0]
    status = heap_append(out, &head, sizeof(head))
    for i in range(view[0].partition_count):
        partition = &view[0].partitions[i]
        counts = Counts(partition.memtable_count, partition.level0_count, partition.level_count)
        status = status or heap_append(out, &counts, sizeof(counts))
        for j in range(partition.memtable_count):
            status = status or add_memtable(engine.shared, partition.memtables[j], known, known_size, out, descriptors)
        status = status or add_tables(out, partition.level0, partition.level0_count)
        for j in range(partition.level_count):
            count = partition.levels[j].count
            status = (status or heap_append(out, &count, sizeof(count))
                      or add_tables(out, partition.levels[j].tables, count))
    mutex_unlock(&engine.sharing_mutex)
    if status < 0:
        view_release(view[0])
    return status


# -------------------------------------------------------------------- the worker

cdef int list_known(const View *view, HeapBuffer *out) noexcept nogil:
    cdef Memtable *memtable
    cdef Known known
    cdef uint32_t i, j
    cdef int status = 0
    for i in range(view.partition_count):
        for j in range(view.partitions[i].memtable_count):
            memtable = view.partitions[i].memtables[j]
            known = Known(serial_of(memtable)[0], memtable.tombstone_count)
            status = status or heap_append(out, &known, sizeof(known))
    return status


cdef struct Source:
    const char *next                 # of the answer
    int socket
    const char *directory
    HeapBuffer tables                    # those of the old view (Table *), by number


cdef inline const char *take(Source *source, void *out, size_t size) noexcept nogil:
    """Passes over `size` bytes, and returns them. `out` gets a copy unless it is NULL."""
    cdef const char *taken = source.next
    if out != NULL:
        memcpy(out, taken, size)
    source.next += size
    return taken


cdef int by_number(const void *first, const void *second) noexcept nogil:
    cdef uint64_t a = (<Table **> first)[0].number, b = (<Table **> second)[0].number
    return (a > b) - (a < b)


cdef int list_tables(const View *view, HeapBuffer *out) noexcept nogil:
    cdef const Partition *partition
    cdef uint32_t i, j
    cdef int status = heap_append(out, NULL, 0)
    for i in range(view.partition_count):
        partition = &view.partitions[i]
        status = status or heap_append(out, partition.level0, partition.level0_count * sizeof(Table *))
        for j in range(partition.level_count):
            status = status or heap_append(out, partition.levels[j].tables,
                                             partition.levels[j].count * sizeof(Table *))
    if status == 0:
        qsort(out.data, out.size // sizeof(Table *), sizeof(Table *), by_number)
    return status


cdef int map_memtable(const MemtableEntry *entry, int socket, Memtable **out) noexcept nogil:
    cdef int descriptor = receive_descriptor(socket)
    cdef Memtable *memtable = memtable_new(entry.capacity)
    cdef char *arena = NULL
    cdef int status = no_memory()
    if memtable != NULL:
        arena = <char *> map_for_reading(descriptor, entry.capacity + KEY_SLACK_BYTES)
        if arena == NULL:
            status = fail_errno(errno, "the shared memory of a memtable", NULL)
    close(descriptor)
    if arena == NULL:
        memtable_release(memtable)
        return status
    move_arena(memtable, arena)
    # The owner's height is not shared. Above it a search finds the head's links empty.
    memtable.height, serial_of(memtable)[0], out[0] = MEMTABLE_MAX_HEIGHT, entry.serial, memtable
    return 0


cdef int take_memtable(Source *source, const Partition *old, Partition *partition) noexcept nogil:
    cdef Memtable *memtable = NULL
    cdef MemtableEntry entry
    cdef TombstoneEntry tombstone
    cdef const char *keys
    cdef size_t i
    cdef int status = 0
    take(source, &entry, sizeof(entry))
    for i in range(old.memtable_count):
        if serial_of(old.memtables[i])[0] == entry.serial:
            memtable = memtable_retain(old.memtables[i])
    if memtable == NULL and (status := map_memtable(&entry, source.socket, &memtable)) < 0:
        return status
    partition.memtables[partition.memtable_count] = memtable
    for i in range(entry.tombstone_count):
        take(source, &tombstone, sizeof(tombstone))
        keys = take(source, NULL, tombstone.start_size + tombstone.stop_size)
        status = status or memtable_add_tombstone(memtable, keys, tombstone.start_size, keys + tombstone.start_size,
                                                  tombstone.stop_size, tombstone.ts)
    store_u64(&memtable.max_ts, entry.max_ts)
    store_u64(&memtable.entry_count, entry.entry_count or partition.memtable_count == 0)    # the active one gets some
    partition.memtable_count += 1
    return status


cdef int open_table(Engine engine, const TableEntry *entry, Source *source, Table **out) noexcept nogil:
    """It reads no file, since the thread may be one that must not wait for the disk."""
    cdef size_t path_size = strlen(source.directory) + 32, i
    cdef char *path = <char *> malloc(path_size)
    cdef const char *smallest = take(source, NULL, entry.smallest_size + entry.largest_size)
    cdef RangeTombstone *tombstones
    cdef TombstoneEntry tombstone
    cdef char *keys
    cdef int status
    if path == NULL:
        return no_memory()
    snprintf(path, path_size, "%s/%012llu.table", source.directory, <unsigned long long> entry.number)
    status = table_new(engine.tables, path, entry.number, entry.file_size, entry.entry_count, entry.min_ts,
                       entry.max_ts, smallest, entry.smallest_size, smallest + entry.smallest_size, entry.largest_size,
                       0, out)
    free(path)
    if status < 0:
        return status
    out[0].base_ts = entry.base_ts
    if entry.tombstone_count == 0:
        return 0
    tombstones = <RangeTombstone *> malloc(entry.tombstone_count * sizeof(RangeTombstone) + entry.tombstone_bytes
                                           + KEY_SLACK_BYTES)
    if tombstones == NULL:
        return no_memory()
    keys = <char *> (tombstones + entry.tombstone_count)
    for i in range(entry.tombstone_count):
        take(source, &tombstone, sizeof(tombstone))
        take(source, keys, tombstone.start_size + tombstone.stop_size)
        tombstones[i] = RangeTombstone(keys, keys + tombstone.start_size, tombstone.start_size, tombstone.stop_size,
                                       tombstone.ts)
        keys += tombstone.start_size + tombstone.stop_size
    out[0].tombstones, out[0].tombstone_count = tombstones, entry.tombstone_count
    return 0


cdef int take_tables(Engine engine, Source *source, size_t wanted, Table ***tables, uint32_t *count) noexcept nogil:
    """Counts only the tables that it has, so that a partial view can be released."""
    cdef TableEntry entry
    cdef Table probe
    cdef Table *table
    cdef Table **old
    cdef int status = 0
    tables[0] = <Table **> malloc((wanted + 1) * sizeof(Table *))
    if tables[0] == NULL:
        return no_memory()
    while count[0] < wanted and status == 0:
        take(source, &entry, sizeof(entry))
        probe.number, table = entry.number, &probe
        old = <Table **> bsearch(&table, source.tables.data, source.tables.size // sizeof(Table *), sizeof(Table *),
                                 by_number)
        if old != NULL:
            table = table_retain(old[0])
            take(source, NULL, entry.smallest_size + entry.largest_size + entry.tombstone_bytes
                 + entry.tombstone_count * sizeof(TombstoneEntry))
        else:
            table = NULL
            status = open_table(engine, &entry, source, &table)
        if table != NULL:
            tables[0][count[0]] = table
            count[0] += 1
    return status


cdef int take_partition(Engine engine, Source *source, const Partition *old, Partition *partition) noexcept nogil:
    cdef Counts counts
    cdef Level *level
    cdef uint64_t count
    cdef int status = 0
    take(source, &counts, sizeof(counts))
    partition.memtables = <Memtable **> malloc((counts.memtables + 1) * sizeof(Memtable *))
    partition.levels = <Level *> calloc(counts.levels + 1, sizeof(Level))
    if partition.memtables == NULL or partition.levels == NULL:
        return no_memory()
    while partition.memtable_count < counts.memtables and status == 0:
        status = take_memtable(source, old, partition)
    status = status or take_tables(engine, source, counts.level0, &partition.level0, &partition.level0_count)
    while partition.level_count < counts.levels and status == 0:
        level = &partition.levels[partition.level_count]
        partition.level_count += 1
        take(source, &count, sizeof(count))
        status = take_tables(engine, source, count, &level.tables, &level.count)
    return status


cdef int build_view(Engine engine, const char *directory, const char *body, int socket, Head *head,
                    View **out) noexcept nogil:
    cdef Source source = Source(body, socket, directory, HeapBuffer(NULL, 0, 0))
    cdef View *view = view_new(engine.partition_count)
    cdef uint32_t i
    cdef int status
    if view == NULL:
        return no_memory()
    take(&source, head, sizeof(Head))
    status = list_tables(engine.view, &source.tables)
    for i in range(view.partition_count):
        status = status or take_partition(engine, &source, &engine.view.partitions[i], &view.partitions[i])
    status = status or view_gather_tombstones(view)
    heap_free(&source.tables)
    if status < 0:
        view_release(view)
        return status
    out[0] = view
    return 0
