"""Functions of the documents of collections."""
