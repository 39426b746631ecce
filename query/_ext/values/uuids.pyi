"""Reads, writes and draws UUIDs."""

from uuid import UUID

def read_uuid(text: str) -> UUID | None:
    """Reads 32 digits, which may have braces around them and a hyphen between groups of four. None: any other text."""

def write_uuid(value: UUID) -> str: ...
def uuid_of(data: bytes) -> UUID:
    """Raises ValueError unless there are 16 bytes."""

def random_uuid() -> UUID:
    """A UUID of version 4."""
