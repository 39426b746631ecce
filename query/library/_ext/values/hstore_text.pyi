"""Reads and writes the text in which an hstore is stored."""

from collections.abc import Mapping

def pairs_of(stored: str) -> dict[str, str | None]:
    """Returns the keys and values of a stored hstore."""

def write_pairs(pairs: Mapping[str, str | None]) -> str:
    """Returns the stored hstore, in which the keys with fewer bytes come first."""
