# The declarations of this extension, each after those that it needs.
include "postings.pxd"
include "row_sets.pxd"
include "distances.pxd"
include "vector_codes.pxd"
include "vector_centres.pxd"
