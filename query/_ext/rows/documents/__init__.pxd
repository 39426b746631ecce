# The declarations of this extension, each after those that it needs.
include "groups.pxd"
include "matcher.pxd"
include "index.pxd"
include "rows.pxd"
include "scan.pxd"
