# Speculative snapshots, which have commits that are logged but not durable yet; see transactions/speculation.pyx.
from libc.stdint cimport uint64_t

from phantomdb.core._ext.support cimport load_u64
from phantomdb.core._ext.storage cimport Sharding

# Such commits may still be lost, so nothing that outlasts the reader may be derived from the snapshot.
cdef inline bint is_speculative(Engine engine, uint64_t snapshot) noexcept nogil:
    return engine.log != NULL and snapshot & ~<uint64_t> 1 > max(load_u64(&engine.visible_ts),
                                                                 load_u64(&(<Sharding *> engine.sharding).known_ts))
