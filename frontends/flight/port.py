"""The port of Flight SQL. gRPC owns its socket and threads."""

from __future__ import annotations

import json
import queue
import threading
import weakref
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from typing import TYPE_CHECKING, Any

import msgspec
import pyarrow as pa
from pyarrow import flight

from phantomdb.core.errors import GroupUnavailable, InvalidArgument, NotLeader, PhantomError
from phantomdb.core.support.stopping import waiting
from phantomdb.frontends.flight import changes, messages, metadata, prepared, queries, transactions
from phantomdb.frontends.flight.calls import Call
from phantomdb.frontends.flight.prepared import Request
from phantomdb.frontends.flight.tickets import GroupSlice, Held, Slice
from phantomdb.frontends.flight.tokens import Connections, Token, key_of
from phantomdb.frontends.flight.transactions import LOOK_S
from phantomdb.query.errors import (
    FeatureNotSupported,
    InsufficientPrivilege,
    StatementCancelled,
    StatementTimeout,
)
from phantomdb.query.sqlstates import sqlstate_of

if TYPE_CHECKING:
    from phantomdb.query.frontends.rpc import Address, LogIn, RpcHost

Context = Any  # flight.ServerCallContext, which is valid until its call has ended
CLOSING_S = 2.0  # for gRPC to stop; it would wait for ever for a client that does not read
BATCHES_AHEAD = 2
PARAMETERS_BYTES = 256 << 20  # of one call; they are kept in memory
MESSAGE_BYTES = 700  # of an error
CLOSED = 1  # CloseSessionResult.status
_ACTIONS = ("BeginTransaction", "EndTransaction", "CreatePreparedStatement", "ClosePreparedStatement", "CloseSession")
# None is CANCELLED, which pyarrow's client turns into a KeyboardInterrupt.
_STATUSES = {
    "unauthorized": flight.FlightUnauthenticatedError,
    InsufficientPrivilege.code: flight.FlightUnauthorizedError,
    StatementTimeout.code: flight.FlightTimedOutError,
    **dict.fromkeys(
        ("overloaded", "connection_lost", NotLeader.code, GroupUnavailable.code), flight.FlightUnavailableError
    ),
}


@contextmanager
def _as_status() -> Iterator[None]:
    """pyarrow would send the traceback of any other exception to the client."""
    try:
        yield
    except Exception as raised:  # noqa: BLE001 - the host has logged what is not ours
        error = raised if isinstance(raised, PhantomError) else PhantomError("internal error; see the server's log")
        facts = {"code": error.code, "sqlstate": sqlstate_of(error), "retry": error.retry}
        status = _STATUSES.get(error.code, flight.FlightServerError)
        if status is flight.FlightUnavailableError and error.is_partly_committed:  # gRPC's clients repeat such calls
            status = flight.FlightServerError
        # The message travels in a header, three times over, and gRPC drops those beyond 8 KiB.
        message = str(error).encode(errors="replace")[:MESSAGE_BYTES].decode(errors="ignore")
        raise status(f"{message} ({facts['code']}, SQLSTATE {facts['sqlstate']})", json.dumps(facts).encode()) from None


class _Headers(flight.ServerMiddleware):  # type: ignore[misc]
    """The headers of one call. A login by password gets the key back, as the token for its further calls."""

    def __init__(self, headers: Mapping[str, Sequence[str | bytes]]) -> None:
        self.values = {name: values[0] for name, values in headers.items() if isinstance(values[0], str)}

    def sending_headers(self) -> dict[str, str]:
        is_login = self.values.get("authorization", "").lower().startswith("basic ")
        return {"authorization": Token(key_of(self.values)).header} if is_login else {}


class _HeaderReader(flight.ServerMiddlewareFactory):  # type: ignore[misc]
    def start_call(self, _info: object, headers: Mapping[str, Sequence[str | bytes]]) -> _Headers:
        return _Headers(headers)


class _Handshake(flight.ServerAuthHandler):  # type: ignore[misc]
    """Accepts every handshake, which grants nothing: each call is checked by its own header."""

    def authenticate(self, _outgoing: object, _incoming: object) -> None:
        pass

    def is_valid(self, _token: bytes) -> bytes:
        return b""


