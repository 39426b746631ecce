"""A reverse proxy: any process of any node answers HTTP, and forwards a request that needs the state of another.

    client --> any process --> its route needs the owner, as /metrics does --> the owner
                           '-> its transaction or result is at another worker --> that worker
                           '-> console, /health, /metrics ...: answered here
                           '-> reads with the header Phantom-Read: nearest, too
                           '-> statements outside transactions, too, and WebSockets
                           '-> SQL, a mutation or a write of documents that names one hash slot --> its group's leader
                           '-> the next page of a result --> the node that has it
                           '-> all else, when another node leads --> the leader

An ASGI middleware, which goes by the traits of routes (routes/declared.py). The destination gets the same headers, key
and body, and checks permissions as if it had been asked directly. A request passes between nodes only once: a node that
does not lead, or leads in another term, answers a forwarded request with 421, and the first looks the leader up again.

Nobody waits for a leader that has a successor. Its event streams end, so that their clients come again. A
request goes to the successor if repeating it is harmless, or if the log shows that the old leader committed nothing
after it was sent. Only otherwise does the client get commit_unknown.
"""

from __future__ import annotations

import asyncio
import os
import re
import ssl
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from math import inf
from types import SimpleNamespace
from typing import TYPE_CHECKING

from starlette.requests import ClientDisconnect

from phantomdb.core.errors import CommitUnknown, NotLeader, PhantomError
from phantomdb.server import failures
from phantomdb.server.admission.authentication import Caller
from phantomdb.server.callers import STRANGER
from phantomdb.server.cluster.succession import Subscribers, Succession, term_of
from phantomdb.server.connections import origin_header
from phantomdb.server.delivery import LOST, Delivery
from phantomdb.server.requests.execution import MAX_STALENESS_S, TERM
from phantomdb.server.requests.flows import PATIENCE_S
from phantomdb.server.requests.idempotency import has_key
from phantomdb.server.requests.transactions import HEADER as TRANSACTION
from phantomdb.server.upstream import Upstreams
from phantomdb.server.workers.siblings import OWNER

if TYPE_CHECKING:
    from starlette.types import ASGIApp, Message, Receive, Scope, Send

    from phantomdb.core.storage.term import Term
    from phantomdb.server.cluster.view import Host, MemberView
    from phantomdb.server.workers.siblings import Siblings

# A token begins with the numbers of its holder: a node's if it is of a page in a cluster, and then a worker's, if any.
_OF_NODE, _OF_WORKER = re.compile(r"(\d{1,9})\.", re.ASCII), re.compile(r"(?:\d{1,9}\.)?(\d{1,15})\.", re.ASCII)
PASSED_ON = "phantomdb-passed-on"  # the header of a forwarded request
TO_ROWS = "rows"  # its value on the way to the leader of a group
SEARCH_S = 2.5  # how long a request tries to reach a leader that is known
GRACE_S, TRANSFER_GRACE_S = 0.5, 2.0  # for the answer of a leader that has stepped down
PAUSE_S = 0.02
SILENT_S = 3.0  # between two looks whether consensus still reaches the leader of a group that has a request
BODY_BYTES_KEPT = 1 << 20  # buffered, to resend it when the leader has changed
# Hop-by-hop headers, and those that this node adds itself.
_OF_CONNECTION = {
    b"connection",
    b"keep-alive",
    b"proxy-connection",
    b"te",
    b"trailer",
    b"transfer-encoding",
    b"upgrade",
    b"date",
    PASSED_ON.encode(),
}
CONFLICT, UNAVAILABLE, TIMEOUT = 409, 503, 504
# How failures.answer() begins, or a GraphQL response that has only this error.
_FAILURE = rb'\{"error(?:":\{|s":\[\{"message":"(?:[^"\\]|\\.)*+","extensions":\{)"code":"(?:%b)"'
_NOT_LEADER, _LEADER_LOST = re.compile(_FAILURE % b"not_leader"), re.compile(_FAILURE % b"not_leader|commit_unknown")
_BUSY = re.compile(rb'\{"error":\{"code":"transaction_busy"')
SERVICE_RESTART = 1012  # the close code that tells a WebSocket client to reconnect
_ROUTE = SimpleNamespace(path="passed on")  # for log and metrics


class NotMe(failures.RequestError):
    code, status, advice = "not_leader", 421, "another node leads now"


class _Elsewhere(Exception):
    """Takes a request back from the application before it has run. `only_reads`: it may run twice."""

    def __init__(self, node: int, only_reads: bool) -> None:
        self.node, self.only_reads = node, only_reads


