"""Keeps the chunks of Python's stack for their next use."""

def keep_stack_chunks() -> None:
    """Takes effect for the whole process, and for good."""
