# The declarations of this extension, each after those that it needs.
include "fields.pxd"
include "field_reader.pxd"
include "field_writer.pxd"
