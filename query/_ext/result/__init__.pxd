# The declarations of this extension, each after those that it needs.
include "fields.pxd"
