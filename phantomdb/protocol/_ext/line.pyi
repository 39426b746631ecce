"""The system calls of a client's socket (protocol/transport.py)."""

from typing import Any

class Line:
    """The base of Transport, which gives it a Dealer, and the methods too_large() and lost_by()."""

    handle: int
    blocks: bool
    is_whole: bool
    has_unread: bool
    message_bytes_max: int
    last_sent: int
    last_answered: int
    unsent: list[bytes]
    until_sent: int
    def attach(self, dealer: Any, sealing: Any) -> None:
        """`sealing` is a lock, if messages must be sent in the order in which they were encoded; or None."""
    def put(self, data: bytes) -> None:
        """Sends bytes as they are. What the socket does not take stays for flush()."""
    def flush(self) -> None: ...
    def send(self, message: list[Any]) -> None:
        """Any thread may call this. Nothing is sent after the error of too_large(), or of a value that cannot be."""
    def receive(self) -> bool:
        """Reads once; False: nothing came. An exception from a signal handler leaves nothing half read."""
    def poll(self, number: int) -> list[Any] | None:
        """The answer to the call with this number; earlier ones are skipped. None: it has not come."""
    def exchange(self, number: int, call: tuple[object, ...]) -> list[Any] | None:
        """send(), then poll()."""
    def shut(self) -> None:
        """Any thread may call this; one that waits finds the connection ended."""
