"""Rows to a file: text and CSV as PostgreSQL writes them, JSON lines, Parquet, Arrow.

The file appears atomically: it is written under another name in the same folder, and then renamed. Rows are fetched in
batches, so the result may be larger than memory.
"""

from __future__ import annotations

import codecs
import os
import re
import shutil
from collections.abc import Callable, Iterable, Iterator, Sized
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from functools import partial
from importlib import import_module
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any, TypeVar

from phantomdb.core.errors import StorageError
from phantomdb.files.files import opened
from phantomdb.query._ext.values.kernels import session_zone
from phantomdb.query._ext.wire import WATCH_ESCAPES, Columns, LineFormat, RowWriter
from phantomdb.query.errors import CharacterNotInRepertoire, FeatureNotSupported, UndefinedColumn
from phantomdb.query.loading.column_names import unique_names
from phantomdb.query.loading.formats import FileFormat
from phantomdb.query.memory.portions import portions, unconverted
from phantomdb.query.plugins.services import service
from phantomdb.query.result import RowStream
from phantomdb.query.values import TEXT
from phantomdb.query.values.json_outputs import json_lines
from phantomdb.query.wire.fields import writer_of
from phantomdb.query.wire.nul_characters import may_hold_nul, require_no_nul

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.query.sessions.session import Session

Rows = TypeVar("Rows", bound=Sized)
BATCH_ROWS = 1000
COLUMN_ROWS = 4096  # of a batch of Arrow's columns, whose bytes are known
PACKED = {".gz": "gzip", ".bz2": "bz2", ".xz": "lzma"}  # the compression module for each suffix
Report = Callable[[int], None]  # rows so far


def export(result: RowStream, path: str, form: FileFormat, report: Report | None = None) -> int:
    """Returns the number of rows. `report` is called from time to time with the rows written so far. May raise
    StorageError, FeatureNotSupported or CharacterNotInRepertoire."""
    with appearing(path) as file:
        return write(result, file, form, report)


@contextmanager
def appearing(path: str) -> Iterator[IO[bytes]]:
    """A file to write to. An existing file is replaced only when the new one is complete. May raise StorageError."""
    is_stream = os.path.dirname(os.path.abspath(path)) in ("/dev", "/dev/fd")  # /dev/shm has ordinary files
    if os.path.exists(path) and (is_stream or not os.path.isfile(path)):
        with opened(path, "wb") as file:  # a pipe, a device, standard output
            yield file
        return
    target = os.path.realpath(path)
    partial = f"{target}.phantomdb-part"
    if os.path.exists(target):  # whoever opens the new file before it has the old one's mode could read on
        with suppress(OSError):  # opened() reports it
            Path(partial).touch(0o600)
    file = opened(partial, "wb", name=path)
    try:
        with file:
            if os.path.exists(target):
                shutil.copymode(target, partial)
            yield file
        os.replace(partial, target)
    except BaseException as error:
        if os.path.exists(partial):
            os.unlink(partial)
        if isinstance(error, OSError) and not isinstance(error, StorageError):
            raise StorageError(str(error.strerror), path=path, errno=error.errno) from None
        raise


def packing(path: str, file: IO[bytes]) -> AbstractContextManager[IO[bytes]]:
    """Wraps `file` in a compressor if the suffix of `path` names one."""
    packer = PACKED.get(os.path.splitext(path)[1].lower())
    if packer is None:
        return nullcontext(file)
    packed: AbstractContextManager[IO[bytes]] = import_module(packer).open(file, "wb")
    return packed


def write(result: RowStream, file: IO[bytes], form: FileFormat, report: Report | None = None) -> int:
    """Writes a result into an open file, as export() does. May raise FeatureNotSupported, CharacterNotInRepertoire, and
    the errors of the file."""
    try:
        return _WRITERS[form.kind](result, file, form, report or _ignore)
    except UnicodeEncodeError:
        raise CharacterNotInRepertoire(f"a character cannot be written in {form.encoding}") from None


def write_named(sql: Any, what: str, file: IO[bytes], file_format: FileFormat, report: Report | None = None) -> int:
    """Calls write() for a table, a collection or a query as the command line names it. `sql`: a SQL session."""
    from phantomdb.query.catalog.objects import Table
    from phantomdb.query.loading.names import as_collection, find, name_of, selection

    match = find(sql.session, name_of(sql.session, what)) if file_format.kind == "jsonl" else None
    if match is not None and isinstance(match[1], Table) and match[1].is_flexible:
        with as_collection(sql.session, match[0]) as name:
            return export_documents(sql.session, name, file, report)
    count: int = sql.stream(selection(sql, what), lambda rows: write(rows, file, file_format, report))
    return count


def export_documents(session: Session, name: str, file: IO[bytes], report: Report | None = None) -> int:
    """Writes a document a line in Extended JSON, as mongoexport does."""
    from bson import json_util

    count = 0
    for count, document in enumerate(service("collections")(session, name).find(), 1):
        file.write(json_util.dumps(document, json_options=json_util.RELAXED_JSON_OPTIONS).encode() + b"\n")
        if report is not None and not count % BATCH_ROWS:
            report(count)
    return count


def _ignore(_count: int) -> None:
    pass


def _batches(result: RowStream, report: Report) -> Iterator[list[tuple[object, ...]]]:
    return _reported(portions(result.fetchmany, BATCH_ROWS), report)


def _for_writer(result: RowStream, report: Report) -> Iterator[list[tuple[object, ...]] | Columns]:
    return _batches(result, report) if (parts := unconverted(result, COLUMN_ROWS)) is None else _reported(parts, report)


