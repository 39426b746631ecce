"""Functions of texts, bytes and bit strings."""
