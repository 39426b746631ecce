"""The newest writes, in memory."""
include "arena.pyx"
include "memtable.pyx"
include "sort.pyx"
