"""Frames: the memory that decoded blocks live in, packed into huge pages."""

def poison_freed_frames(enabled: bool) -> None:
    """Overwrites frames before they are freed, to expose a use after free. For tests; off by default."""
