# The declarations of this extension, each after those that it needs.
include "keys.pxd"
include "scalars.pxd"
include "numeric.pxd"
include "objects.pxd"
include "document.pxd"
include "key_values.pxd"
include "record.pxd"
include "key_tuple.pxd"
