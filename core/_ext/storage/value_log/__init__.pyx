"""Files for large values, so that compaction moves only pointers."""
include "values.pyx"
include "file.pyx"
