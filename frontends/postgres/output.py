"""What goes to a client. It is collected, and sent at the end of a request, at Flush, or when it has grown large."""

from __future__ import annotations

from phantomdb.frontends.postgres._ext import OutputFields
from phantomdb.frontends.postgres.messages import error_response, message


class Output(OutputFields):
    """`data` has whole messages only."""

    def texts(self, letter: bytes, *texts: str, head: bytes = b"") -> None:
        """Appends a message that consists of texts."""
        self.data += message(letter, head + "\0".join([*texts, ""]).encode(self.encoding))

    def error(
        self, error: Exception, schema: str | None = None, datatype: str | None = None, where: str | None = None
    ) -> None:
        self.data += error_response(error, "ERROR", self.encoding, schema, datatype, where)
