# The declarations of this extension, each after those that it needs.
include "segments.pxd"
include "writer.pxd"
include "recovery.pxd"
include "reader.pxd"
include "cut.pxd"
