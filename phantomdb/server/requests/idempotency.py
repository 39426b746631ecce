"""Idempotency keys: an HTTP request with the header Idempotency-Key takes effect once, however often it is sent.

    the request's first commit    its rows, and the receipt: a digest of the request, and the answer if that is known
    before the answer is sent     the answer is added, unless the receipt has it

The receipt (node/receipt_store.py) exists if and only if the request has committed something. Each copy validates its
absence in its own commit, so that only one commits, on whichever node. The others get the stored answer.
"""

from __future__ import annotations

import asyncio
import hashlib
import os
from collections.abc import Awaitable, Callable
from contextlib import suppress
from contextvars import ContextVar
from typing import TYPE_CHECKING

import msgspec
from starlette.responses import Response

from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.transactions import KeyTransaction
from phantomdb.protocol.errors import AnswerLost
from phantomdb.protocol.values import packed, unpacked
from phantomdb.query.errors import FeatureNotSupported
from phantomdb.server import failures
from phantomdb.server.admission.authentication import Caller
from phantomdb.server.node.receipt_store import SESSION_BYTES, ReceiptStore, receipt_key
from phantomdb.server.node.receipts import ANSWER_BYTES_MAX
from phantomdb.server.requests.transactions import HEADER as TRANSACTION
from phantomdb.server.routes.databases import TARGET

if TYPE_CHECKING:
    from starlette.types import ASGIApp, Message, Receive, Scope, Send

    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.query.sessions.session import Session
    from phantomdb.server.requests.provider import Provider

HEADER, REPLAYED, KEY_CHARACTERS_MAX = "idempotency-key", "Idempotent-Replayed", 255
RECEIPT: ContextVar[Receipt | None] = ContextVar("receipt", default=None)  # in the task of a request
_OF_TOKEN = frozenset(("exp", "iat", "jti", "nbf"))  # claims
Answer = tuple[int, str, bytes]  # status, media type, body


class Repeated(Exception):
    """Takes a request back from its route, since another copy has committed."""

    def __init__(self, row: bytes) -> None:
        self.row = row


def has_key(scope: Scope) -> bool:
    """Whether the request has a key that counts."""
    return HEADER in scope["state"]["headers"] and scope["state"]["traits"].effect == "changes"


def _owner(caller: Caller) -> bytes:
    """Whose keys they are. That must not change with a new token of the same user, nor with an anonymous caller's
    address. A `sub` is unique only within its issuer; without one, all lasting claims name the user."""
    text = caller.claims if caller.user is None else caller.user.claims
    claims = msgspec.json.decode(text or "{}", type=dict[str, msgspec.Raw])
    names = claims.keys() & {"iss", "sub"} if "sub" in claims else claims.keys() - _OF_TOKEN
    return msgspec.json.encode([caller.name, str(caller.role), [(name, claims[name]) for name in sorted(names)]])


