# The declarations of this extension, each after those that it needs.
include "column.pxd"
include "writer.pxd"
