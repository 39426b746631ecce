"""What a server's options allow each protocol.

A limit that is given holds for all protocols together. One that is not given has a default for each kind of client: an
HTTP request is short and may be sent again, while a program that connects expects what it gets from open(), such as
statements that take an hour.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple, TypeVar

from phantomdb.server.admission.quotas import Capacity, Quota, readers_part
from phantomdb.server.admission.slots import AdmissionSlots

if TYPE_CHECKING:
    from phantomdb.server.options import ServerOptions

T = TypeVar("T")
# The defaults of HTTP. Readers have their part of the threads and connections on every protocol.
THREADS, QUEUE, REQUEST_TIMEOUT_S, CONNECTIONS, TRANSACTIONS, BODY_BYTES = 16, 256, 30.0, 5000, 200, 16 << 20


class Limits(NamedTuple):
    """The limits of one way in. None means that there is no such limit."""

    slots: AdmissionSlots
    queue: int | None
    request_timeout_s: float | None
    connections: Quota
    transactions: Quota
    message_bytes: int | None


class HttpLimits(NamedTuple):
    """`connections` counts those with a request or a WebSocket; `sockets` is the limit of all, idle ones too."""

    slots: AdmissionSlots
    queue: int
    request_timeout_s: float
    connections: Quota
    transactions: Quota
    message_bytes: int
    sockets: int


def limits_of(options: ServerOptions) -> tuple[HttpLimits, Limits, Limits]:
    """Returns the limits for HTTP, for connect() and MongoDB's drivers, and for the protocols of plug-ins."""
    sockets = _or(options.connections_max, CONNECTIONS)
    http = HttpLimits(
        AdmissionSlots(Capacity(_or(options.threads, THREADS))),
        _or(options.queue, QUEUE),
        _or(options.request_timeout_s, REQUEST_TIMEOUT_S),
        _connections(Capacity(sockets)),
        _transactions(Capacity(_or(options.transactions_max, TRANSACTIONS))),
        _or(options.body_bytes_max, BODY_BYTES),
        sockets,
    )
    programs = Limits(
        AdmissionSlots(Capacity(None, readers_part(THREADS))) if options.threads is None else http.slots,
        options.queue,
        options.request_timeout_s,
        _connections(Capacity(options.connections_max, readers_part(CONNECTIONS))),
        _transactions(Capacity(None)) if options.transactions_max is None else http.transactions,
        options.body_bytes_max,
    )
    plugins = programs._replace(
        slots=http.slots,
        queue=http.queue,
        request_timeout_s=http.request_timeout_s,
        connections=_connections(Capacity(CONNECTIONS)) if options.connections_max is None else programs.connections,
    )
    return http, programs, plugins


def _or(given: T | None, default: T) -> T:
    return default if given is None else given


def _connections(capacity: Capacity) -> Quota:
    return Quota(capacity, "connections", "--connections-max")


def _transactions(capacity: Capacity) -> Quota:
    return Quota(capacity, "transactions", "--transactions-max")
