"""The stored form of a tsvector."""

def entries(stored: bytes) -> list[tuple[bytes, bytes]]:
    """Each lexeme with its positions, as they are stored."""

def from_entries(pairs: list[tuple[bytes, bytes]]) -> bytes:
    """The inverse of entries(). The lexemes are sorted and distinct. Raises OverflowError beyond the limits."""

def lexeme_count(stored: bytes) -> int: ...
def position_count(stored: bytes) -> int:
    """The positions of all lexemes. One without positions counts as one."""

def with_weight(stored: bytes, weight: int) -> bytes:
    """Gives all positions one weight."""

def concatenated(first: bytes, second: bytes) -> bytes:
    """The lexemes of both. The positions of the second continue behind the last one of the first."""
