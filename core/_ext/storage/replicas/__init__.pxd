# The declarations of this extension, each after those that it needs.
include "entries.pxd"
include "replica_log.pxd"
include "take_back.pxd"
include "replication.pxd"
