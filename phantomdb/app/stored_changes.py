"""How a handler's changes are kept in job.queue (docs/formats.md), and the view on_change.failure of these rows.

JSON alone would lose the types of the values, and the table may have other columns by the time of a retry. So a change
is kept with its own types, encoded as the protocol sends both.
"""

from __future__ import annotations

import logging
from hashlib import blake2b
from typing import TYPE_CHECKING

from phantomdb.core.errors import CorruptionError
from phantomdb.protocol.types import type_of_wire, type_to_wire
from phantomdb.protocol.values import packed, unpacked
from phantomdb.query.errors import DependentObjects, FeatureNotSupported
from phantomdb.query.tables.changes import RowBatch, RowChange, converted, key_types
from phantomdb.query.values.outputs import document_rows, python_rows_of_documents

if TYPE_CHECKING:
    from phantomdb.embedded.context import Row
    from phantomdb.embedded.session_transactions import SessionTransaction
    from phantomdb.embedded.sessions import ProgramSession

FORMAT = 1
ALL_ROWS = b""  # the row_key of TRUNCATE and the like
VIEW = """CREATE SCHEMA IF NOT EXISTS on_change;
    CREATE VIEW on_change.failure WITH (security_invoker) AS
        SELECT name AS consumer, failed_at, attempts, error, arguments AS change FROM job.queue
        WHERE failed_at IS NOT NULL AND name IN (SELECT name FROM job.definition WHERE is_handler);
    ALTER VIEW on_change.failure ALTER failed_at SET DEFAULT now()"""  # a leader of 0.4.0 inserts here
# In 0.4.0 it was a table.
TAKE_OVER = """ALTER TABLE on_change.failure RENAME TO old_failure;
    INSERT INTO job.definition SELECT DISTINCT consumer, true FROM on_change.old_failure ON CONFLICT DO NOTHING;
    INSERT INTO job.queue (name, arguments, run_at, attempts, failed_at, error)
        SELECT consumer, change, failed_at, attempts, failed_at, error FROM on_change.old_failure ORDER BY failed_at"""
log = logging.getLogger("phantomdb.app")


def define_view(session: ProgramSession) -> None:
    def define(transaction: SessionTransaction) -> None:
        kind = session.sql("SELECT relkind FROM pg_class WHERE oid = to_regclass('on_change.failure')").scalar()
        if kind == "r":
            session.sql(TAKE_OVER)
            try:
                with transaction.savepoint():
                    session.sql("DROP TABLE on_change.old_failure")
            except DependentObjects as error:
                log.warning("on_change.failure is now a view; point to it what uses on_change.old_failure: %s", error)
        if kind != "v":
            session.sql(VIEW)

    session.run(define)


def row_key(table: str, change: RowChange) -> bytes:
    """The same for all changes of a row."""
    if change.key is None:
        return ALL_ROWS
    return blake2b(packed([table, _portable(change).key]), digest_size=16).digest()


def packed_values(change: RowChange) -> bytes:
    table, key, old, new = _portable(change)
    names, types = [column.name for column in table.columns], [column.type for column in table.columns]
    wire_types = [list(map(type_to_wire, some)) for some in (key_types(table), types)]
    return packed([FORMAT, names, *wire_types, key, old, new])


def unpacked_values(data: bytes | None) -> tuple[tuple[object, ...] | None, Row | None, Row | None]:
    """The key, the old and the new row, as a handler gets them. Raises CorruptionError or FeatureNotSupported."""
    if data is None:
        raise FeatureNotSupported("only the JSON of this change is stored, as by 0.4.0; handle it by hand")
    match unpacked(data):
        case [int(number), names, types_of_key, types, key, old, new] if number == FORMAT:
            rows = [_in_python(row, types) for row in (old, new)]
            old, new = (None if row is None else dict(zip(names, row, strict=True)) for row in rows)
            return _in_python(key, types_of_key), old, new
    raise CorruptionError("this release cannot read the row_values of the change")


def _portable(change: RowChange) -> RowChange:
    return converted(RowBatch(0, (change,)), document_rows).changes[0]


def _in_python(values: list[object] | None, types: list[list[object]]) -> tuple[object, ...] | None:
    if values is None:
        return None
    convert = python_rows_of_documents(list(map(type_of_wire, types)))
    return tuple(values) if convert is None else convert(tuple(values), None)
