"""The hash of PostgreSQL's hashtext() and of its partitions: Bob Jenkins' lookup3."""

def seeded_hash(data: bytes, seed: int) -> int:
    """All 64 bits. The seed is not negative."""
