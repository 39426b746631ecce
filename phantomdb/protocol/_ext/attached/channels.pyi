"""A worker's channels to the owner."""

from collections.abc import Callable
from typing import Self

class Channels:
    """For AttachedEngine. open_socket() returns the descriptor of a new channel."""

    def __new__(cls, open_socket: Callable[[], int]) -> Self: ...