def _offer(member: MemberView, hash_slot: int, only_reads: bool) -> None:
    if node := member.other_leader(hash_slot):
        raise _Elsewhere(node, only_reads)


class Relay:
    def __init__(self, app: ASGIApp, host: Host) -> None:
        self._app, self._host = app, host
        self._upstreams = Upstreams(self._trusting)
        self._tls: ssl.SSLContext | None = None
        self._succession, self._subscribers = Succession(), Subscribers()
        self._trusted_ns = 0  # mtime of the trusted certificate

    def __call__(self, scope: Scope, receive: Receive, send: Send) -> Awaitable[None]:
        if scope["type"] == "lifespan":
            return self._app(scope, receive, partial(self._send_of_lifespan, send))
        MAX_STALENESS_S.set(None)  # a request may inherit the context of the one before it
        TERM.set(None)
        if self._host.siblings is not None and (path := _sibling(self._host.siblings, scope)):
            return self._relay(self._at_sibling(path, scope, receive, send), scope, receive, send)
        return self._from_node(scope, receive, send)

    def _from_node(self, scope: Scope, receive: Receive, send: Send) -> Awaitable[None]:
        """For a request that needs no other process of this node."""
        if (member := self._host.member) is None or scope["state"]["traits"].node == "asked":
            return self._app(scope, receive, send)
        return self._relay(self._route(member, scope, receive, send), scope, receive, send)

    async def _relay(self, request: Awaitable[None], scope: Scope, receive: Receive, send: Send) -> None:
        try:
            await request
        except ClientDisconnect:
            pass
        except PhantomError as error:
            if scope["type"] == "websocket":
                await send({"type": "websocket.close", "code": SERVICE_RESTART})
            else:
                await scope["state"].get("failed", failures.answer)(error)(scope, receive, send)

    async def _send_of_lifespan(self, send: Send, message: Message) -> None:
        """Closes the connections before the server hears of the end, after which it cancels all tasks."""
        if message["type"] != "lifespan.startup.complete":
            await self._succession.close()
            await self._subscribers.close()
            self._upstreams.close()
        await send(message)

    async def _at_sibling(self, path: str, scope: Scope, receive: Receive, send: Send) -> None:
        """A lost worker has taken its transactions and results with it, which this process can say as well."""
        state, body, attempt = scope["state"], _Body(receive), _Attempt(path, 0, None, is_within_node=True)
        await body.begin()
        state["is_counted_elsewhere"] = True
        try:
            await _unless_gone(self._ask(attempt, scope, body, send), body)
        except ClientDisconnect:
            return
        state["is_counted_elsewhere"] = attempt.delivery is Delivery.ANSWERED
        is_idempotent = state["traits"].is_idempotent(in_transaction=True) and not body.is_used_up
        if attempt.delivery.must_run_again(is_idempotent=is_idempotent):
            await self._from_node(scope, body.replayed(), send)

    async def _route(self, member: MemberView, scope: Scope, receive: Receive, send: Send) -> None:
        term, headers, holder = member.term, scope["state"]["headers"], _holder(member, scope)
        passed_on, node = headers.get(PASSED_ON), scope["state"]["traits"].node
        if holder is not None:
            await (
                self._app(scope, receive, send)
                if holder == member.replica
                else self._forward(member, scope, receive, send)
            )
        elif scope["type"] == "websocket":
            if not member.is_sound:
                raise member.elsewhere()
            await self._answer_here(member, await term_of(member), scope, receive, send)
        elif (max_staleness_s := _near(scope)) is not None and member.is_sound and not term.leads:
            MAX_STALENESS_S.set(max_staleness_s)
            await self._app(scope, receive, send)
        elif member.is_sound and passed_on in (None, TO_ROWS) and node == "any" and TRANSACTION not in headers:
            await self._answer_in_any_term(member, scope, receive, send)
        elif node == "leader if any" and not member.leader and passed_on is None:  # it tells what this node sees
            await self._app(scope, receive, send)
        elif term.leads and passed_on in (None, _mark(member.consensus_term)):
            await self._answer_here(member, term, scope, receive, send)
        else:
            await self._forward(member, scope, receive, send)

    async def _forward(self, member: MemberView, scope: Scope, receive: Receive, send: Send) -> None:
        scope["route"] = _ROUTE
        if isinstance(caller := scope["state"]["caller"], failures.Forbidden):
            raise caller  # only this node sees the client's address
        if PASSED_ON in scope["state"]["headers"]:
            raise NotMe
        body = _Body(receive)
        await body.begin()
        await _unless_gone(self._at_leader(member, scope, body, send), body)

    async def _answer_in_any_term(self, member: MemberView, scope: Scope, receive: Receive, send: Send) -> None:
        """A request that the end of a term has stopped without any effect runs again in the next. So does one with an
        idempotency key whose commit is unknown."""
        body, deadline, is_keyed = _Body(receive), inf, has_key(scope)
        refusal = _LEADER_LOST if is_keyed else _NOT_LEADER
        await body.begin()
        held: list[Message] = []  # the start of an answer that may be a refusal

        async def unless_refused(message: Message) -> None:
            if message.get("status") in (UNAVAILABLE, TIMEOUT):
                held.append(message)
            elif not (held and refusal.match(message["body"]) and not body.is_used_up and may_repeat):
                while held:
                    await send(held.pop())
                await send(message)

        if member.is_sharded and body.is_buffered and PASSED_ON not in scope["state"]["headers"]:
            scope["state"]["offer"] = partial(_offer, member)
        while True:
            may_repeat = time.monotonic() < deadline
            try:
                await self._answer_here(member, await term_of(member), scope, body.replayed(), unless_refused)
            except _Elsewhere as elsewhere:
                del scope["state"]["offer"]
                delivery = await self._answer_at_rows(member, elsewhere.node, scope, body, send)
                if not delivery.must_run_again(is_idempotent=elsewhere.only_reads or is_keyed):
                    return
                continue
            if not held:
                return
            held.clear()
            if not member.is_sound:  # it has begun to stop, say
                await self._forward(member, scope, body.replayed(), send)
                return
            deadline = min(deadline, time.monotonic() + SEARCH_S)
            await asyncio.sleep(PAUSE_S)

    async def _answer_at_rows(self, member: MemberView, node: int, scope: Scope, body: _Body, send: Send) -> Delivery:
        attempt = _Attempt(member.identity.locations[node].http, 0, None, TO_ROWS)
        if (ticket := scope["state"].get("ticket")) is not None:
            ticket.close()  # or two nodes could each have all of a user's tickets, and wait for one of the other
        await _unless_gone(self._ask(attempt, scope, body, send), body, lambda: node in member.neighbours)
        return attempt.delivery

    async def _answer_here(self, member: MemberView, term: Term, scope: Scope, receive: Receive, send: Send) -> None:
        is_socket, is_begun = scope["type"] == "websocket", False

        async def noted(message: Message) -> None:
            nonlocal is_begun
            is_begun = True
            await send(message)

        def is_endless() -> bool:
            return is_socket or (is_begun and bool(scope["state"].get("is_endless")))

        TERM.set(term)
        try:
            async with self._subscribers.limit(member, (term, is_endless)):
                await self._app(scope, receive, noted)
        except TimeoutError:
            if not is_endless():
                raise
            await _end(scope, send)

    def _trusting(self) -> ssl.SSLContext:
        """Also trusts a leader that presents this server's own certificate, which may be self-signed."""
        if self._tls is None:
            self._tls = ssl.create_default_context()
            self._tls.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        if (certificate := self._host.certificate) is not None:
            with suppress(OSError):  # the file is being written
                if (changed_ns := certificate.stat().st_mtime_ns) != self._trusted_ns:
                    self._tls.load_verify_locations(certificate)
                    self._trusted_ns = changed_ns
        return self._tls

    # ---------------------------------------------------------------- requests

    async def _at_leader(self, member: MemberView, scope: Scope, body: _Body, send: Send) -> None:
        """Asks until a leader answers. Raises NotLeader, CommitUnknown, and the errors of reading the body."""
        deadline, may_have_committed, effect = None, False, scope["state"]["traits"].effect
        grace_s = TRANSFER_GRACE_S if effect == "ends term" else GRACE_S
        try:
            while True:
                attempt = await _attempt(member)
                attempt.follows_commit = may_have_committed
                if (holder := _holder(member, scope)) is not None:
                    attempt.url = member.identity.locations[holder].http
                with suppress(TimeoutError):
                    async with self._succession.limit(member, (attempt.term, grace_s)):
                        await self._ask(attempt, scope, body, send)
                is_lost = attempt.delivery is Delivery.UNKNOWN
                is_idempotent = is_lost and await _is_idempotent(member, attempt, scope)
                if not attempt.delivery.must_run_again(is_idempotent=is_idempotent):
                    break
                may_have_committed |= is_lost and effect == "commits"
                deadline = deadline or time.monotonic() + SEARCH_S
                if body.is_used_up or time.monotonic() > deadline:
                    if holder is None:
                        raise member.elsewhere("the leader does not answer")
                    raise failures.NotFound(
                        f"this result was at node {holder}, which does not answer; ask for it again"
                    )
                await asyncio.sleep(PAUSE_S)
        except NotLeader:  # which would say that nothing was done
            if may_have_committed:
                raise CommitUnknown(LOST) from None
            raise
        if not attempt.is_whole and scope["state"]["is_endless"]:  # else the client sees it truncated
            await _end(scope, send)

    async def _ask(self, attempt: _Attempt, scope: Scope, body: _Body, send: Send) -> None:
        """Notes in `attempt` how far it came."""
        target = scope["raw_path"] + (b"?" + query if (query := scope["query_string"]) else b"")
        headers, state = _passed(scope["headers"]), scope["state"]
        if attempt.is_within_node:
            headers.insert(0, origin_header(scope))
            if PASSED_ON in state["headers"]:
                headers.append((PASSED_ON.encode(), state["headers"][PASSED_ON].encode("latin-1")))
        else:
            headers.append((PASSED_ON.encode(), (attempt.mark or _mark(attempt.term)).encode()))
            if not isinstance(caller := state["caller"], Caller) or caller.key or caller.user:
                headers.append((STRANGER.encode(), b"1"))  # the other node may not have the keys yet
        try:
            upstream = await self._upstreams.take(attempt.url)
        except OSError as error:
            if attempt.is_within_node and not isinstance(error, FileNotFoundError | ConnectionError):
                raise  # its transaction may well be there
            return
        try:
            attempt.delivery = Delivery.UNKNOWN
            await upstream.send(scope["method"], target, headers, body.parts())
            status, headers = await upstream.head()
            part, has_more = b"", True
            while has_more and status in (NotMe.status, CONFLICT, UNAVAILABLE):
                more, has_more = await upstream.read()
                part += more
            is_declined = status == NotMe.status or (attempt.after is not None and _NOT_LEADER.match(part))
            if (is_declined and not attempt.is_within_node) or (attempt.follows_commit and _BUSY.match(part)):
                attempt.delivery = Delivery.NOT_SENT
                return
            headers = [one for one in _passed(headers) if not one[0].startswith(b"access-control-")]
            state["is_endless"] = any(value.startswith(b"text/event-stream") for _, value in headers)
            attempt.delivery = Delivery.ANSWERED
            await send({"type": "http.response.start", "status": status, "headers": headers})
            while not attempt.is_whole:
                if has_more:
                    part, has_more = await upstream.read()
                await send({"type": "http.response.body", "body": part, "more_body": has_more})
                attempt.is_whole = not has_more
        except ConnectionResetError:
            pass
        finally:
            upstream.release()


