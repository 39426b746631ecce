"""The client's files that the COPYs of one text name by their paths.

However many there are, they are parts of two temporary files: the upload has those that are read, the output those that
are written. A COPY that reads what an earlier one has written gets that.
"""

from __future__ import annotations

import io
import shutil
from collections.abc import Callable, Iterable
from typing import IO, Any

from phantomdb.core.errors import InvalidArgument

BLOCK_BYTES = 1 << 20


class _Part(io.RawIOBase):
    """Reads `size` bytes of a file from `start` on."""

    def __init__(self, file: IO[bytes], start: int, size: int) -> None:
        self._file, self._at, self._stop = file, start, start + size

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        self._file.seek(self._at)
        data = self._file.read(min(len(buffer), self._stop - self._at))
        buffer[: len(data)] = data
        self._at += len(data)
        return len(data)


class ScriptFiles:
    """`sizes` has the path and bytes of each part of the upload; `written` the paths that the client expects. Raises
    InvalidArgument."""

    def __init__(
        self,
        upload: IO[bytes] | None,
        sizes: Iterable[tuple[str, int]],
        output: IO[bytes] | None,
        written: Iterable[str],
        temporary: Callable[[], IO[bytes]],
    ) -> None:
        self._output, self._written, self._temporary = output, frozenset(written), temporary
        self._parts: dict[str, tuple[IO[bytes], int, int]] = {}  # by path: file, start and size
        self._open: tuple[str, IO[bytes]] | None = None  # being written; some formats need a file of their own
        self.sizes: list[tuple[str, int]] = []  # of the parts of the output
        start = 0
        for path, size in sizes:
            if upload is None or size < 0:
                raise InvalidArgument("script: the sizes are those of the parts of an uploaded file")
            self._parts[path] = upload, start, size
            start += size

    def open(self, path: str, is_read: bool) -> IO[bytes] | None:
        """Opens a file for the COPY or read_file() that runs now; None if the client has not named the file."""
        is_written_now = self._open is not None and self._open[0] == path
        if is_written_now or not is_read:  # else a COPY may still be writing what its query reads from this file
            self.close()
        if is_read:
            return io.BufferedReader(_Part(*self._parts[path])) if path in self._parts else None
        if path not in self._written:
            return None
        self._open = path, self._temporary()
        return self._open[1]

    def close(self) -> None:
        """Appends the file that was written last to the output."""
        if self._open is None or self._output is None:
            return
        (path, file), self._open = self._open, None
        with file:
            start = self._output.seek(0, io.SEEK_END)
            file.seek(0)
            shutil.copyfileobj(file, self._output, BLOCK_BYTES)
        size = self._output.tell() - start
        self._parts[path] = self._output, start, size
        self.sizes.append((path, size))
