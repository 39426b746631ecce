"""Prepared statements. The server keeps nothing for them: the handle holds the text, and the parameters once they are
bound. It is not sealed, since it says only what its client could ask for anyway."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

import msgspec
import pyarrow as pa

from phantomdb.core.errors import InvalidArgument
from phantomdb.frontends.flight import messages
from phantomdb.frontends.flight.batches import checked, schema_of
from phantomdb.frontends.sql import descriptions
from phantomdb.frontends.sql.syntax.parse import Statement, split
from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.values import Interval

if TYPE_CHECKING:
    from phantomdb.frontends.flight.calls import Call
    from phantomdb.frontends.sql.parameters import Parameters
    from phantomdb.query.sessions.session import Session

# They would change a session that ends with their call.
_OF_SESSIONS = {"VariableSetStmt": "SET", "PrepareStmt": "PREPARE", "ListenStmt": "LISTEN"}


class Request(msgspec.Struct, frozen=True):
    """A text to run. `parameters`: an Arrow stream, or nothing."""

    text: str
    transaction: bytes = b""
    parameters: bytes = b""

    @property
    def handle(self) -> bytes:
        return msgspec.msgpack.encode(self)

    @classmethod
    def of_handle(cls, handle: bytes) -> Request:
        """Raises InvalidArgument."""
        try:
            return msgspec.msgpack.decode(handle, type=cls)
        except ValueError:
            raise InvalidArgument("this is no handle of a prepared statement") from None


def only_statement(session: Session, text: str) -> Statement | None:
    """Returns the statement of a text; None unless there is exactly one. Raises FeatureNotSupported if the statement
    would have no effect."""
    statements = split(text)
    if len(statements) != 1:
        return None
    (statement,) = statements
    if not session.in_transaction:
        relation = statement.node.get("CreateStmt", {}).get("relation", {})
        if what := "a temporary table" if relation.get("relpersistence") == "t" else _OF_SESSIONS.get(statement.kind):
            raise FeatureNotSupported(f"{what} needs a transaction here: outside of one, each call has its own session")
    return statement


def prepare(call: Call, request: Request) -> bytes:
    """The answer to CreatePreparedStatement. It has no schemas for several statements, or parameters with names. Raises
    the errors of binding."""
    schemas = {}
    with call.session(request.transaction) as session:
        sql, statement = session.frontend("sql"), only_statement(session, request.text)
        if statement is not None and not any(isinstance(key, str) for key in statement.parameters):
            types = descriptions.parameters_of(sql, statement, (), takes_marks=True)
            columns = descriptions.describe(sql, statement, types).columns or ((), ())
            schemas = {
                "dataset_schema": schema_of(*columns),
                "parameter_schema": schema_of([f"${number + 1}" for number in range(len(types))], types),
            }
    return messages.pack(
        "ActionCreatePreparedStatementResult",
        prepared_statement_handle=request.handle,
        **{name: bytes(schema.serialize()) for name, schema in schemas.items()},
    )


def stream_of(schema: pa.Schema, batches: Iterable[pa.RecordBatch]) -> bytes:
    """Encodes batches as an Arrow stream, for Request.parameters."""
    sink = pa.BufferOutputStream()
    with pa.ipc.new_stream(sink, schema) as writer:
        for batch in batches:
            writer.write_batch(batch)
    return bytes(sink.getvalue()) if len(schema) else b""


def rows_of(stream: bytes, statement: Statement | None) -> list[Parameters]:
    """The parameters of each run; by name, if the statement has :name. Raises InvalidArgument."""
    if not stream:
        return [()]
    is_named = statement is not None and any(isinstance(key, str) for key in statement.parameters)
    rows: list[Parameters] = []
    try:
        for batch in checked(pa.ipc.open_stream(stream)):
            names, some = batch.schema.names, zip(*map(_values, batch.columns), strict=True)
            rows += [dict(zip(names, row, strict=True)) for row in some] if is_named else some
    except (pa.ArrowException, OSError, ValueError, OverflowError) as error:
        raise InvalidArgument(f"the parameters cannot be read: {error}") from None
    return rows


def row_of(stream: bytes, statement: Statement | None) -> Parameters:
    """Raises InvalidArgument and FeatureNotSupported."""
    rows = rows_of(stream, statement)
    if len(rows) != 1:
        raise FeatureNotSupported(f"a query takes one row of parameters, not {len(rows)}; an update takes any number")
    return rows[0]


def _values(column: pa.Array) -> list[object]:
    if pa.types.is_timestamp(column.type):  # nanoseconds would give objects of pandas
        column = column.cast(pa.timestamp("us", column.type.tz), safe=column.type.unit != "ns")
    return [
        Interval(value.months, value.days, value.nanoseconds // 1000) if isinstance(value, pa.MonthDayNano) else value
        for value in column.to_pylist()
    ]
