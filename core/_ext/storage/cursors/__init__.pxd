# The declarations of this extension, each after those that it needs.
include "cursor.pxd"
include "gaps.pxd"
include "merge.pxd"
include "tombstones.pxd"
include "watermarks.pxd"
