# The declarations of this extension, each after those that it needs.
include "document_order.pxd"
include "field_path.pxd"
include "row_expressions.pxd"
include "timestamps.pxd"
