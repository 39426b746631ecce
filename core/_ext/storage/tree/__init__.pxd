# The declarations of this extension, each after those that it needs.
include "retention.pxd"
include "compaction.pxd"
include "view.pxd"
include "read_cursor.pxd"
