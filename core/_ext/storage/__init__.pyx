"""What all parts of the store share: batches of writes, hashes, limits, and the guard of lock-free reads."""
include "census.pyx"
include "guard.pyx"
include "hashing.pyx"