class FlightPort(flight.FlightServerBase):  # type: ignore[misc]
    """Listens and answers at once."""

    def __init__(self, address: Address, tls: tuple[bytes, bytes] | None, log_in: LogIn) -> None:
        self._log_in, self._connections, self._ip = log_in, Connections(), address[0]
        self.scheme = "grpc" if tls is None else "grpc+tls"
        super().__init__(
            f"{self.scheme}://{_bracketed(self._ip)}:{address[1]}",
            _Handshake(),
            None if tls is None else [tls],
            middleware={"headers": _HeaderReader()},
        )

    def close(self) -> None:
        for reference in weakref.getweakrefs(self):  # pyarrow would wait for gRPC again when the process ends
            if isinstance(finalizer := reference.__callback__, weakref.finalize):
                finalizer.atexit = False
        stopping = threading.Thread(target=self.shutdown, name="phantomdb-flight-end", daemon=True)
        stopping.start()
        stopping.join(CLOSING_S)

    def _open(self, context: Context, size: int) -> Call:
        headers = context.get_middleware("headers").values
        host = self._log_in(key_of(headers), _address_of(context.peer()), (self._ip, self.port))
        call = Call(host, headers, self._connections)
        try:
            call.require_size(size)
        except BaseException:
            call.close()
            raise
        return call

    @contextmanager
    def _call(self, context: Context, size: int) -> Iterator[tuple[Call, Callable[..., Any]]]:
        """The call, and a function like Call.start() that waits for the result."""
        with _as_status(), closing(self._open(context, size)) as call:
            yield call, lambda *request: call.result_of(call.start(*request), context.is_cancelled)

    # ---------------------------------------------------------------- queries

    def get_flight_info(self, context: Context, descriptor: flight.FlightDescriptor) -> flight.FlightInfo:
        with self._call(context, len(descriptor.command or b"")) as (call, run):
            name, command = messages.unpack(descriptor.command or b"")
            if call.is_adbc and not call.token.connection:
                _record_transaction(context, call, call.token.transaction)
            if name in metadata.COMMANDS:
                answer = run("metadata", lambda: queries.held(call, lambda: (_described(call, name, command), -1)))
            else:
                request = _request(call, name, command, "Query")
                answer = run("query", lambda: queries.answer(call, request), "statement", request.transaction)
            nodes = call.host.nodes()
            endpoints = [
                flight.FlightEndpoint(call.seal.close(ticket), _locations(call.host, nodes, ticket, at))
                for at, ticket in enumerate(answer.tickets)
            ]
            return flight.FlightInfo(answer.schema, descriptor, endpoints, answer.row_count, -1)

    # There is no get_schema(): pyarrow sends its errors with a traceback. A prepared statement has its schema.

    def do_get(self, context: Context, ticket: flight.Ticket) -> flight.GeneratorStream:
        items = self._items(context, ticket.ticket)
        return flight.GeneratorStream(next(items), items)

    def _items(self, context: Context, sealed: bytes) -> Iterator[pa.Schema | pa.RecordBatch]:
        """The schema, and then the batches, which a thread of the pool computes a little ahead."""
        ready: queue.SimpleQueue[pa.Schema | pa.RecordBatch | None] = queue.SimpleQueue()
        room = threading.Semaphore(BATCHES_AHEAD)
        with _as_status(), closing(self._open(context, 0)) as call:

            def give(item: pa.Schema | pa.RecordBatch) -> None:
                call.cancellation.check()
                if not room.acquire(blocking=False):
                    with waiting():
                        while not room.acquire(timeout=LOOK_S):
                            call.cancellation.check()
                ready.put(item)

            future = call.start("read", lambda: queries.read(call, call.seal.open(sealed), give))
            future.add_done_callback(lambda _: ready.put(None))
            try:
                while True:
                    with suppress(queue.Empty):
                        if (item := ready.get(timeout=LOOK_S)) is None:
                            break
                        room.release()
                        yield item
                    if context.is_cancelled():
                        call.cancellation.cancel()
                future.result()
            finally:
                call.cancellation.cancel()

    # ---------------------------------------------------------------- changes

    def do_put(
        self,
        context: Context,
        descriptor: flight.FlightDescriptor,
        reader: flight.MetadataRecordBatchReader,
        writer: flight.FlightMetadataWriter,
    ) -> None:
        with self._call(context, len(descriptor.command or b"")) as (call, run):
            name, command = messages.unpack(descriptor.command or b"")
            if name == "CommandStatementIngest":
                command.transaction_id = call.transaction_for(command.transaction_id)
                with changes.received(call, command, reader.schema, _batches(context, reader)) as file:
                    count = run(
                        "ingest", lambda: changes.ingest(call, command, file), "transfer", command.transaction_id
                    )
            else:
                binds = name == "CommandPreparedStatementQuery"
                request = _request(call, name, command, "Query" if binds else "Update")
                if name != "CommandStatementUpdate":
                    request = msgspec.structs.replace(
                        request,
                        parameters=prepared.stream_of(
                            reader.schema, changes.limited(call, _batches(context, reader), PARAMETERS_BYTES)
                        ),
                    )
                if binds:
                    writer.write(
                        messages.encode("DoPutPreparedStatementResult", prepared_statement_handle=request.handle)
                    )
                    return
                count = run("update", lambda: changes.update(call, request), "statement", request.transaction)
            writer.write(messages.encode("DoPutUpdateResult", record_count=count))

    # ---------------------------------------------------------------- actions

    def list_actions(self, context: Context) -> list[tuple[str, str]]:
        with self._call(context, 0):
            return [(name, "") for name in _ACTIONS]

    def do_action(self, context: Context, action: flight.Action) -> list[bytes]:
        with self._call(context, action.body.size) as (call, run):
            if action.type not in _ACTIONS:
                raise FeatureNotSupported(f"the action {action.type[:100]} is not supported")
            if action.type == "CloseSession":
                run("end", lambda: transactions.end(call, call.transaction_for(b""), messages.ROLLBACK), "control")
                return [messages.encode("CloseSessionResult", status=CLOSED)]
            name, command = messages.unpack(action.body.to_pybytes())
            if name != f"Action{action.type}Request":
                raise InvalidArgument(f"{name} does not belong to the action {action.type}")
            if action.type == "BeginTransaction":
                begun = run("begin", lambda: transactions.begin(call), "control")
                _record_transaction(context, call, begun)
                return [messages.pack("ActionBeginTransactionResult", transaction_id=begun)]
            if action.type == "EndTransaction":
                run(
                    "end",
                    lambda: transactions.end(call, command.transaction_id, command.action),
                    "transfer",
                    command.transaction_id,
                )
                _record_transaction(context, call, b"")
            elif action.type == "CreatePreparedStatement":
                request = Request(command.query, command.transaction_id)
                return [run("prepare", lambda: prepared.prepare(call, request), "statement", request.transaction)]
            return []