async def _unless_gone(
    request: Coroutine[object, object, None], body: _Body, is_reached: Callable[[], bool] = lambda: True
) -> None:
    """Awaits a request. It is cancelled when the other node is no longer reached, and with ClientDisconnect when the
    client has left. Most requests end before anything has to watch for that."""
    watching: list[asyncio.Task[bool]] = []

    async def has_left() -> bool:
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(SILENT_S):
                    await body.left()
                limit.reschedule(0)
                return True
            if not is_reached():
                limit.reschedule(0)
                return False

    loop, limit = asyncio.get_running_loop(), asyncio.timeout(None)
    patience = loop.call_later(PATIENCE_S, lambda: watching.append(loop.create_task(has_left())))
    try:
        async with limit:
            await request
    except TimeoutError:
        if not limit.expired():
            raise
        if watching[0].result():
            raise ClientDisconnect from None
    finally:
        patience.cancel()
        for task in watching:
            task.cancel()


def _sibling(siblings: Siblings, scope: Scope) -> str | None:
    """The socket of the other process of this node that must answer, if any. A token may name another node's worker."""
    traits, number = scope["state"]["traits"], siblings.own_number
    if traits.needs_owner:
        number = OWNER
    elif match := _OF_WORKER.match(traits.token or scope["state"]["headers"].get(TRANSACTION, "")):
        number = int(match[1])
    if number == siblings.own_number or scope["type"] != "http":
        return None
    return path if os.path.exists(path := siblings.socket_of(number)) else None


