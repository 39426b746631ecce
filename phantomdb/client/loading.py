"""load(): Arrow data, frames and files of any size."""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import suppress
from typing import IO, TYPE_CHECKING, Any, Unpack

from phantomdb.client import files
from phantomdb.client.connection import Connection
from phantomdb.client.maintenance import value_of
from phantomdb.protocol.errors import AnswerLost

if TYPE_CHECKING:
    from phantomdb.files.arguments import DialectArguments

IN_MEMORY_BYTES = 64 << 20  # of the encoded data; more waits in a temporary file
ONE_CALL_BYTES = 1 << 16  # more is uploaded in pieces
BATCH_BYTES = 16 << 20  # the server holds one batch at a time


async def load(
    connection: Connection,
    /,
    table: str,
    data: object,
    columns: Sequence[str] | None,
    *,
    schema: str | None,
    create: bool,
    **dialect: Unpack[DialectArguments],
) -> int:
    if isinstance(data, str | os.PathLike):
        from phantomdb.files.files import opened
        from phantomdb.files.importing import load_job, loaded_rows

        with opened(os.fspath(data)) as source:
            job = load_job(table, os.fspath(data), columns, schema or "", create, dialect)
            return loaded_rows(await files.import_(connection, source, job))
    import tempfile

    from phantomdb.files.arguments import check_load
    from phantomdb.query.loading.frames import reader_of

    check_load(columns, dialect, is_file=False)
    reader = await connection.driver.slowly(reader_of, data)
    named = None if columns is None else list(columns)
    where = schema or "", create
    with tempfile.SpooledTemporaryFile(IN_MEMORY_BYTES) as file:
        row_count = await connection.driver.slowly(_write, reader, file)
        is_large = file.tell() > ONE_CALL_BYTES
        file.seek(0)
        with suppress(AnswerLost):  # all rows were added, or the error would differ
            if is_large:
                row_count = await files.with_upload(
                    connection, [file], lambda number, _: value_of(connection, "load", table, number, named, *where)
                )
            else:
                row_count = await value_of(connection, "load", table, file.read(), named, *where)
    return row_count


def _write(reader: Any, file: IO[bytes]) -> int:
    """Writes an Arrow stream, and returns the number of rows."""
    import pyarrow as pa

    row_count = 0
    with pa.ipc.new_stream(file, reader.schema) as writer:
        for batch in reader:
            step = max(1, batch.num_rows * BATCH_BYTES // max(1, batch.nbytes))
            for start in range(0, batch.num_rows, step):
                writer.write_batch(batch.slice(start, step))
            row_count += batch.num_rows
    return row_count
