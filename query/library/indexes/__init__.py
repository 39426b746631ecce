"""The index methods for texts and vectors, and the operator classes of the special types."""
