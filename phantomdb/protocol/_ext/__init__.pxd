# The declarations of this extension, each after those that it needs.
include "messagepack.pxd"
include "zmtp.pxd"
include "mutex.pxd"
