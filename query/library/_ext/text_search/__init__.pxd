# The declarations of this extension, each after those that it needs.
include "parser.pxd"
include "tsvector.pxd"
include "word_cache.pxd"
include "tsquery.pxd"
