# Validates the commit or statement of a transaction whose writes are partly in runs (runs.pxd).
from libc.stdint cimport uint64_t

from ..engine cimport Engine, Validation
from .write_set cimport WriteSet

# Like Engine.settle() for the writes after `mark`, but claims nothing. It checks the writes in parts, so others may
# commit meanwhile.
cdef int check_spilled(Engine engine, WriteSet *writes, uint64_t mark, Validation *validation) noexcept nogil
# Like Engine.settle(). For each table and index, it claims the whole range between a run's first and last key, so that
# claims take no more memory than the writes. As with lock escalation, other writers in that range must wait.
cdef int settle_spilled(Engine engine, WriteSet *writes, uint64_t mark, Validation *validation) noexcept nogil
