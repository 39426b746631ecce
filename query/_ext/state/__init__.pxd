# The declarations of this extension, each after those that it needs.
include "statement_statistics.pxd"
include "session_fields.pxd"
