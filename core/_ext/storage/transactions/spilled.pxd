# Validates the commit or statement of a large transaction, whose writes may be partly in runs (runs.pxd).
from libc.stdint cimport uint64_t

from phantomdb.core._ext.storage.engine cimport Engine, Validation
from phantomdb.core._ext.storage.concurrency cimport ReadSet, WriteSet

# Like Engine.validate_and_lock() for the writes after `mark`, in parts, between which others may commit. A
# pessimistic transaction locks all its writes even after a conflict, or its retries might never end.
cdef int validate_and_lock_spilled(Engine engine, WriteSet *writes, uint64_t mark,
                                   Validation *validation) noexcept nogil
# Validates the reads of a transaction that has locked its writes, and those writes that locks do not protect: the
# ones outside tables, which db.kv may change without a transaction.
cdef int check_locked(Engine engine, WriteSet *writes, Validation *validation) noexcept nogil

# Drops the keys from `reads` that the transaction has also written, such as those that an INSERT has found free, and
# sets READ_WRITTEN. From then on the validation of its writes stands for them.
cdef int drop_written_reads(ReadSet *reads, WriteSet *writes) noexcept nogil
# Before a rollback to `mark`: makes reads again of the writes that stand for some.
cdef int restore_written_reads(ReadSet *reads, WriteSet *writes, uint64_t mark) noexcept nogil
