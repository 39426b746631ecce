"""What all file formats share: helpers to open files and check rows."""

from __future__ import annotations

import io
import os
import shutil
import stat
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from typing import IO, Any

from phantomdb.core.errors import FileMissing, LimitExceeded, StorageError
from phantomdb.core.support import system
from phantomdb.query.errors import BadFileFormat

BLOCK_BYTES = 4 << 20
BATCH_ROWS = 65_536
Report = Callable[[int], None]  # bytes so far


class _ReportingFile(io.FileIO):
    """Reports how many bytes were read so far."""

    def __init__(self, path: str, report: Report) -> None:
        super().__init__(path)
        self._report, self._bytes = report, 0

    def readinto(self, buffer: Any) -> int | None:
        count = super().readinto(buffer)
        self._bytes += count or 0
        self._report(self._bytes)
        return count


def opened(path: str, mode: str = "rb", report: Report | None = None, *, name: str = "") -> IO[bytes]:
    """Raises FileMissing or StorageError if the file cannot be opened. These call it `name`, if that is given."""
    try:
        return open(path, mode) if report is None else io.BufferedReader(_ReportingFile(path, report), BLOCK_BYTES)
    except FileNotFoundError as error:
        raise FileMissing("there is no such file or folder", path=name or path, errno=error.errno) from None
    except OSError as error:
        raise StorageError(str(error.strerror), path=name or path, errno=error.errno) from None


@contextmanager
def spooled(file: IO[bytes], folder: str | None = None) -> Iterator[str]:
    """The path of a temporary copy of the rest of `file`, because most formats are read more than once."""
    is_copy = type(file) is io.BufferedRandom and type(file.raw) is io.FileIO and not file.tell()
    if is_copy and not system.IS_PORTABLE:
        file.flush()
        yield system.path_of(file)
        return
    with system.temporary_file(folder) as copy:
        shutil.copyfileobj(file, copy, BLOCK_BYTES)
        copy.flush()
        yield system.path_of(copy)


@contextmanager
def rereadable(file: str | IO[bytes], folder: str | None = None) -> Iterator[str]:
    """The path itself, or that of a copy if `file` is an open file or names a pipe, which can be read only once."""
    if isinstance(file, str) and not (os.path.exists(file) and stat.S_ISFIFO(os.stat(file).st_mode)):
        yield file
        return
    with opened(file) if isinstance(file, str) else nullcontext(file) as source, spooled(source, folder) as path:
        yield path


@contextmanager
def nesting_checked() -> Iterator[None]:
    """Turns a RecursionError into LimitExceeded. All work with the values of a file runs inside it."""
    try:
        yield
    except RecursionError:
        raise LimitExceeded("a value in the file is nested too deeply") from None


def count_lines(data: bytes) -> int:
    """How many lines end in it."""
    return data.count(b"\n") or data.count(b"\r")


def location_of(word: str, first: int, row: int) -> str:
    return f"{word} {first + row}"


def right_width(fields: list[str], names: Sequence[str], number: int) -> list[str]:
    if len(fields) == len(names) + 1 and fields[-1] == "":
        return fields[:-1]
    if len(fields) < len(names):
        raise BadFileFormat(f'line {number}: missing data for column "{names[len(fields)]}"')
    if len(fields) > len(names):
        raise BadFileFormat(f"line {number}: extra data after last expected column")
    return fields


def match_header(header: Sequence[str], names: Sequence[str]) -> None:
    for position, (heading, name) in enumerate(zip(header, names, strict=True), 1):
        if heading != name:
            raise BadFileFormat(f'line 1: column {position} of the header is "{heading}", expected "{name}"')
