"""Updates, and the ingestion of Arrow data. Each call changes all that it is to change, or nothing."""

from __future__ import annotations

import tempfile
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, nullcontext
from typing import IO, TYPE_CHECKING

import pyarrow as pa

from phantomdb.core.errors import InvalidArgument, LimitExceeded
from phantomdb.frontends.flight import messages, transactions
from phantomdb.frontends.flight.batches import checked
from phantomdb.frontends.flight.prepared import Request, only_statement, rows_of
from phantomdb.frontends.sql.syntax.parse import CHANGES
from phantomdb.query.errors import DuplicateTable, FeatureNotSupported, InsufficientPrivilege, UndefinedTable
from phantomdb.query.loading.load import column_definitions, load
from phantomdb.query.loading.names import Name
from phantomdb.query.roles import Role

if TYPE_CHECKING:
    from phantomdb.frontends.flight.calls import Call
    from phantomdb.query.sessions.session import Session

MEMORY_BYTES = 8 << 20  # of an upload; more goes to a temporary file


def update(call: Call, request: Request) -> int:
    """The number of changed rows, or -1. Raises the errors of the statement."""
    with call.session(request.transaction) as session:
        sql, statement = session.frontend("sql"), only_statement(session, request.text)
        rows = rows_of(request.parameters, statement)
        if len(rows) == 1:
            return int(sql.execute(request.text, rows[0]).row_count)
        if statement is not None and statement.kind in CHANGES:
            return int(sql.execute_many(request.text, rows))
        with _atomic(session):
            for row in rows:
                sql.execute(request.text, row)
        return -1


@contextmanager
def _atomic(session: Session) -> Iterator[None]:
    """Runs the block in the open transaction, or in one of its own. After an error the call's session is closed, which
    rolls back."""
    if is_alone := not session.in_transaction:
        session.begin()
    with session.failing():
        yield
    if is_alone:
        session.commit()


def limited(call: Call, batches: Iterable[pa.RecordBatch], most_bytes: int) -> Iterator[pa.RecordBatch]:
    """The batches of an upload. Raises LimitExceeded, InvalidArgument and StatementCancelled."""
    total = 0
    for batch in checked(batches):
        call.cancellation.check()
        call.require_size(batch.nbytes)
        if (total := total + batch.nbytes) > most_bytes:
            raise LimitExceeded(f"this call may send at most {most_bytes:,} bytes")
        yield batch


@contextmanager
def received(
    call: Call, command: messages.Message, schema: pa.Schema, batches: Iterable[pa.RecordBatch]
) -> Iterator[IO[bytes]]:
    """The data of an ingestion, as a stream. It is read first, so a slow client holds no admission slot or lock."""
    if call.host.role is Role.READER:
        raise InsufficientPrivilege("the role reader may not change rows")
    if command.temporary or command.options:
        raise FeatureNotSupported(
            "ingestion into a temporary table is not supported"
            if command.temporary
            else f'the option "{command.options[0].key}" of ingestion is not supported'
        )
    host = call.host
    with (
        host.transactions.use(command.transaction_id),  # it must not run out meanwhile
        tempfile.SpooledTemporaryFile(MEMORY_BYTES, dir=host.store.options.temporary_folder) as file,
    ):
        with pa.ipc.new_stream(file, schema) as writer:
            for batch in limited(call, batches, host.limits.file_bytes):
                writer.write_batch(batch)
        file.seek(0)
        yield file


def ingest(call: Call, command: messages.Message, file: IO[bytes]) -> int:
    """The number of rows. Raises the errors of CREATE TABLE and of INSERT."""
    if not command.transaction_id:
        call.database = command.catalog or call.database
        with call.session() as session:
            return _ingest(session, command, file)
    with transactions.use(call.host, command.transaction_id) as transaction, transaction.session.failing():
        count = _ingest(transaction.session, command, file)
        transaction.ingested += count
        return count


def _ingest(session: Session, command: messages.Message, file: IO[bytes]) -> int:
    options, schema, catalog = command.table_definition_options, command.schema or "public", session.catalog
    if command.catalog not in ("", session.name) or not command.table:
        raise InvalidArgument(f'the ingestion needs a table in the database "{session.name}"')
    database = catalog.database(session.name)
    namespace = None if database is None else catalog.schema(database.id, schema)
    exists = namespace is not None and catalog.find([namespace.id], command.table) is not None
    if exists and options.if_exists not in (messages.APPEND, messages.REPLACE):
        raise DuplicateTable(f'relation "{command.table}" already exists')
    if not exists and options.if_not_exist != messages.CREATE_MISSING:
        raise UndefinedTable(f'relation "{command.table}" does not exist')
    data, sql = pa.ipc.open_stream(file), session.frontend("sql")
    name = Name(schema, command.table)
    creates = not exists or options.if_exists == messages.REPLACE
    with _atomic(session) if creates else nullcontext():  # a load by itself has faster ways
        if creates:
            if exists:
                sql.execute(f"DROP TABLE {name}")
            sql.execute(f"CREATE TABLE IF NOT EXISTS {name} ({column_definitions(data)})")
        return load(session, command.table, data, schema=schema)
