"""The constants of the extensions that Python code needs too, so that each is defined once."""
from phantomdb.core._ext.storage.sstable cimport KIND_DELETE, KIND_POINTER, KIND_PUT, KIND_RANGE_DELETE
from phantomdb.core._ext.codec cimport MAX_KEY_BYTES, MAX_VALUE_BYTES
from phantomdb.core._ext.storage cimport (MAX_LEVELS, MAX_MEMTABLES, MAX_PARTITIONS, MAX_READ_BYTES, MAX_READ_KEYS,
                                          TIMESTAMP_LOGICAL_BITS)

# A plain assignment would refer to the C constant of the same name.
globals().update(
    KIND_PUT=KIND_PUT, KIND_DELETE=KIND_DELETE, KIND_POINTER=KIND_POINTER, KIND_RANGE_DELETE=KIND_RANGE_DELETE,
    MAX_KEY_BYTES=MAX_KEY_BYTES, MAX_VALUE_BYTES=MAX_VALUE_BYTES, MAX_PARTITIONS=MAX_PARTITIONS,
    MAX_MEMTABLES=MAX_MEMTABLES, MAX_LEVELS=MAX_LEVELS, MAX_READ_KEYS=MAX_READ_KEYS, MAX_READ_BYTES=MAX_READ_BYTES,
    TIMESTAMP_LOGICAL_BITS=TIMESTAMP_LOGICAL_BITS)
