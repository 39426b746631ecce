# The declarations of this extension, each after those that it needs.
include "codec.pxd"
include "holding.pxd"
include "keyed.pxd"
include "spool.pxd"
include "sorter.pxd"
