class FileState:
    """For one thread."""

    def __init__(self, path: bytes) -> None: ...
    def has_changed(self) -> bool:
        """Whether the file's time, size or inode, or the reason why it has none, differ from those of the last call."""
