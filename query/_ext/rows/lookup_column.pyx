"""The values of one column with the keys of their rows, in memory, for lookups without an index.

They stay in the order of the rows. Sorting would make the first lookup several times as dear, and spare each later one
only a pass over an array of numbers. That pass skips the zones, runs of adjacent rows, whose values are all too small
or all too large.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from libc.stddef cimport size_t
from libc.stdint cimport uint32_t, uint64_t

from phantomdb.core._ext.storage.cursors cimport compare_keys
from phantomdb.core._ext.storage.engine cimport Row, Scan
from phantomdb.core._ext.codec cimport (PREFIX_BYTES, Buffer, KeyCodec, ValueBytes, buffer_append, buffer_free,
                                        buffer_init, key_append, key_append_null)
from phantomdb.core._ext.support cimport checked

cdef enum:
    ZONE_ROWS = 128

cdef struct Zone:                    # the bounds of its rows' orders
    uint64_t least
    uint64_t greatest

cdef struct Place:                   # of a row in the bytes: its value in the form of keys, then its row key
    uint32_t value_start
    uint32_t key_start
    uint32_t end


@cython.final
cdef class LookupColumn:
    cdef Buffer bytes
    cdef Buffer orders               # key_order() of each value
    cdef Buffer places
    cdef Buffer zones
    cdef readonly size_t count

    def __cinit__(self):
        buffer_init(&self.bytes, NULL, 0)
        buffer_init(&self.orders, NULL, 0)
        buffer_init(&self.places, NULL, 0)
        buffer_init(&self.zones, NULL, 0)

    def __dealloc__(self):
        buffer_free(&self.bytes)
        buffer_free(&self.orders)
        buffer_free(&self.places)
        buffer_free(&self.zones)

    @property
    def size(self):
        return self.bytes.size + self.orders.size + self.places.size + self.zones.size

    def fill(self, Scan scan not None, RowFormat form not None, uint32_t position, KeyCodec codec not None,
             int most_bytes, check):
        cdef size_t skipped = form.start_size - PREFIX_BYTES
        cdef const char *key
        cdef RowValues values
        cdef Row *row
        cdef bint is_in_key = False
        cdef tuple positions = (position,)
        cdef uint32_t i
        if position >= form.count or codec.count != 1:
            raise ValueError("one column of the table is expected")
        for i in range(form.key_width):
            is_in_key |= form.key_positions[i] == position
        row_values_init(&values, form.count)
        try:
            while scan.row_next < scan.row_count or (not scan.is_at_end and scan.refill()):
                row = &scan.rows[scan.row_next]
                scan.row_next += 1
                if row.key_size < skipped:
                    raise ValueError("rows of the table are expected")
                key = scan.buffer + row.key_offset + skipped
                _loaded = form.read_scanned(scan, row, positions, is_in_key, &values)
                self.add(codec, &values.items[position], key, row.key_size - skipped)
                if scan.row_next == scan.row_count:
                    if self.size > most_bytes:
                        return False
                    check()
        finally:
            row_values_free(&values)
        return True

    cdef int add(self, KeyCodec codec, const ValueBytes *value, const char *key, size_t key_size) except -1:
        cdef size_t start = self.bytes.size
        if value.data == NULL:
            checked(key_append_null(codec.column_array, &self.bytes))
        else:
            checked(key_append(codec.column_array, value.data, value.size, &self.bytes))
        cdef uint64_t order = key_order(self.bytes.data + start, self.bytes.size - start)
        cdef Place place = Place(<uint32_t> start, <uint32_t> self.bytes.size, <uint32_t> (self.bytes.size + key_size))
        checked(buffer_append(&self.bytes, key, key_size))
        checked(buffer_append(&self.orders, <const char *> &order, sizeof(order)))
        checked(buffer_append(&self.places, <const char *> &place, sizeof(place)))
        self.widen_zone(order)
        self.count += 1
        return 0

    cdef inline int widen_zone(self, uint64_t order) except -1:
        """Notes the order of the next row."""
        cdef Zone new = Zone(order, order)
        if self.count % ZONE_ROWS == 0:
            checked(buffer_append(&self.zones, <const char *> &new, sizeof(new)))
        cdef Zone *zone = <Zone *> self.zones.data + self.count // ZONE_ROWS
        zone.least, zone.greatest = min(zone.least, order), max(zone.greatest, order)
        return 0

    def keys_in(self, edges, Py_ssize_t most):
        cdef tuple sorted_edges = tuple([<bytes?> edge for edge in edges])
        cdef const uint64_t *orders = <const uint64_t *> self.orders.data
        cdef const Place *place
        cdef list keys = []
        cdef const Zone *zones = <const Zone *> self.zones.data
        cdef size_t zone, i
        if not sorted_edges:
            return keys
        cdef uint64_t least = order_of(sorted_edges[0])
        cdef uint64_t width = order_of(sorted_edges[len(sorted_edges) - 1]) - least
        for zone in range(self.zones.size // sizeof(Zone)):
            if zones[zone].greatest < least or zones[zone].least > least + width:
                continue
            for i in range(zone * ZONE_ROWS, min((zone + 1) * ZONE_ROWS, self.count)):
                if orders[i] - least > width:
                    continue
                place = <const Place *> self.places.data + i
                if edges_up_to(sorted_edges, self.bytes.data + place.value_start,
                               place.key_start - place.value_start) & 1:
                    if len(keys) == most:
                        return None
                    keys.append(self.bytes.data[place.key_start:place.end])
        return keys


cdef inline uint64_t order_of(bytes edge) noexcept:
    return key_order(PyBytes_AS_STRING(edge), PyBytes_GET_SIZE(edge))


cdef inline Py_ssize_t edges_up_to(tuple edges, const char *value, size_t size) except -1:
    """The number of edges that are not above the value. It is odd inside a range."""
    cdef Py_ssize_t low = 0, high = len(edges), middle
    while low < high:
        middle = (low + high) // 2
        edge = edges[middle]
        if compare_keys(PyBytes_AS_STRING(edge), PyBytes_GET_SIZE(edge), value, size) <= 0:
            low = middle + 1
        else:
            high = middle
    return low
