"""The calls of Flight SQL that the data source makes. A client holds no connection, so Spark can send it to its
executors."""

from __future__ import annotations

import json
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import cycle
from pathlib import Path
from typing import IO, TypeVar

import pyarrow as pa
from pyarrow import flight

from phantomdb.core.errors import InvalidArgument
from phantomdb.frontends.flight import messages

T = TypeVar("T")
PATIENCE_S = 60.0  # for a cluster to answer again
PAUSE_S = 0.2
MEMORY_BYTES = 64 << 20  # of a partition; more goes to a temporary file
# A server takes pings every five minutes at most. Without them, a machine that vanishes would hold a task for ever.
_CHANNEL = [("grpc.keepalive_time_ms", 310_000)]


@dataclass(frozen=True)
class Client:
    """Methods raise the FlightError of the server. `headers` has the key."""

    urls: tuple[str, ...]
    headers: Mapping[str, str] = field(repr=False)
    authorities: bytes | None = None  # certificates in PEM

    @classmethod
    def of(cls, options: Mapping[str, str], lease_s: float) -> Client:
        """Raises InvalidArgument and OSError."""
        first, *others = (url.strip() for url in options.get("url", "").split(","))
        urls = (first, *(url if "://" in url else f"{first.partition('://')[0]}://{url}" for url in others))
        if not all(url.startswith(("grpc://", "grpc+tls://")) for url in urls):
            raise InvalidArgument(
                'the option "url" must be grpc://HOST:PORT or grpc+tls://HOST:PORT, with the port of '
                "`phantomdb serve --flight-port`; several have commas between them"
            )
        headers = {
            "authorization": options.get("password") and f"Bearer {options['password'].strip()}",
            messages.DATABASE: options.get("database"),
            messages.PARTITIONS: options.get("partitions"),
            messages.LEASE_S: options.get("lease_s", str(lease_s)),
        }
        certificate = options.get("certificate")
        return cls(
            urls,
            {name: value for name, value in headers.items() if value},
            Path(certificate).read_bytes() if certificate else None,
        )

    def _call(
        self,
        url: str,
        call: Callable[[flight.FlightClient, flight.FlightCallOptions], T],
        more: Mapping[str, str] | None = None,
    ) -> T:
        headers = [(name.encode(), value.encode()) for name, value in {**self.headers, **(more or {})}.items()]
        with flight.FlightClient(url, tls_root_certs=self.authorities, generic_options=_CHANNEL) as connection:
            return call(connection, flight.FlightCallOptions(headers=headers))

    def _anywhere(
        self, call: Callable[[flight.FlightClient, flight.FlightCallOptions], T], first: Sequence[str] = ()
    ) -> tuple[str, T]:
        """Makes a call that may be repeated at one node after the other; returns the node that answered, too. Without
        `first`, the nodes of a ticket, it gives up at once if none can be reached: the URL is wrong, more likely."""
        urls, deadline, is_reached = list(dict.fromkeys([*first, *self.urls])), None, bool(first)
        for url in cycle(urls):
            try:
                return url, self._call(url, call)
            except flight.FlightError as error:
                may_pass = _may_pass(error)
                deadline, is_reached = deadline or time.monotonic() + PATIENCE_S, is_reached or may_pass is not None
                if may_pass is False or (url == urls[-1] and (not is_reached or time.monotonic() > deadline)):
                    raise
            if url == urls[-1]:
                time.sleep(PAUSE_S)
        raise AssertionError

    def _ask(self, name: str, **fields: object) -> tuple[str, messages.Message]:
        action = flight.Action(name, messages.pack(f"Action{name}Request", **fields))
        url, (result,) = self._anywhere(lambda connection, options: list(connection.do_action(action, options)))
        return url, messages.unpack(result.body.to_pybytes())[1]

    # ---------------------------------------------------------------- reading

    def schema(self, query: str) -> pa.Schema:
        _, prepared = self._ask("CreatePreparedStatement", query=query)  # the server keeps nothing for it
        return pa.ipc.read_schema(pa.py_buffer(prepared.dataset_schema))

    def tickets(self, query: str) -> list[tuple[bytes, list[str]]]:
        """Each with the nodes that serve it, the best first."""
        descriptor = _command("CommandStatementQuery", query=query)
        url, info = self._anywhere(lambda connection, options: connection.get_flight_info(descriptor, options))
        return [
            (endpoint.ticket.ticket, [location.uri.decode() for location in endpoint.locations] or [url])
            for endpoint in info.endpoints
        ]

    def read(self, ticket: bytes, nodes: Sequence[str]) -> Iterator[pa.RecordBatch]:
        """No batch is passed on before all have come. Another node may send the rows in another order, so a read that
        breaks off can only begin again."""
        with tempfile.SpooledTemporaryFile(MEMORY_BYTES) as file:

            def fetch(connection: flight.FlightClient, options: flight.FlightCallOptions) -> None:
                stream = connection.do_get(flight.Ticket(ticket), options)
                _spool(file, stream.schema, (chunk.data for chunk in stream))

            self._anywhere(fetch, nodes)
            yield from pa.ipc.open_stream(file)

    # ---------------------------------------------------------------- writing

    def begin(self) -> Transaction:
        url, begun = self._ask("BeginTransaction")
        return Transaction(self, url, begun.transaction_id)


