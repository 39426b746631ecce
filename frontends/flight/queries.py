"""From a statement to tickets, and from a ticket to rows.

a plain scan                          a Slice for each range of its key, all at one snapshot
what each group can run by itself     a GroupSlice for each group; for a plain scan, also for each range
another query without effects         one Slice; it runs when it is read, on any node, and may be read again
anything else, or in a transaction    runs at once; its result is Held until it is read
"""

from __future__ import annotations

import math
import secrets
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from datetime import datetime
from itertools import pairwise
from typing import TYPE_CHECKING, NamedTuple

import msgspec
import pyarrow as pa

from phantomdb.core.errors import SnapshotTooOld
from phantomdb.core.storage.transactions import KeyTransaction
from phantomdb.frontends.flight import messages
from phantomdb.frontends.flight.batches import batches_of, pieces_of, schema_of
from phantomdb.frontends.flight.calls import Call
from phantomdb.frontends.flight.prepared import Request, only_statement, row_of
from phantomdb.frontends.flight.tickets import GroupSlice, Held, Slice
from phantomdb.frontends.flight.tokens import NAME_BYTES
from phantomdb.query.errors import InsufficientPrivilege, InvalidCursorState
from phantomdb.query.execution.plan_cache import PreparedQuery
from phantomdb.query.planning import slices
from phantomdb.query.plans import plan
from phantomdb.query.values.parameters import own_values

if TYPE_CHECKING:
    from phantomdb.frontends.sql.parameters import Parameters
    from phantomdb.frontends.sql.syntax.parse import Statement
    from phantomdb.query.result import RowStream
    from phantomdb.query.sessions.session import Session

Give = Callable[[pa.Schema | pa.RecordBatch], None]  # takes the schema first
SLICE_ROWS = 250_000  # of the table, unless the client asks for a number of partitions
SLICES, SLICES_MAX = 32, 1000  # the most by default, and on request
TICKETS_BYTES = 2 << 20  # of all tickets of a query, which must fit one message
_EXPIRED = (
    "the snapshot of this ticket is gone: ask for the query again. It is kept while it is read, and then for "
    f"its lease, which the header {messages.LEASE_S} sets"
)


class Answer(NamedTuple):
    schema: pa.Schema
    tickets: list[Held] | list[Slice]
    row_count: int = -1


def answer(call: Call, request: Request) -> Answer:
    """Raises the errors of the statement, and Overloaded."""
    with call.session(request.transaction) as session:
        statement = only_statement(session, request.text)
        parameters = own_values(row_of(request.parameters, statement))
        if not request.transaction and statement and statement.kind == "SelectStmt" and not statement.is_select_into:
            bound = session.frontend("sql").bind(statement, parameters)
            # The columns of a collection depend on which documents a node has seen.
            if not (bound.fields or bound.effects(session.catalog).is_volatile):
                return _sliced(call, session, request, statement, parameters)

        def run() -> tuple[pa.Table | None, int]:
            result = session.frontend("sql").execute_stored(request.text, parameters)
            if not result.has_rows:
                return None, result.row_count
            schema = schema_of(result.names, result.types)
            return pa.Table.from_batches(batches_of(result, schema), schema), -1

        return held(call, run)


def held(call: Call, run: Callable[[], tuple[pa.Table | None, int]]) -> Answer:
    """Keeps the table that `run` returns; without one it returns the number of changed rows. The place is taken first,
    so that a statement which is refused has done nothing."""
    results, lease_s = call.host.results, call.lease_s or call.host.limits.result_lease_s
    with ExitStack() as stack:
        stack.callback(results.reserve())
        table, count = run()
        if table is None:
            return Answer(pa.schema([]), [], count)
        name = secrets.token_bytes(NAME_BYTES)
        results.add(name, table, lease_s, stack.pop_all().close)
        return Answer(table.schema, [Held(name)], table.num_rows)


def _sliced(call: Call, session: Session, request: Request, statement: Statement, parameters: Parameters) -> Answer:
    lease_s = call.lease_s or call.host.limits.result_lease_s
    asked = call.number(messages.PARTITIONS, 1, SLICES_MAX)
    with _reading(session, 0, None) as (snapshot, now):
        query, catalog = session.frontend("sql").bind(statement, parameters).statement, session.catalog
        guarded = session.guarded(query, catalog)  # a refusal comes now, and not with each ticket
        most = TICKETS_BYTES // (len(request.text.encode()) + len(request.parameters))
        parts = _parts(session, query if guarded is None else guarded.statement, int(asked or 0), most)
        table, rights, bounds = slices.sliced_table(query, catalog), session.identity.limited_rights(catalog), []
        if table is not None and (rights is None or rights.sees_all(table)):  # bounds tell of all rows
            count = asked or min(math.ceil(session.engine.statistics.of(table).row_count / SLICE_ROWS), SLICES)
            count = min(int(count), most) // max(1, len(parts))
            bounds = slices.bounds_of(session.engine.tables, table, count) if count > 1 else []
        whole = Slice(
            secrets.token_bytes(NAME_BYTES),
            lease_s,
            not (bounds or parts) and call.lease_s is None,
            call.host.key_id,
            call.database,
            request.text,
            request.parameters,
            snapshot,
            now,
        )
        _keep(call, whole)
    tickets = [
        msgspec.structs.replace(whole, start=start, stop=stop) for start, stop in pairwise([None, *bounds, None])
    ]
    if parts:
        tickets = [
            GroupSlice(**msgspec.structs.asdict(ticket), hash_slots=part) for ticket in tickets for part in parts
        ]
    return Answer(schema_of(query.names, [column.type for column in query.columns]), tickets)


