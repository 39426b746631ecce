"""The server as a connection of MongoDB's protocol needs it (frontends/document/wire/node.py): admission, leader and
receipts."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from hashlib import blake2b
from typing import TYPE_CHECKING

import bson

from phantomdb.frontends.document.storage.names import schemas
from phantomdb.frontends.document.storage.sizes import OPTIONS
from phantomdb.frontends.document.wire.failures import TransactionTooOld
from phantomdb.frontends.document.wire.messages import MESSAGE_BYTES_MAX
from phantomdb.frontends.document.wire.node import Topology
from phantomdb.protocol.errors import AnswerLost
from phantomdb.protocol.values import packed
from phantomdb.server.admission.authentication import LOCAL
from phantomdb.server.admission.client import Kind
from phantomdb.server.document_slots import hash_slot_in, shard_fields
from phantomdb.server.node.receipt_store import SESSION_BYTES, ReceiptStore
from phantomdb.server.node.receipts import Receipts, ShardKey, Superseded

if TYPE_CHECKING:
    from phantomdb.frontends.document.values import Document
    from phantomdb.frontends.document.wire.command import Subject
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.support.cancellation import Cancellation
    from phantomdb.server.admission.client import Client
    from phantomdb.server.cluster.view import MemberView
    from phantomdb.server.node.server_state import ServerState


class WireNode:
    """Belongs to one connection."""

    def __init__(self, server: ServerState, client: Client) -> None:
        self._server, self._client = server, client

    @property
    def _member(self) -> MemberView | None:
        return None if self._server.host is None else self._server.host.member

    @property
    def has_keys(self) -> bool:
        return not self._server.admission.keys.knows(LOCAL)

    def topology(self) -> Topology | None:
        if (member := self._member) is None:
            return None
        term, replica = member.consensus_term, member.leader  # in this order, a deposed leader cannot claim a new term
        leader = member.identity.locations.get(replica)
        return Topology(
            [address for address, _ in member.clients()],
            None if leader is None else leader.client,
            replica == member.replica,
            term,
            len(member.members.voters) // 2 + 1,
        )

    def require(self, *, reads_anywhere: bool, in_transaction: bool = False) -> None:
        if self._server.host is not None:
            self._server.host.require(reads_anywhere=reads_anywhere, in_transaction=in_transaction)

    # ---------------------------------------------------------------- admission

    def log_in(self, key: str | None) -> Session:
        """Raises Unauthorized or Overloaded."""
        self._client.log_in(key)
        return self._client.open_session(self._server.database)

    def admit(self, name: str, work: Callable[[], bytes], running: Cancellation, *, is_statement: bool) -> bytes:
        if self._client.is_closed:  # interrupt() may have met the earlier cancellation
            running.cancel()
        return self._client.run(name, work, running, Kind.STATEMENT if is_statement else Kind.CONTROL)

    def admit_at_once(self, work: Callable[[], bytes | None]) -> bytes | None:
        client, replica = self._client, self._server.database.store.replica
        is_known = client.caller is not None and (
            client.origin.is_trusted or self._server.admission.keys.knows(client.caller)
        )
        answer = work() if is_known and (replica is None or replica.strict_ts()) else None
        if answer is not None:
            client.note_fast_calls(1)
        return answer

    def open_transaction(self) -> Callable[[], None]:
        return self._client.open_transaction().release

    def on_removal(self, end: Callable[[str], None]) -> None:
        server, caller = self._server, self._client.caller
        if caller is not None and caller.key is not None:
            server.admission.watchdog.on_removal(caller, lambda: server.submit(end, caller.name), "mongodb")

    # ---------------------------------------------------------------- receipts

    def newest_receipt(self, session: Session, name: bytes) -> int:
        return _receipts(session, name).newest

    def run_once(
        self,
        session: Session,
        name: bytes,
        number: int,
        work: Callable[[], Document],
        failed: Callable[[BaseException], Document],
        subject: Subject | None = None,
    ) -> Document | None:
        def kept(answer: Document) -> tuple[str, bytes]:
            return "done", bson.encode(answer, codec_options=OPTIONS)

        ReceiptStore.of(session.engine).sweep_if_due(self._server.submit)
        try:
            _, answer = _receipts(session, name, subject).run(
                number, lambda: kept(work()), lambda error: kept(failed(error))
            )
        except AnswerLost:
            return None
        except Superseded as later:
            raise TransactionTooOld(f"txnNumber {number} is older than {later} of the same session") from None
        return bson.decode(answer, OPTIONS) if isinstance(answer, bytes) else dict(answer)  # format 2 kept a map


def _receipts(session: Session, name: bytes, subject: Subject | None = None) -> Receipts:
    shard_key = None if subject is None else _shard_key(session, subject)
    return Receipts(session, _hash(name), has_connection=False, shard_key=shard_key, answer_bytes_max=MESSAGE_BYTES_MAX)


def _shard_key(session: Session, subject: Subject) -> ShardKey:
    def fields() -> list[str]:
        catalog = session.catalog
        return shard_fields(catalog.find(schemas(session, catalog), subject.collection))

    name = _hash(packed([subject.database, subject.collection]))
    return ShardKey(name, fields, partial(hash_slot_in, subject.document))


def _hash(name: bytes) -> bytes:
    return blake2b(name, digest_size=SESSION_BYTES).digest()