@dataclass(frozen=True)
class Transaction:
    """It lives on the node at `url`. Any process may use it."""

    client: Client
    url: str
    name: bytes

    def _put(self, descriptor: flight.FlightDescriptor, schema: pa.Schema, batches: Iterable[pa.RecordBatch]) -> int:
        def put(connection: flight.FlightClient, options: flight.FlightCallOptions) -> int:
            writer, answers = connection.do_put(descriptor, schema, options)
            with writer:  # its end raises the server's error
                for batch in batches:
                    writer.write_batch(batch)
                writer.done_writing()
                answer = answers.read()
            return int(messages.decode("DoPutUpdateResult", answer.to_pybytes()).record_count)

        return self.client._call(self.url, put)

    def update(self, text: str) -> int:
        return self._put(_command("CommandStatementUpdate", query=text, transaction_id=self.name), pa.schema([]), ())

    def ingest(
        self, table: tuple[str, str], schema: pa.Schema, batches: Iterable[pa.RecordBatch], *, may_exist: bool = True
    ) -> int:
        """Creates the table if it is missing. All batches are computed first, so a task that fails has sent none."""
        descriptor = _command(
            "CommandStatementIngest",
            schema=table[0],
            table=table[1],
            transaction_id=self.name,
            table_definition_options={
                "if_not_exist": messages.CREATE_MISSING,
                "if_exists": messages.APPEND if may_exist else messages.FAIL,
            },
        )
        with tempfile.SpooledTemporaryFile(MEMORY_BYTES) as file:
            _spool(file, schema, batches)
            return self._put(descriptor, schema, pa.ipc.open_stream(file))

    def end(self, row_count: int | None) -> None:
        """Commits if it has ingested exactly so many rows; None rolls back."""
        action = flight.Action(
            "EndTransaction",
            messages.pack(
                "ActionEndTransactionRequest",
                transaction_id=self.name,
                action=messages.ROLLBACK if row_count is None else messages.COMMIT,
            ),
        )
        self.client._call(
            self.url,
            lambda connection, options: list(connection.do_action(action, options)),
            None if row_count is None else {messages.ROWS: str(row_count)},
        )


def _command(name: str, **fields: object) -> flight.FlightDescriptor:
    return flight.FlightDescriptor.for_command(messages.pack(name, **fields))


def _spool(file: IO[bytes], schema: pa.Schema, batches: Iterable[pa.RecordBatch]) -> None:
    file.seek(0)
    file.truncate()
    with pa.ipc.new_stream(file, schema) as writer:
        for batch in batches:
            writer.write_batch(batch)
    file.seek(0)


def _may_pass(error: flight.FlightError) -> bool | None:
    """Whether the call may succeed later or elsewhere; None: the error is not the server's, but the connection's."""
    try:
        return bool(json.loads(error.extra_info)["retry"])
    except (ValueError, KeyError, TypeError):
        return None
