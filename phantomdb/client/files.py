"""COPY, import and export with the client's files, which travel to and from the server in pieces.

db.sql("DELETE FROM item; COPY item FROM 'item.csv' (FORMAT csv)")      the file is the program's, as with open()
db.sql("COPY item TO ?", [file])
"""

from __future__ import annotations

import io
import os
import re
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from typing import IO, TYPE_CHECKING, Any, NamedTuple, TypeVar

from msgspec.structs import asdict

from phantomdb.client.connection import Connection
from phantomdb.client.texts import Effect, effects_of
from phantomdb.core.errors import CorruptionError
from phantomdb.frontends.sql import _ext as sql_text
from phantomdb.protocol.answers import Copied, Done, Imported, Message, Rows, Written
from phantomdb.protocol.errors import AnswerLost, CallTooLarge, ConnectionLost, FileLost
from phantomdb.protocol.values import packed

if TYPE_CHECKING:
    from phantomdb.files import importing
    from phantomdb.query.loading.formats import FileFormat
    from phantomdb.query.values.parameters import Parameters

T = TypeVar("T")
PIECE_BYTES = 4 << 20
TRIES = 5  # when the server is lost meanwhile
_COPY = re.compile(r"\bcopy\b", re.IGNORECASE)
_READER = re.compile(r"\bread_(?:file|csv|json|parquet)\b", re.IGNORECASE)
Report = Callable[[int], None]  # bytes so far
File = str | IO[bytes]  # a path, or an open file


class Copy(NamedTuple):
    """One COPY. The file is the parameter `key`, or was a path in the text, now replaced by STDIN or STDOUT."""

    text: str
    parameters: Parameters
    key: int | str | None
    file: Any  # a path or an open file
    is_read: bool


async def copy(connection: Connection, text: str, parameters: Parameters) -> Rows | None:
    """Runs a text that has a COPY with a file of the program. None for any other, and for a malformed COPY, which the
    server will report."""
    if _COPY.search(text) is None or Effect.COPIES not in (effects := effects_of(text)):
        return None
    if paths := _paths_of(text, parameters):
        return await _run_script(connection, text, parameters, paths, is_alone=len(effects) == 1)
    if len(effects) > 1 or (one := _copy_of(text, parameters)) is None:
        return None
    refuse_readers(text, [parameters], "COPY to a parameter or STDOUT", "write the target's path in the text")
    return Rows(None, None, None, "COPY", await _run_copy(connection, one), state=connection.session.reported)


def _copy_of(text: str, parameters: Parameters) -> Copy | None:
    data, tokens = text.encode(), sql_text.tokens(text)
    words = [data[start:stop].upper() for _, start, stop in tokens]
    position = next(
        (
            position
            for position, word in enumerate(words[:-1], 1)
            if word in (b"FROM", b"TO") and words[:position].count(b"(") == words[:position].count(b")")
        ),
        None,
    )
    if position is None:
        return None
    kind, start, stop = tokens[position]
    word, is_read = words[position], words[position - 1] == b"FROM"
    others: Any = dict(parameters) if isinstance(parameters, Mapping) else list(parameters)
    if kind == sql_text.TEXT:
        name = b"STDIN" if is_read else b"STDOUT"
        return Copy(
            (data[:start] + name + data[stop:]).decode(),
            others,
            None,
            data[start + 1 : stop - 1].decode().replace("''", "'"),
            is_read,
        )
    try:
        if word in (b"STDIN", b"STDOUT"):
            return Copy(text, others, None, others.popitem()[1] if isinstance(others, dict) else others.pop(), is_read)
        key: Any = len(others) - 1  # of ?
        if word == b":":
            key = data[stop : tokens[position + 1][2]].decode()
            key = key if isinstance(others, dict) else int(key) - 1
        elif kind == sql_text.PARAMETER:
            key = int(word[1:]) - 1
        elif word != b"?":
            return None
        file, others[key] = others[key], None
    except (LookupError, ValueError):
        return None
    return Copy(text, others, key, file, is_read)


