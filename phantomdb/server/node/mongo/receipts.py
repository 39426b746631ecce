"""Receipts of MongoDB's retryable writes that lie with their documents, so that such a write commits in one group.

    root     r|S|0            the receipt of transactions, and of writes that name no hash slot
             r|S|1|name       the *shard key note*: the fields by which the session's writes of a collection name one
    groups   s|S|0|hash slot  the receipt of the last write that has named this hash slot

Every copy of a command has to look in the same place, whatever it then writes. So the place follows from the command
and the note, not from the catalog: a note keeps its fields if the collection gets another shard key. The session's
first write of a collection makes the note, and has its receipt in the root.

A look into another node's group would cost a trip. So a write runs first, reads the receipt together with its
documents, and is rolled back if an earlier copy has left one.
"""

from __future__ import annotations

from collections.abc import Callable
from hashlib import blake2b
from typing import TYPE_CHECKING

from phantomdb.core._ext.storage.transactions.transaction import TransactionKeySpace
from phantomdb.core.support import clock
from phantomdb.frontends.document.sharding import hash_slot_in, shard_fields
from phantomdb.frontends.document.storage.names import schemas
from phantomdb.frontends.document.wire.failures import TransactionTooOld
from phantomdb.frontends.document.wire.messages import MESSAGE_BYTES_MAX
from phantomdb.protocol.errors import AnswerLost
from phantomdb.protocol.values import packed, unpacked
from phantomdb.server.node.receipts import PREFIX, SHARDED_PREFIX, DriverReceipts, keyspaces

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions.transaction import TransactionCore
    from phantomdb.core.database import Database
    from phantomdb.core.query.sessions.session import Session
    from phantomdb.core.storage.sharding.routing import Routing
    from phantomdb.frontends.document.wire.command import Subject
    from phantomdb.protocol.answers import Wire

NOTE_RENEWED_S = 3600  # an older note is written again, so that it is not swept while it is in use
NAME_BYTES = 16


class ShardedReceipts(DriverReceipts):
    """Runs one write in a cluster, which may become sharded meanwhile."""

    def __init__(self, database: Database, session: Session, identity: bytes, subject: Subject) -> None:
        super().__init__(database, session, identity, MESSAGE_BYTES_MAX)
        self._subject = subject
        name = blake2b(packed([subject.database, subject.collection]), digest_size=NAME_BYTES).digest()
        self._note_key = identity + b"\1" + name
        self._fields: list[str] = []  # for a new note
        self._has_looked = False  # the last attempt has found no receipt, and has written its own

    @property
    def _routing(self) -> Routing | None:
        """None while the cluster has no groups."""
        store = self._database.store
        return store.engine.routing if store.is_sharded else None

    def run(self, number: int, work: Callable[[], Wire], failed: Callable[[BaseException], Wire]) -> Wire:
        if self.has(number) or (routing := self._routing) is None:
            return super().run(number, work, failed)
        if (note := keyspaces(self._database)[0].get(self._note_key)) is None:
            catalog = self._session.catalog
            self._fields = shard_fields(catalog.find(schemas(self._session, catalog), self._subject.collection))
        key = self._key_in_group(note)
        routing.fetching.expected = key and bytes((SHARDED_PREFIX,)) + key
        try:
            answer = super().run(number, work, failed)
        except Exception:
            if (earlier := self._earlier_answer()) is None:
                raise
            return earlier
        finally:
            routing.fetching.expected = None
        return self._earlier_answer() or answer

    def _once(self, work: Callable[[], Wire], failed: Callable[[BaseException], Wire]) -> Wire:
        self._has_looked = False
        return super()._once(work, failed)

    def _key_in_group(self, note: bytes | None) -> bytes | None:
        hash_slot = None if note is None else hash_slot_in(self._subject.document, unpacked(note)[2])
        return None if hash_slot is None else self._key(self._number) + bytes((hash_slot,))

    def _earlier_answer(self) -> Wire | None:
        """Returns the answer of another copy of the command, if one is committed. This copy may have failed, or have
        found nothing to write, just because of that one. Raises AnswerLost and TransactionTooOld."""
        if self._has_looked:
            return None
        root, groups = keyspaces(self._database)
        key = self._key_in_group(root.get(self._note_key))
        for row in (root.get(self._key(self._number)), key and groups.get(key)):
            if row and self._is_of_another(row):
                number, _, answer = unpacked(row)
                if number > self._number:
                    raise TransactionTooOld(f"txnNumber {self._number} is older than {number} of the same session")
                if answer is None:
                    raise AnswerLost
                return tuple(answer)
        return None

    def _put_row(self, core: TransactionCore, row: bytes) -> None:
        if (routing := self._routing) is None:
            super()._put_row(core, row)
            return
        root, groups = TransactionKeySpace(core, PREFIX), TransactionKeySpace(core, SHARDED_PREFIX)
        note = root.get_validated(self._note_key)
        if (key := self._key_in_group(note)) is not None:
            self._require_first(groups, key)
            groups.put(key, row)
        if key is None or routing.router.has_older_nodes():  # they look only there
            super()._put_row(core, row)
        _, when, fields = (0, 0, self._fields) if note is None else unpacked(note)
        if fields and when < clock.unix_s() - NOTE_RENEWED_S:
            root.put(self._note_key, packed([0, int(clock.unix_s()), fields]))
        self._has_looked = True
