"""Converts JSON text to an encoded document, for other modules of Cython only."""
