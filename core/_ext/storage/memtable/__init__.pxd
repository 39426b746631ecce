# The declarations of this extension, each after those that it needs.
include "arena.pxd"
include "node.pxd"
include "memtable.pxd"
include "slots.pxd"
include "sort.pxd"
