"""A growing array of bytes, for Cython alone."""
