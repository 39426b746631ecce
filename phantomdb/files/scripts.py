"""Opens a script of SQL, however it is compressed. A dump states its own encoding."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import TextIO

from phantomdb.files.detection.recognition import recognized
from phantomdb.files.files import opened, spooled


@contextmanager
def opened_script(path: str, encoding: str | None = None) -> Iterator[TextIO]:
    """May raise BadFileFormat, CharacterNotInRepertoire or FileMissing."""
    with ExitStack() as stack:
        if not os.path.isfile(path):  # a pipe can be read only once
            path = stack.enter_context(spooled(stack.enter_context(opened(path))))
        source = stack.enter_context(recognized(path, "", "sql", encoding, option_of_script))
        yield stack.enter_context(open(source.path, encoding="utf-8-sig", newline=""))


def option_of_script(name: str, value: str) -> str:
    """The shell has no such options, but an import of the same script has."""
    return f"phantomdb import --{name} {value}"