def _holder(member: MemberView, scope: Scope) -> int | None:
    """The node that has the result whose page is asked for."""
    traits = scope["state"]["traits"]
    match = _OF_NODE.match(traits.token) if traits.node == "holder" else None
    return int(match[1]) if match and int(match[1]) in member.identity.locations else None


def _near(scope: Scope) -> float | None:
    """The staleness that a request accepts if it asks to read from this node, by the headers `Phantom-Read: nearest`
    and Phantom-Max-Staleness (seconds). None: it needs the leader."""
    headers = scope["state"]["headers"]
    if headers.get("phantom-read") != "nearest" or TRANSACTION in headers or not scope["state"]["traits"].reads_nearest:
        return None
    try:
        return max(0.0, float(headers.get("phantom-max-staleness", "0")))
    except ValueError:
        return 0.0


@dataclass
class _Attempt:
    """One attempt to have another process answer."""

    url: str  # of a leader, which may be this node; or the path of a sibling's socket
    term: int
    after: int | None  # see Member.witness()
    mark: str = ""  # for the header PASSED_ON, in place of the term
    is_within_node: bool = False
    follows_commit: bool = False  # it repeats one that may still be running
    delivery: Delivery = Delivery.NOT_SENT
    is_whole: bool = False  # the client has all of the answer


