"""The locks that a transaction of another node asks for. It has nothing for Python."""