def _record_transaction(context: Context, call: Call, transaction: bytes) -> None:
    """Notes the transaction that a connection of ADBC's driver is in from now on, and sends its next token."""
    if call.is_adbc:
        context.add_header("authorization", call.connections.record(call.token, transaction).header)


def _address_of(peer: str) -> Address:
    """`peer` is gRPC's name for the other end, such as ipv4:127.0.0.1:5000."""
    host, _, port = peer.partition(":")[2].rpartition(":")
    return host.replace("%5B", "").replace("%5D", "").strip("[]"), int(port)


def _bracketed(host: str) -> str:
    return f"[{host}]" if ":" in host else host


def _request(call: Call, name: str, command: messages.Message, kind: str) -> Request:
    """Returns the request that a command of the kind "Query" or "Update" makes. Raises InvalidArgument for another
    command."""
    if name == f"CommandStatement{kind}":
        return Request(command.query, command.transaction_id)
    if name != f"CommandPreparedStatement{kind}":
        raise InvalidArgument(f"{name} does not belong to this call")
    request = Request.of_handle(command.prepared_statement_handle)
    return msgspec.structs.replace(request, transaction=call.transaction_for(request.transaction))


def _described(call: Call, name: str, command: messages.Message) -> pa.Table:
    with call.session() as session:
        return metadata.COMMANDS[name](session, command)


def _batches(context: Context, reader: flight.MetadataRecordBatchReader) -> Iterator[pa.RecordBatch]:
    """To the reader, an upload that broke off looks like one that is complete."""
    yield from (chunk.data for chunk in reader if chunk.data is not None)
    if context.is_cancelled():
        raise StatementCancelled("the client is gone")


def _locations(host: RpcHost, nodes: dict[int, str], ticket: Held | Slice, position: int) -> list[str]:
    """A group's partition has that group's leader first, and any other partition another node than the one before it.
    All other nodes follow, in case the first is lost."""
    if not isinstance(ticket, Slice) or not nodes:
        return []
    urls, first = list(nodes.values()), position % len(nodes)
    if isinstance(ticket, GroupSlice):
        hash_slot = (ticket.hash_slots & -ticket.hash_slots).bit_length() - 1  # the group's first
        if (leader := nodes.get(host.leader(hash_slot))) is not None:
            first = urls.index(leader)
    return urls[first:] + urls[:first]