def _reported(batches: Iterable[Rows], report: Report) -> Iterator[Rows]:
    count = 0
    for rows in batches:
        yield rows
        count += len(rows)
        report(count)


def _row_writer(result: RowStream, file_format: FileFormat, *, takes_nul: bool) -> RowWriter:
    is_binary = file_format.kind == "binary"
    encoding = file_format.encoding if is_binary else "utf-8"
    return RowWriter(
        [writer_of(type_, is_binary, encoding, file_format.styles) for type_ in result.types],
        session_zone,
        None if takes_nul else bytes([WATCH_ESCAPES * may_hold_nul(type_) for type_ in result.types]),
        partial(require_no_nul, result.names, result.types),
    )


# Spreadsheets would evaluate these as formulas. A leading apostrophe is visible but prevents that. Negative numbers are
# exempt.
_FORMULA = re.compile(rb"[=+@\t\r]|-(?!\d+(\.\d+)?(e[+-]?\d+)?$)", re.IGNORECASE)


def _write_lines(result: RowStream, file: IO[bytes], file_format: FileFormat, report: Report) -> int:
    """Text or CSV. Lines are made in UTF-8, in which no byte of a character looks like a delimiter."""
    names = result.names
    if unknown := set(file_format.force_quote) - {"*", *names}:
        raise UndefinedColumn(f'FORCE_QUOTE column "{min(unknown)}" not referenced by COPY')
    encode = codecs.getincrementalencoder(file_format.encoding)().encode  # it writes a byte order mark once
    is_formula = _FORMULA.match if file_format.is_for_people else None

    def encoded(lines: list[bytes]) -> list[bytes]:
        return lines if file_format.encoding == "utf-8" else [encode(line.decode()) for line in lines]

    if file_format.has_header:
        heading = RowWriter([writer_of(TEXT, False)] * len(names), session_zone)
        file.write(*encoded(heading.bodies([tuple(names)], LineFormat(file_format, bytes(len(names)), is_formula))))
    write_rows = getattr(file, "write_rows", None)  # of PostgreSQL's protocol, which has a message for each
    writer = _row_writer(result, file_format, takes_nul=write_rows is None)
    forced = bytes([not {name, "*"}.isdisjoint(file_format.force_quote) for name in names])
    line_format, count = LineFormat(file_format, forced, is_formula), 0
    for rows in _for_writer(result, report):
        if write_rows is None:
            file.write(*encoded([b"".join(writer.bodies(rows, line_format))]))
        else:
            write_rows(encoded(writer.bodies(rows, line_format)))
        count += len(rows)
    return count


def _write_binary(result: RowStream, file: IO[bytes], file_format: FileFormat, report: Report) -> int:
    from phantomdb.files.formats.binary import HEADER, TRAILER

    writer = _row_writer(result, file_format, takes_nul=False)  # no COPY FROM would read it
    put = getattr(file, "write_rows", file.writelines)
    count, header = 0, HEADER  # clients expect it together with the first row
    for rows in _for_writer(result, report):
        first, *others = writer.bodies(rows)
        put([header + first, *others])
        count, header = count + len(rows), b""
    put([header + TRAILER])
    return count


def _write_json_lines(result: RowStream, file: IO[bytes], _format: FileFormat, report: Report) -> int:
    names, count = unique_names(result.names), 0  # most readers keep only the last duplicate
    for rows in _batches(result, report):
        file.write(json_lines(names, result.types, rows))
        count += len(rows)
    return count


def _write_parquet(result: RowStream, file: IO[bytes], _format: FileFormat, report: Report) -> int:
    from pyarrow import parquet

    return _write_arrow_data(result, "Parquet", lambda schema: parquet.ParquetWriter(file, schema), report)


def _write_arrow(result: RowStream, file: IO[bytes], _format: FileFormat, report: Report) -> int:
    import pyarrow as pa

    return _write_arrow_data(result, "Arrow", lambda schema: pa.ipc.new_file(file, schema), report)


def _write_arrow_stream(result: RowStream, file: IO[bytes], _format: FileFormat, report: Report) -> int:
    import pyarrow as pa

    return _write_arrow_data(result, "Arrow", lambda schema: pa.ipc.new_stream(file, schema), report)


def _write_arrow_data(result: RowStream, kind: str, opened_for: Callable[[pa.Schema], Any], report: Report) -> int:
    import pyarrow as pa

    reader = pa.RecordBatchReader.from_stream(result)
    names, count = unique_names(reader.schema.names), 0
    try:
        with opened_for(
            pa.schema(
                [field.with_name(name) for field, name in zip(reader.schema, names, strict=True)],
                reader.schema.metadata,
            )
        ) as target:
            for batch in reader:
                target.write_batch(batch.rename_columns(names))
                count += batch.num_rows
                report(count)
    except (pa.ArrowNotImplementedError, pa.ArrowInvalid) as error:
        raise FeatureNotSupported(f"{kind} cannot hold this: {error}") from None
    return count


def _write_excel(result: RowStream, file: IO[bytes], _format: FileFormat, report: Report) -> int:
    from phantomdb.files.formats.workbooks import write_sheet

    return write_sheet(result.names, result.types, _batches(result, report), file)


_WRITERS: dict[str, Callable[[RowStream, IO[bytes], FileFormat, Report], int]] = {
    "text": _write_lines,
    "csv": _write_lines,
    "jsonl": _write_json_lines,
    "parquet": _write_parquet,
    "arrow": _write_arrow,
    "arrow stream": _write_arrow_stream,
    "excel": _write_excel,
    "binary": _write_binary,
}
