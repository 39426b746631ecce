# The declarations of this extension, each after those that it needs.
include "budget.pxd"
include "platform.pxd"
include "status.pxd"
include "system.pxd"
include "work_limit.pxd"
