# Validates the commit or statement of a transaction whose writes are partly in runs (runs.pxd).
from libc.stdint cimport uint64_t

from ..engine cimport Engine, Validation
from .write_set cimport WriteSet

# Like Engine.validate_and_lock() for the writes after `mark`, but locks nothing. It checks the writes in parts, so
# others may commit meanwhile.
cdef int check_spilled(Engine engine, WriteSet *writes, uint64_t mark, Validation *validation) noexcept nogil
# Like Engine.validate_and_lock(). For each table and index, it locks the whole range between a run's first and last
# key, so that intents take no more memory than the writes. As with lock escalation, other writers in that range must
# wait.
cdef int validate_and_lock_spilled(Engine engine, WriteSet *writes, uint64_t mark,
                                   Validation *validation) noexcept nogil
