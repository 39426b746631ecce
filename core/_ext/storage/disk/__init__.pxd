# The declarations of this extension, each after those that it needs.
include "bridge.pxd"
include "folders.pxd"
include "files.pxd"
