"""Values as bytes for the files of one collection. They return with their exact classes and digits."""

from typing import final

@final
class SpillCodec:
    """Only other extensions use it."""
