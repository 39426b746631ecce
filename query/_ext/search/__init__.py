"""Search of texts, vectors and columns without an index: the work for each entry, and for each dimension."""
