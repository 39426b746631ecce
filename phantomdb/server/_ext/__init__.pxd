# The declarations of this extension, each after those that it needs.
include "sending.pxd"
include "answering.pxd"
include "fast_answers.pxd"
