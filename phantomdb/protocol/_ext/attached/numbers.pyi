"""Blocks of sequences in a file that all processes map, so that each takes the next value without a request."""

from typing import Final, Self, final

FILE_BYTES: Final[int]
BLOCK_MAX: Final[int]
"""The most values of one offer."""

@final
class SharedNumbers:
    """The file at `descriptor`, which has FILE_BYTES. A block belongs to a sequence's id and a hash of its
    definition."""

    def __new__(cls, descriptor: int) -> Self: ...
    def take(self, sequence: int, definition: int, count: int = 1) -> int | None:
        """The first of the next `count` values, or None if fewer are on offer."""

    def take_back(self, sequence: int, definition: int, value: int) -> None:
        """Offers a value again, if it is the last that was taken."""

    def offer(self, sequence: int, definition: int, increment: int, last: int, count: int) -> int:
        """For the owner. Offers `count` values that end with `last`, in place of what the slot had. Returns their
        generation."""

    def withdraw(self, sequence: int, generation: int) -> int:
        """For the owner. Ends an offer, and returns how many of its values were left."""