async def _run_copy(connection: Connection, copy: Copy) -> int:
    """Returns the number of rows. Raises the errors of COPY."""
    from phantomdb.files.export import appearing
    from phantomdb.frontends.sql.utility.copy import check_file

    file = os.fspath(copy.file) if isinstance(copy.file, os.PathLike) else copy.file
    if not isinstance(file, str):
        check_file(file)
    call = "copy", copy.text, copy.parameters, copy.key
    if copy.is_read:
        answer = await with_upload(connection, [file], lambda number, _: connection.call(*call, number))
        return Copied.of(answer).row_count
    copied = Copied.of(await connection.call(*call, None))
    with appearing(file) if isinstance(file, str) else nullcontext(file) as target:
        await _download(connection, copied.file, target)
    return copied.row_count


# -------------------------------------------------------------------- paths in a text


def names_reader(text: str) -> bool:
    """Whether the text may call read_file() or its like; this needs no parser."""
    return _READER.search(text) is not None


def refuse_readers(text: str, rows: Iterable[object], way: str, instead: str) -> None:
    """Raises FeatureNotSupported if, with one of these rows of parameters, read_file() names a file of the program."""
    if names_reader(text):
        from phantomdb.frontends.sql.given_files import not_sent, read_paths

        if any(read_paths(text, row) for row in rows if isinstance(row, Sequence | Mapping)):
            raise not_sent(way, instead)


def _paths_of(text: str, parameters: Parameters) -> list[tuple[str, bool]]:
    """Returns the path of each file that a text with COPY names, and whether the file is read. Raises SyntaxFailure."""
    from phantomdb.frontends.sql.utility.copy import paths_of

    return paths_of(text, parameters)


async def _run_script(
    connection: Connection, text: str, parameters: Parameters, paths: list[tuple[str, bool]], *, is_alone: bool
) -> Rows:
    """The files that the text reads are sent before it runs, and those that it writes are fetched afterwards."""
    first_uses = dict(reversed(paths))
    read = [path for path, is_read in reversed(first_uses.items()) if is_read]
    written = list({path for path, is_read in paths if not is_read})

    def run(number: int | None, sizes: list[int]) -> Awaitable[Message]:
        return connection.call("script", text, parameters, number, list(zip(read, sizes, strict=True)), written)

    answer = Rows.of(await (with_upload(connection, read, run) if read else run(None, [])))
    if written:
        connection.learn(answer)
        call = connection.number
        try:
            await _fetch_written(connection, written)
        except (ConnectionLost, FileLost):
            if is_alone:
                raise await _file_lost(connection, call) from None
            raise AnswerLost("the text has run, but the server was lost before its files had arrived") from None
    return answer


async def _fetch_written(connection: Connection, paths: list[str]) -> None:
    from phantomdb.files.export import appearing

    written = Written.of(await connection.call("written"))
    for path, size in written.sizes:
        if path not in paths:
            raise CorruptionError(f"the server has sent a file that the text does not name: {path}")
        with appearing(path) as file:
            await download_part(connection, written.file, size, file)
    await connection.call("download", written.file, 1)  # its end, at which the server drops it


async def download_part(connection: Connection, number: int, size: int, file: IO[bytes]) -> None:
    """Writes the next `size` bytes of a download to the file."""
    while size:
        data = Done.of(await connection.call("download", number, min(size, PIECE_BYTES))).value
        await connection.driver.slowly(file.write, data)
        size -= len(data)


# -------------------------------------------------------------------- pieces


async def call_in_bulk(connection: Connection, *call: object) -> Message:
    """Connection.call() for many rows or documents, which are uploaded if they do not fit into a message."""
    with suppress(CallTooLarge):
        return await connection.call(*call)
    file = io.BytesIO(packed([0, *call]))
    return await with_upload(connection, [file], lambda number, _: connection.call("uploaded", number))


