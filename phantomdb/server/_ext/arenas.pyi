"""A server's allocator for the arenas of Python's objects and the chunks of its stack."""

def manage_arenas() -> None:
    """Takes effect for the whole process, and for good."""