def _parts(session: Session, query: plan.Query, asked: int, most: int) -> list[int]:
    """The hash slots of each part: those of a group, or of several if fewer parts are asked for. A query that reads few
    rows has parts only on request."""
    engine, catalog = session.engine, session.catalog
    if not engine.placement.has_shards:
        return []
    prepared = PreparedQuery(engine, query, catalog)
    if not asked and prepared.row_plan() is not None:
        return []
    groups = engine.placement.parts(prepared.query, catalog)
    count = min(len(groups), asked or most, most)
    return [sum(groups[first::count]) for first in range(count)] if count > 1 else []


@contextmanager
def _reading(session: Session, snapshot: int, now: datetime | None) -> Iterator[tuple[int, datetime]]:
    """The session reads at this snapshot and time; 0 and None are the present."""
    transaction = KeyTransaction(session.engine.store, 0, "snapshot", as_of=snapshot)
    try:
        session.join(transaction)
        rows, session.transaction_state.is_read_only = session.transaction_state.rows, True
        assert rows is not None
        if now is not None:
            rows.now = now
        yield transaction.snapshot_timestamp, rows.now
    finally:
        transaction.rollback()
        session.leave()


def _keep(call: Call, ticket: Slice) -> None:
    """Keeps the versions of the ticket's snapshot on this node, and through it in its cluster."""
    snapshots = call.host.snapshots
    if ticket.lease in snapshots:
        return
    with ExitStack() as stack:
        stack.callback(snapshots.reserve())
        stack.callback(KeyTransaction(call.host.store, 0, "snapshot", as_of=ticket.snapshot).rollback)
        snapshots.add(ticket.lease, ticket.snapshot, ticket.lease_s, stack.pop_all().close)


def read(call: Call, ticket: Held | Slice, give: Give) -> None:
    """Raises the errors of the query, InsufficientPrivilege, InvalidCursorState and SnapshotTooOld."""
    if isinstance(ticket, Held):
        _read_held(call, ticket, give)
        return
    if ticket.holder != call.host.key_id:
        raise InsufficientPrivilege("this ticket was issued to another key")
    call.database, snapshots = ticket.database, call.host.snapshots
    try:
        _keep(call, ticket)
        with snapshots.use(ticket.lease), call.session() as session:
            _read_slice(session, ticket, give)
            if ticket.ends_lease:
                snapshots.end(ticket.lease)
    except SnapshotTooOld:
        if " as of " in " ".join(ticket.text.lower().split()):  # its own timestamp may be meant
            raise
        raise SnapshotTooOld(_EXPIRED) from None


def _read_held(call: Call, ticket: Held, give: Give) -> None:
    results = call.host.results
    with results.use(ticket.lease) as table:
        if not isinstance(table, pa.Table):
            raise InvalidCursorState("the result of this ticket was read, has expired, or is of another key or node")
        results.end(ticket.lease)
        give(table.schema)
        for batch in table.to_batches():
            for piece in pieces_of(batch):
                give(piece)


def _read_slice(session: Session, ticket: Slice, give: Give) -> None:
    sql, statement = session.frontend("sql"), only_statement(session, ticket.text)
    assert statement is not None
    parameters = own_values(row_of(ticket.parameters, statement))
    _require_rights(session, statement, parameters, ticket.snapshot)

    schema: pa.Schema | None = None
    part = slices.Part(ticket.hash_slots, ticket.lease_s) if isinstance(ticket, GroupSlice) else None

    def narrowed(query: plan.Query) -> plan.Query:
        table = slices.sliced_table(query, session.catalog)
        assert table is not None
        return slices.slice_of(query, session.engine.tables.layouts.of(table), ticket.start, ticket.stop)

    def use(rows: RowStream) -> None:
        nonlocal schema
        if schema is None:
            give(schema := schema_of(rows.names, rows.types))
        for batch in batches_of(rows, schema):
            give(batch)

    with _reading(session, ticket.snapshot, ticket.now):
        sql.stream(statement, use, parameters, None if ticket.start is None and ticket.stop is None else narrowed, part)


def _require_rights(session: Session, statement: Statement, parameters: Parameters, snapshot: int) -> None:
    """A snapshot has the grants and policies of its own time, so a ticket must not outlive a change of them."""
    today = session.catalog
    if session.identity.limited_rights(today) is None or (
        then := session.engine.tables.catalogs.as_of(snapshot)
    ).version == (today.version):
        return
    guarded = session.guarded(session.frontend("sql").bind(statement, parameters).statement, today)
    if guarded is not None and any(today.get(number) != then.get(number) for number in guarded.used):
        raise InsufficientPrivilege("a table or role has changed since this ticket was issued: ask for the query again")
