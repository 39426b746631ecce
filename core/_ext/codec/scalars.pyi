"""Scalar values as bytes: the one form that all codecs of rows share. For other extensions only."""