async def with_upload(
    connection: Connection,
    files: Sequence[File],
    use: Callable[[int, list[int]], Awaitable[T]],
    report: Report | None = None,
) -> T:
    """Uploads the files as one, and passes its number and their sizes to `use`. Starts again if the server was lost
    meanwhile, and the files can be read again."""
    starts = [(file, file.tell()) for file in files if not isinstance(file, str) and _is_seekable(file)]
    is_repeatable = all(os.path.isfile(file) if isinstance(file, str) else _is_seekable(file) for file in files)
    for _ in range(TRIES if is_repeatable else 1):
        for file, start in starts:
            file.seek(start)
        try:
            return await use(*await _upload(connection, files, report))
        except FileLost:
            continue
    raise ConnectionLost("the server was lost during the upload of a file, and nothing was done")


def _is_seekable(file: IO[bytes]) -> bool:
    return hasattr(file, "seekable") and file.seekable()


def _opened(file: File) -> AbstractContextManager[IO[bytes]]:
    from phantomdb.files.files import opened

    return opened(file) if isinstance(file, str) else nullcontext(file)


async def _upload(connection: Connection, files: Sequence[File], report: Report | None) -> tuple[int, list[int]]:
    number, sizes = None, []
    try:
        for file in files:
            with _opened(file) as source:
                sizes.append(0)
                while (data := await connection.driver.slowly(source.read, _piece_bytes(connection))) or number is None:
                    number = Done.of(await connection.call("upload", number, data)).value
                    sizes[-1] += len(data)
                    if report is not None:
                        report(sum(sizes))
    except BaseException:
        if number is not None:
            connection.post("download", number, 1)  # at a file's end, this has the server drop it
        raise
    assert number is not None
    return number, sizes


def _piece_bytes(connection: Connection) -> int:
    transport = connection.transport
    return PIECE_BYTES if transport is None else min(PIECE_BYTES, transport.message_bytes_max // 2)


async def _file_lost(connection: Connection, call: int) -> Exception:
    """The error for a file that did not arrive. Its query may have written, and must not be run again then."""
    if await connection.has_committed(call):
        return AnswerLost("the statement has run, but the server was lost before its file had arrived")
    return ConnectionLost("the server was lost before the file had arrived")


async def _download(connection: Connection, number: int | None, file: IO[bytes]) -> None:
    """Fetches the file that the last call has made."""
    call = connection.number
    while True:
        try:
            data = Done.of(await connection.call("download", number, PIECE_BYTES)).value
        except (ConnectionLost, FileLost):
            raise await _file_lost(connection, call) from None
        await connection.driver.slowly(file.write, data)
        if len(data) < PIECE_BYTES:
            return


# -------------------------------------------------------------------- import and export


async def import_(
    connection: Connection, file: IO[bytes], job: importing.Import, report: Report | None = None
) -> importing.Done:
    """Like `phantomdb import`; sets job.name to the table's actual name."""
    from phantomdb.files import importing

    started = time.perf_counter()
    dialect = {name: value for name, value in asdict(job.form).items() if value is not None}  # as older servers take it
    sent = asdict(job) | {"path": "", "form": dialect, "name": [job.name.schema or "", job.name.name]}
    answer: Any = Imported.of(
        await with_upload(connection, [file], lambda number, _: connection.call("import", number, sent), report)
    )
    job.name = type(job.name)(*answer.table)
    return importing.Done(
        answer.row_count,
        file.tell(),
        time.perf_counter() - started,
        answer.refused,
        answer.created,
        answer.notes,
        answer.shown,
    )


async def export(connection: Connection, what: str, file: IO[bytes], file_format: FileFormat) -> int:
    """Writes the rows of a table or a query, and returns their number."""
    refuse_readers(what, [()], "an export", "use COPY (query) TO 'path'")
    copied = Copied.of(await connection.call("export", what, asdict(file_format)))
    await _download(connection, copied.file, file)
    return copied.row_count
