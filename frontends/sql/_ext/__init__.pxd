# The declarations of this extension, each after those that it needs.
include "frames.pxd"
include "embedded_runs.pxd"
include "shapes.pxd"
include "known_statements.pxd"
