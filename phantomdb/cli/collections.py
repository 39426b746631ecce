"""`phantomdb import | export` of collections: one document per line, in Extended JSON, as mongoexport writes them."""
from __future__ import annotations

import itertools
import time
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any

from phantomdb.cli.output import row_progress
from phantomdb.core.errors import InvalidArgument, LimitExceeded
from phantomdb.core.query.errors import DuplicateTable
from phantomdb.core.query.transfer import json_files
from phantomdb.core.query.transfer.importing import Done, Import
from phantomdb.core.query.transfer.names import Name
from phantomdb.core.query.transfer.recognition import kind_of, recognized
from phantomdb.core.query.transfer.source import option_of_command

if TYPE_CHECKING:
    from collections.abc import Callable

    import phantomdb
    from phantomdb.client.database import RemoteDatabase

    Database = phantomdb.Database | RemoteDatabase

BATCH_ROWS = 1000


def _has(db: Database, name: Name, column: str) -> bool:
    return bool(db.sql("SELECT 1 FROM information_schema.columns WHERE table_schema = ? AND table_name = ? "
                       "AND column_name LIKE ? LIMIT 1", [name.schema, name.name, column]).fetchall())


def is_collection(db: Database, name: Name) -> bool:
    return _has(db, name, r"\_doc") and _has(db, name, r"\_id")


def import_documents(db: Database, job: Import) -> Done | None:
    """None if the file is meant for a table rather than a collection. Raises DuplicateTable, LimitExceeded and the
    errors of insert_many()."""
    if (job.form.kind or kind_of(job.path, job.file_name)) != "jsonl":
        return None
    is_there = is_collection(db, job.name)
    with recognized(job.path, job.file_name, job.form.kind, job.form.encoding, option_of_command) as source:
        if not is_there and (not json_files.is_extended(source.path) or _has(db, job.name, "%")):
            return None
        if is_there and job.mode not in ("append", "replace"):
            raise DuplicateTable(f"collection {job.name} already exists: use --append to add to it, or --replace")
        if job.columns or job.types or job.primary_key:
            raise InvalidArgument("--columns, --type and --primary-key go with tables, and this is a collection")
        size, started = Path(source.path).stat().st_size, time.perf_counter()
        with row_progress("importing", size) as progress:
            documents = json_files.documents(source.path, progress.set_bytes)
            if job.is_trial:
                preview = [[str(document)] for document in itertools.islice(documents, 10)]
                return Done(0, size, 0, [], "", source.notes, [["document"], *preview])
            rows = _insert(db, job, documents, progress.set_rows)
        return Done(rows, size, time.perf_counter() - started, [], "", source.notes)


def _insert(db: Database, job: Import, documents: Any, report: Callable[[int], None]) -> int:
    """All in one transaction, or with --batch in several."""
    count = 0
    size = job.batch_rows or BATCH_ROWS
    transaction: Any = db.transaction()
    try:
        if job.mode == "replace":
            transaction.collection(job.name.name).delete_many({})
        while batch := list(itertools.islice(documents, size)):
            transaction.collection(job.name.name).insert_many(batch)
            count += len(batch)
            report(count)
            if job.batch_rows is not None:
                transaction.commit()
                transaction = db.transaction()
        transaction.commit()
    except LimitExceeded as error:
        transaction.rollback()
        raise LimitExceeded(f"{error}; nothing was imported. Use --batch 10000 to commit in parts") from None
    except BaseException:
        transaction.rollback()
        raise
    return count


def export_documents(db: Database, name: str, file: IO[bytes], report: Callable[[int], None]) -> int:
    from bson import json_util
    count = 0
    for count, document in enumerate(db.collection(name).find(), 1):
        file.write(json_util.dumps(document, json_options=json_util.RELAXED_JSON_OPTIONS).encode() + b"\n")
        if not count % BATCH_ROWS:
            report(count)
    return count
