# The declarations of this extension, each after those that it needs.
include "quorum.pxd"
include "engine.pxd"
include "full_disk.pxd"
include "late.pxd"
include "speculative.pxd"
include "routed.pxd"
include "scan.pxd"
include "keyspace.pxd"
