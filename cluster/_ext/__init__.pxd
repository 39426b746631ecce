# The declarations of this extension, each after those that it needs.
include "log_positions.pxd"
include "tasks.pxd"
