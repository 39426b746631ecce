# The declarations of this extension, each after those that it needs.
include "json_text.pxd"
include "json_parsing.pxd"