async def _attempt(member: MemberView) -> _Attempt:
    """Waits for an election. Raises NotLeader if there is no leader."""
    while True:
        term = member.consensus_term
        url, after = member.leader_url, member.witness()
        if url is not None and term == member.consensus_term:
            return _Attempt(url, term, after)
        if url is None and (member.leader or not member.expects_leader):
            raise member.elsewhere()
        await asyncio.sleep(PAUSE_S)


async def _is_idempotent(member: MemberView, attempt: _Attempt, scope: Scope) -> bool:
    """Whether a request that was lost with its leader may be sent to the next one."""
    traits, is_inside = scope["state"]["traits"], TRANSACTION in scope["state"]["headers"]
    if traits.is_idempotent(in_transaction=is_inside) or traits.effect == "commits" or has_key(scope):
        return True
    if member.is_sharded and not is_inside:
        return False  # without a transaction's receipt, a commit in groups leaves nothing in the root's log
    return (
        attempt.after is not None
        and traits.effect != "ends term"
        and await asyncio.to_thread(member.has_ended_at, attempt.term, attempt.after)
    )


async def _end(scope: Scope, send: Send) -> None:
    """End a WebSocket or an event stream so that its client comes again: the stream gets no event `complete`."""
    with suppress(RuntimeError, OSError):  # the client has already left
        await send(
            {"type": "websocket.close", "code": SERVICE_RESTART, "reason": "connect again, to any node"}
            if scope["type"] == "websocket"
            else {"type": "http.response.body", "body": b""}
        )


def _mark(term: int) -> str:
    """The value of the header PASSED_ON."""
    return f"term {term}"


def _passed(headers: Iterable[tuple[bytes, bytes]]) -> list[tuple[bytes, bytes]]:
    return [(name.lower(), value) for name, value in headers if name.lower() not in _OF_CONNECTION]


class _Body:
    """A request's body, whose first BODY_BYTES_KEPT are buffered so that it can be resent."""

    def __init__(self, receive: Receive) -> None:
        self._receive = receive
        self._buffered: list[bytes] = []
        self._is_whole = asyncio.Event()
        self.is_used_up = False  # an unbuffered part was sent, so it cannot be resent

    @property
    def is_buffered(self) -> bool:
        return self._is_whole.is_set() and not self.is_used_up

    async def _next(self) -> bytes:
        """Raises ClientDisconnect, so that a body that was cut short never passes for a whole one."""
        message: Message = await self._receive()
        if message["type"] != "http.request":
            raise ClientDisconnect
        if not message.get("more_body", False):
            self._is_whole.set()
        data: bytes = message.get("body", b"")
        return data

    async def begin(self) -> None:
        size = 0
        while not self._is_whole.is_set() and size < BODY_BYTES_KEPT:
            self._buffered.append(await self._next())
            size += len(self._buffered[-1])

    async def parts(self) -> AsyncIterator[bytes]:
        for part in self._buffered:
            yield part
        while not self._is_whole.is_set():
            self.is_used_up = True
            yield await self._next()

    def replayed(self) -> Receive:
        """For an application in this process."""
        first: list[Message] = [
            {"type": "http.request", "body": b"".join(self._buffered), "more_body": not self._is_whole.is_set()}
        ]

        async def receive() -> Message:
            if first:
                return first.pop()
            self.is_used_up = not self._is_whole.is_set()
            return await self._receive()

        return receive

    async def left(self) -> None:
        """Returns when the client has gone."""
        await self._is_whole.wait()
        while (await self._receive())["type"] != "http.disconnect":
            pass
