"""Files that a statement reads like tables, without storing them: read_file()."""

from __future__ import annotations

import os
import weakref
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from typing import IO

from phantomdb.core.support.stopping import check
from phantomdb.files.detection.source import opened_source
from phantomdb.files.formats import columnar
from phantomdb.query.errors import BadFileFormat
from phantomdb.query.loading.column_names import names_of_columns
from phantomdb.query.loading.formats import Dialect
from phantomdb.query.loading.queried import Frame, projected
from phantomdb.query.loading.values import Batch

FILE_ROW_BYTES = 20  # assumed, for an estimate of the rows of a file


def file_frame(file: str | IO[bytes], name: str, dialect: Dialect, folder: str | None) -> Frame:
    """A file whose format is detected. It is read in full for its types, unless it states them, and then by each scan.
    `folder`: for temporary files, which last as long as the frame. Raises the errors of an import."""
    with ExitStack() as stack:
        source = stack.enter_context(opened_source(file, dialect, name=name, option=_option, folder=folder))
        if not source.names:
            raise BadFileFormat(f"{name} is empty: no columns can be found in it")
        types = source.look(lambda _bytes: check())

        def read(positions: Sequence[int]) -> Iterator[Batch]:
            if source.kind not in ("parquet", "arrow"):
                return (projected(batch, positions) for batch in source.batches())
            names = [source.names[position] for position in positions or (0,)]
            return columnar.batches(source.path, source.kind, names, is_named=True)[1]

        estimated_rows = 1 + os.path.getsize(source.path) // FILE_ROW_BYTES
        frame = Frame(names_of_columns(source.names), types, estimated_rows, read, source.notes)
        weakref.finalize(frame, stack.pop_all().close)
    return frame


def _option(name: str, value: str) -> str:
    """An option as read_file() takes it."""
    if name == "header":
        return f"header => {str(value == 'yes').lower()}"
    if name == "type":
        return f"a table with the column {value.replace('=', ' ')}, and COPY"
    label = {"null": '"null"', "format": "kind"}.get(name, name)
    return f"skip => {value}" if name == "skip" else f"{label} => '{value}'"
