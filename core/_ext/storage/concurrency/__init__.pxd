# The declarations of this extension, each after those that it needs.
include "read_set.pxd"
include "runs.pxd"
include "spilled_keys.pxd"
include "intents.pxd"
include "write_set.pxd"
include "own_rows.pxd"
include "validation.pxd"
