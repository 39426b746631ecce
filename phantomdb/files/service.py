"""The service "files" (query/loading/files.py), by which COPY and read_file() read and write files."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext
from typing import IO, TYPE_CHECKING

from phantomdb.files import export
from phantomdb.files.arguments import option_of_copy
from phantomdb.files.decoding import advice, in_utf8, require_text
from phantomdb.files.files import nesting_checked, rereadable
from phantomdb.files.formats.batches import batches_of
from phantomdb.query.errors import CharacterNotInRepertoire

if TYPE_CHECKING:
    from phantomdb.query.loading.formats import Dialect, FileFormat
    from phantomdb.query.loading.names import Name
    from phantomdb.query.loading.queried import Frame
    from phantomdb.query.loading.values import Batch
    from phantomdb.query.result import RowStream
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.values import Type


@contextmanager
def readable(file: str | IO[bytes], file_format: FileFormat, folder: str | None) -> Iterator[str]:
    with rereadable(file, folder) as path, nesting_checked():
        if file_format.kind not in ("text", "csv", "jsonl"):
            yield path
        elif file_format.encoding != "utf-8" or file_format.kind == "jsonl":
            with in_utf8(path, file_format.encoding, option_of_copy, folder) as converted:
                yield converted
        else:  # its reader checks the bytes, which spares a pass
            require_text(path, option_of_copy)
            try:
                yield path
            except CharacterNotInRepertoire as error:
                if "invalid byte sequence" in str(error):
                    error.args = (f"{error}: {advice(option_of_copy)}", *error.args[1:])
                raise


def batches(
    path: str, file_format: FileFormat, names: Sequence[str], is_named: bool
) -> tuple[Sequence[str], Iterator[Batch]]:
    return batches_of(path, file_format, names, is_named)


def binary_batches(path: str, names: Sequence[str], types: Sequence[Type], encoding: str) -> Iterator[Batch]:
    from phantomdb.files.formats import binary

    return binary.batches(path, names, types, encoding)


def append(sql: object, path: str, dialect: Dialect, table: Name, columns: Sequence[str]) -> tuple[int, Sequence[str]]:
    from phantomdb.files.importing import Import, Importer, Quiet

    done = Importer(sql, Import(path, dialect, table, "append", columns, caller="copy"), Quiet).run()
    return done.rows, done.notes


def frame(file: str | IO[bytes], name: str, dialect: Dialect, folder: str | None) -> Frame:
    from phantomdb.files.queried import file_frame

    return file_frame(file, name, dialect, folder)


def write(rows: RowStream, file: str | IO[bytes], file_format: FileFormat) -> int:
    return export.export(rows, file, file_format) if isinstance(file, str) else export.write(rows, file, file_format)


def write_documents(session: Session, collection: str, file: str | IO[bytes]) -> int:
    with export.appearing(file) if isinstance(file, str) else nullcontext(file) as target:
        return export.export_documents(session, collection, target)
