# Limits that the extensions share with each other and, through constants.pyx, with Python. keys.pxd has those of keys
# and values; core/storage/limits.py says what depends on each.
cdef enum:
    MAX_PARTITIONS = 256
    MAX_MEMTABLES = 4                # of one partition in memory, the active one included
    MAX_LEVELS = 16
    MAX_READ_KEYS = 1 << 20          # of a transaction's read set
    MAX_READ_BYTES = 256 << 20
    TIMESTAMP_LOGICAL_BITS = 18      # timestamp = unix_ms << 18 | us << 8 | counter
