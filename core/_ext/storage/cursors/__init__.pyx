"""Reading in key order: merging sources, and skipping deleted ranges."""
include "gaps.pyx"
include "merge.pyx"
include "tombstones.pyx"
