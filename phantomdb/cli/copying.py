"""COPY FROM STDIN and TO STDOUT in the shell: the core takes their files as parameters.

COPY t FROM STDIN;       COPY t FROM $1   with the lines that follow as a file, up to `\\.` or the end of the input
1   apple
\\.
"""

from __future__ import annotations

import tempfile
from itertools import pairwise
from typing import IO, NamedTuple

MEMORY_BYTES = 4 << 20  # of data in memory; more goes to a temporary file


class StandardCopy(NamedTuple):
    """`text` has a parameter in place of STDIN or STDOUT, padded so that error positions stay right."""

    text: str
    is_read: bool


def standard_copy(text: str) -> StandardCopy | None:
    """Recognizes a COPY from STDIN or to STDOUT. None for any other statement, and for an unreadable one, whose error
    appears when it runs."""
    if "std" not in text.lower():
        return None
    from phantomdb.frontends.sql import _ext as sql_text

    try:
        data, tokens = text.encode(), sql_text.tokens(text)
    except UnicodeEncodeError:
        return None
    words = [(data[start:stop].upper(), start, stop) for _, start, stop in tokens]
    if not words or words[0][0] != b"COPY":
        return None
    for (word, _, _), (target, start, stop) in pairwise(words):
        if (word, target) in ((b"FROM", b"STDIN"), (b"TO", b"STDOUT")):
            return StandardCopy((data[:start] + b"$1".ljust(stop - start) + data[stop:]).decode(), word == b"FROM")
    return None


class Collected:
    """The data of a COPY FROM STDIN, line by line."""

    def __init__(self, text: str) -> None:
        self.text = text
        self.file: IO[bytes] = tempfile.SpooledTemporaryFile(MEMORY_BYTES)  # noqa: SIM115 - closed when it was read

    def add(self, line: str) -> bool:
        """Add a line; return whether it was the end marker."""
        if line.rstrip("\r\n") == "\\.":
            return True
        self.file.write(line.encode())
        return False
