"""COPY, import and export with the client's files, which travel to and from the server in pieces.

    db.sql("COPY item FROM 'item.csv' (FORMAT csv)")        the file is the program's, as with phantomdb.open()
    db.sql("COPY item TO ?", [file])
"""
from __future__ import annotations

import os
import re
import time
from collections.abc import Callable, Mapping
from contextlib import nullcontext
from typing import IO, TYPE_CHECKING, Any, NamedTuple, TypeVar

from phantomdb.core.query.result import Result
from phantomdb.protocol.errors import ConnectionLost, FileLost

if TYPE_CHECKING:
    from phantomdb.client.connection import ServerConnection
    from phantomdb.core.query.transfer.files import FileFormat
    from phantomdb.core.query.transfer.importing import Done, Import

T = TypeVar("T")
PIECE_BYTES = 4 << 20
TRIES = 5                                # when the server is lost meanwhile
_COPY = re.compile(r"(?:\s|--[^\n]*\n|/\*.*?\*/)*copy\b", re.IGNORECASE | re.DOTALL)
Report = Callable[[int], None]           # bytes so far


class Copy(NamedTuple):
    """One COPY. The file is the parameter `key`, or was a path in the text, now replaced by STDIN or STDOUT."""

    text: str
    parameters: Any
    key: int | str | None
    file: Any                            # a path or an open file
    is_read: bool


def copy_of(text: str, parameters: Any) -> Copy | None:
    """None for any other statement, and for a malformed COPY, which the server will report."""
    if _COPY.match(text) is None:
        return None
    from phantomdb.core._ext.text import sql_text
    data, tokens = text.encode(), sql_text.tokens(text)
    words = [data[start:stop].upper() for _, start, stop in tokens]
    position = next((position for position, word in enumerate(words[:-1], 1) if word in (b"FROM", b"TO")
                     and words[:position].count(b"(") == words[:position].count(b")")), None)
    if position is None:
        return None
    kind, start, stop = tokens[position]
    word, is_read = words[position], words[position - 1] == b"FROM"
    others: Any = dict(parameters) if isinstance(parameters, Mapping) else list(parameters)
    if kind == sql_text.TEXT:
        name = b"STDIN" if is_read else b"STDOUT"
        return Copy((data[:start] + name + data[stop:]).decode(), others, None,
                    data[start + 1:stop - 1].decode().replace("''", "'"), is_read)
    try:
        if word in (b"STDIN", b"STDOUT"):
            return Copy(text, others, None, others.popitem()[1] if isinstance(others, dict) else others.pop(), is_read)
        key: Any = len(others) - 1                           # of ?
        if word == b":":
            key = data[stop:tokens[position + 1][2]].decode()
            key = key if isinstance(others, dict) else int(key) - 1
        elif kind == sql_text.PARAMETER:
            key = int(word[1:]) - 1
        elif word != b"?":
            return None
        file, others[key] = others[key], None
    except (LookupError, ValueError):
        return None
    return Copy(text, others, key, file, is_read)


def run(connection: ServerConnection, copy: Copy) -> Result:
    """Raises the errors of COPY."""
    from phantomdb.core.query.transfer.export import appearing
    from phantomdb.core.query.transfer.files import opened
    from phantomdb.frontends.sql.copy import check_file
    path = os.fspath(copy.file) if isinstance(copy.file, str | os.PathLike) else None
    if path is None:
        check_file(copy.file)
    if copy.is_read:
        with nullcontext(copy.file) if path is None else opened(path) as file:
            count = with_file(connection, file, lambda number: connection.call(
                "copy", copy.text, copy.parameters, copy.key, number))[1]
    else:
        _, count, number = connection.call("copy", copy.text, copy.parameters, copy.key, None)
        with nullcontext(copy.file) if path is None else appearing(path) as file:
            download(connection, number, file)
    return Result(tag="COPY", row_count=count)


def with_file(connection: ServerConnection, file: IO[bytes], use: Callable[[int], T], report: Report | None = None
              ) -> T:
    """Uploads a file and passes its number to `use`. Retries if the server was lost meanwhile and the file is
    seekable."""
    start = file.tell() if file.seekable() else None
    for left in reversed(range(TRIES)):
        try:
            return use(_upload(connection, file, report))
        except FileLost:
            if start is None or not left:
                raise ConnectionLost("the server was lost during the upload of a file, and nothing was done") from None
            file.seek(start)
    raise AssertionError


def _upload(connection: ServerConnection, file: IO[bytes], report: Report | None) -> int:
    number: int = connection.call("upload", None, file.read(PIECE_BYTES))[1]
    sent = 0
    while data := file.read(PIECE_BYTES):
        connection.call("upload", number, data)
        sent += len(data)
        if report is not None:
            report(sent)
    return number


def download(connection: ServerConnection, number: int, file: IO[bytes]) -> None:
    data = b" " * PIECE_BYTES
    while len(data) == PIECE_BYTES:
        try:
            data = connection.call("download", number, PIECE_BYTES)[1]
        except FileLost:
            raise ConnectionLost("the server was lost before the file had arrived") from None
        file.write(data)


def import_(connection: ServerConnection, file: IO[bytes], job: Import, report: Report) -> Done:
    """Like `phantomdb import`; sets job.name to the table's actual name."""
    from phantomdb.core.query.transfer.importing import Done
    started = time.perf_counter()
    form = {name: getattr(job.form, name) for name in job.form.__slots__}
    sent = {name: getattr(job, name) for name in job.__slots__} | {
        "path": "", "form": form, "name": [job.name.schema, job.name.name]}
    _, rows, refused, created, names, notes, preview = with_file(
        connection, file, lambda number: connection.call("import", number, sent), report)
    job.name = type(job.name)(*names)
    return Done(rows, file.tell(), time.perf_counter() - started, refused, created, notes, preview)


def export(connection: ServerConnection, what: str, file: IO[bytes], form: FileFormat) -> int:
    """Writes the rows of a table or a query, and returns their number."""
    _, rows, number = connection.call("export", what, {name: getattr(form, name) for name in form.__slots__})
    download(connection, number, file)
    return int(rows)
