"""COPY FROM STDIN and COPY TO STDOUT."""

from __future__ import annotations

import io
import tempfile
from typing import TYPE_CHECKING

from phantomdb.core.errors import LimitExceeded, StorageError
from phantomdb.frontends.postgres.messages import INT16, UINT16, message

if TYPE_CHECKING:
    from typing_extensions import Buffer

    from phantomdb.frontends.postgres.output import Output
    from phantomdb.frontends.sql.statements import CopyStream, Statement


def response(stream: CopyStream) -> bytes:
    """Returns CopyInResponse or CopyOutResponse."""
    return message(
        b"G" if stream.is_read else b"H",
        bytes((stream.is_binary,)) + UINT16.pack(stream.width) + INT16.pack(stream.is_binary) * stream.width,
    )


class Incoming:
    """The data of COPY FROM STDIN. It goes to a temporary file first: a slow client then holds no lock and no thread,
    and the load is that of any file. Raises StorageError."""

    def __init__(self, statement: Statement, folder: str | None, bytes_max: int) -> None:
        self.statement, self._left, self._bytes_max = statement, bytes_max, bytes_max
        try:
            self.file = tempfile.TemporaryFile(dir=folder)  # noqa: SIM115 - the backend closes it
        except OSError as error:
            raise StorageError("the data of COPY cannot be stored", path=folder, errno=error.errno) from None

    def add(self, data: bytes) -> None:
        """Raises LimitExceeded if that is more than one COPY may bring."""
        self._left -= len(data)
        if self._left < 0:
            raise LimitExceeded(f"COPY takes at most {self._bytes_max:,} bytes here (--file-bytes-max)")
        try:
            self.file.write(data)
        except OSError as error:
            raise StorageError("the data of COPY cannot be stored", errno=error.errno) from None


class Outgoing(io.RawIOBase):
    """The file of COPY TO STDOUT. Clients count on a message for each row."""

    def __init__(self, output: Output) -> None:
        self._output, self._size = output, 0

    def writable(self) -> bool:
        return True

    def tell(self) -> int:
        return self._size

    def write(self, data: Buffer) -> int:
        self.write_rows([row := bytes(data)])
        return len(row)

    def write_rows(self, rows: list[bytes]) -> None:
        self._size += self._output.put_copy_data(rows)
        self._output.send_if_large()