class Receipt:
    """That of one copy of a request. A route sets `media_type` if the session's `known_answer` is its whole answer."""

    def __init__(self, service: Provider, scope: Scope, caller: Caller, key: str) -> None:
        self._service, self._store = service, ReceiptStore.of(service.database.queries)
        self._owner, self._key = _owner(caller), b""
        self._clients_key = key
        self.request = hashlib.sha256(
            packed([scope["method"], scope["path"], scope["query_string"], TARGET.get().schema])
        )
        self.media_type = ""
        self._copy = int.from_bytes(os.urandom(7))  # the number of its rows
        self._last: TransactionCore | None = None  # that it has been added to
        self._has_answer = self._was_committed = False

    @property
    def is_committed(self) -> bool:
        self._was_committed |= self._last is not None and self._last.commit_timestamp is not None
        return self._was_committed

    def begin(self, session: Session) -> None:
        """Called before the request's work, when its body has been read. Raises Repeated."""
        if not self._key:
            database = session.permanent_catalog().database(session.name)  # a later one of that name has its own keys
            identity = packed([database and database.id, self._owner, self._clients_key])
            self._key = receipt_key(hashlib.sha256(identity).digest()[:SESSION_BYTES])
        self._require_first()

    def _require_first(self, core: TransactionCore | None = None) -> bytes | None:
        """Returns its own row, if there is one. Raises Repeated. The commit of `core` validates the outcome."""
        row = self._store.get(self._key, core)
        if row is not None and unpacked(row)[0] != self._copy:
            raise Repeated(row)
        return row

    def add_to(self, core: TransactionCore, known_answer: bytes | None) -> None:
        """Called before each commit of the request that has writes. Raises Repeated."""
        if not self.is_committed:
            self._require_first(core)
            answer = (200, self.media_type, known_answer) if self.media_type and known_answer is not None else None
            self._put(core, answer)
            self._last, self._has_answer = core, answer is not None

    def _put(self, core: TransactionCore, answer: Answer | None) -> None:
        kept = answer if answer is not None and len(answer[2]) <= ANSWER_BYTES_MAX else None
        self._store.put(core, self._key, self._copy, [self.request.digest(), kept])

    async def conclude(self, answer: Answer | None) -> None:
        """Called before the answer is sent; None: it is a stream, or the server's own failure. Raises Repeated."""
        if self._last is not None:
            self._store.sweep_if_due(self._service.threads.submit)
        if answer is None or not self._key:
            return
        if not self.is_committed:  # it may have failed, or found nothing to do, because of another copy
            await self._in_thread(self._look_again)
        elif not self._has_answer:
            await self._in_thread(lambda: self._add_answer(answer))

    async def _in_thread(self, work: Callable[[], object]) -> None:
        with suppress(PhantomError):  # the request has its own outcome
            self._service.require_open()
            await asyncio.wrap_future(self._service.threads.start(work))

    def _look_again(self) -> None:
        self._service.require(in_transaction=True)
        self._require_first()

    def _add_answer(self, answer: Answer) -> None:
        with KeyTransaction(self._service.database.store, None) as transaction:
            if self._require_first(transaction.core) is not None:
                self._put(transaction.core, answer)

    def replayed(self, row: bytes) -> Response:
        """The answer of the copy that has left this row. Raises KeyReused and AnswerLost."""
        digest, answer = unpacked(row)[2]
        if digest != self.request.digest():
            raise failures.KeyReused
        if answer is None:
            raise AnswerLost(
                "the request has taken effect, wholly or in part, but its answer is not stored: it was a stream or "
                f"over {ANSWER_BYTES_MAX >> 10} KiB, the server was lost, or the first copy is still running"
            )
        return Response(answer[2], answer[0], {REPLAYED: "true"}, answer[1])


class Idempotency:
    """The ASGI middleware that sets RECEIPT. It stands behind the relay of a cluster, where the request runs."""

    def __init__(self, app: ASGIApp, service: Provider) -> None:
        self._app, self._service = app, service

    def __call__(self, scope: Scope, receive: Receive, send: Send) -> Awaitable[None]:
        if scope["type"] != "lifespan" and has_key(scope) and isinstance(scope["state"]["caller"], Caller):
            return self._once(scope, receive, send)
        if RECEIPT.get() is not None:  # a request may inherit the context of the one before it
            RECEIPT.set(None)
        return self._app(scope, receive, send)

    def _refusal(self, headers: dict[str, str]) -> PhantomError | None:
        if not 0 < len(headers[HEADER]) <= KEY_CHARACTERS_MAX:
            return failures.RequestError(f"Idempotency-Key takes 1 to {KEY_CHARACTERS_MAX} characters, such as a UUID")
        if TRANSACTION in headers:
            return failures.RequestError(
                "a request with Phantom-Transaction takes no Idempotency-Key; the commit may be sent again without one"
            )
        if not self._service.has_rows:
            return FeatureNotSupported("Idempotency-Key needs a database from open() or connect(attach=True)")
        return None

    async def _once(self, scope: Scope, receive: Receive, send: Send) -> None:
        headers = scope["state"]["headers"]
        if (refusal := self._refusal(headers)) is not None:
            await failures.answer(refusal)(scope, receive, send)
            return
        receipt = Receipt(self._service, scope, scope["state"]["caller"], headers[HEADER])
        held: list[Message] = []  # the start of the answer
        is_read, has_begun = False, asyncio.Event()

        async def digested() -> Message:
            """A client that leaves will come again for the answer, so the work must not be cancelled halfway."""
            nonlocal is_read
            if is_read:
                await has_begun.wait()
            message = await receive()
            receipt.request.update(message.get("body", b""))
            is_read = message["type"] == "http.request" and not message.get("more_body", False)
            return message

        async def concluded(message: Message) -> None:
            if message["type"] == "http.response.start":
                held.append(message)
                return
            if held:
                start = held.pop()
                media_type = dict(start["headers"]).get(b"content-type", b"").decode()
                is_whole = start["status"] < 500 and not message.get("more_body", False)
                await receipt.conclude((start["status"], media_type, message["body"]) if is_whole else None)
                has_begun.set()
                await send(start)
            await send(message)

        RECEIPT.set(receipt)
        try:
            await self._app(scope, digested, concluded)
        except Repeated as repeated:
            if has_begun.is_set():  # a stream, which is cut
                raise
            try:
                response = receipt.replayed(repeated.row)
            except PhantomError as error:
                response = scope["state"].get("failed", failures.answer)(error)
            await response(scope, receive, send)
