"""What goes to a client. It is collected, and sent at the end of a request, at Flush, or when it has grown large."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.frontends.postgres.messages import error_response, message

if TYPE_CHECKING:
    from phantomdb.core.frontends.interfaces import Host

SENT_BYTES = 1 << 17  # at a time, of a long answer


class Output:
    """`data` has whole messages only."""

    def __init__(self, host: Host) -> None:
        self._host, self.data, self.encoding = host, bytearray(), "utf-8"

    def put(self, data: bytes | bytearray) -> None:
        self.data += data

    def take(self) -> bytes:
        data = bytes(self.data)
        self.data.clear()
        return data

    def send(self) -> None:
        """Waits while the client has much to read. Raises as Host.send()."""
        if self.data:
            self._host.send(self.take())

    def send_if_large(self) -> None:
        if len(self.data) >= SENT_BYTES:
            self.send()

    def texts(self, letter: bytes, *texts: str, head: bytes = b"") -> None:
        """Appends a message that consists of texts."""
        self.data += message(letter, head + "\0".join([*texts, ""]).encode(self.encoding))

    def error(
        self,
        error: Exception,
        severity: str = "ERROR",
        schema: str | None = None,
        datatype: str | None = None,
        where: str | None = None,
    ) -> None:
        self.data += error_response(error, severity, self.encoding, schema, datatype, where)
