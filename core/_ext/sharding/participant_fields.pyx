"""What the transactions of its own node ask of a participant. core/storage/sharding/participant.py has all else."""
from libc.string cimport memset

from ..storage.engine cimport Engine
from .leading cimport Step
from .placer cimport SmallCommit


cdef class ParticipantFields:
    def __init__(self, LeadingEngine leading not None, Replica replica, uint32_t hash_slots):
        self._leading, self._replica, self.hash_slots = leading, replica, hash_slots
        self.checks, self.root_checks = Checks(0, b"", b"", False), Checks(0, b"", b"", False)

    def commit_small(self, SmallCommit commit not None, Engine root not None):
        cdef Step step
        if commit.hash_slots & ~self.hash_slots:
            self._require_hash_slots(commit.hash_slots)
        self.checks.reset(commit.snapshot, commit.reads, commit.writes, commit.validates_writes, commit.holder,
                          commit.hash_slots)
        self.root_checks.reset(commit.root_since, commit.root_reads, b"", False, 0, 0)
        memset(&step, 0, sizeof(Step))
        step.above = commit.snapshot
        self._leading.append_step(commit.writes, &step, self.checks, None, root, self.root_checks, None)
        return step.stamp
