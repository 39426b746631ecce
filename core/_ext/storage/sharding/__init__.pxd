# The declarations of this extension, each after those that it needs.
include "placement.pxd"
include "batches.pxd"
include "locking.pxd"
include "leading.pxd"
include "placer.pxd"
