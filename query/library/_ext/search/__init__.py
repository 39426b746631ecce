"""Search in the indexes of texts and vectors: the work for each entry, and for each dimension."""
