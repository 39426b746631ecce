"""A search of one group and its answer, as MessagePack; docs/internals/formats-sharding.md describes them."""

from __future__ import annotations

from enum import IntEnum
from hashlib import blake2b
from typing import TYPE_CHECKING, Annotated

from msgspec import Meta, Struct, msgpack

from phantomdb.query.indexes.groups import Counts

if TYPE_CHECKING:
    from phantomdb.query._ext.rows import EntryBatch

MOST_ROWS = 1 << 17  # in one answer


class Task(IntEnum):
    """What a group calls of the index's method."""

    SCAN = 0
    COUNT = 1
    RANK = 2


class Attachment(Struct, frozen=True, array_like=True):
    """Bytes that many requests need. A node remembers them by their digest, so `data` is usually left out."""

    digest: bytes
    data: bytes = b""

    @classmethod
    def of(cls, data: bytes) -> Attachment:
        return cls(blake2b(data, digest_size=16).digest(), data)

    @classmethod
    def of_entries(cls, batch: EntryBatch) -> Attachment:
        """Packs index entries as an attachment, which is a piece for the cache."""
        return cls.of(msgpack.encode((batch.keys(), batch.values())))

    @property
    def nbytes(self) -> int:
        return len(self.data)


class Request(Struct, frozen=True, array_like=True):
    task: Task
    # The first has the table with this one index, and the conditions. The others have the index's common entries.
    attachments: Annotated[list[Attachment], Meta(min_length=1)]
    values: bytes  # of the conditions' arguments
    settings: dict[str, str | None]
    tracks_reads: bool
    counts: Counts | None = None  # of all groups together
    limit: Annotated[int, Meta(ge=0, le=MOST_ROWS)] = 0
    writes: bytes = b""  # a batch: the transaction's own, to the group's entries


class Answer(Struct, frozen=True, array_like=True):
    rows: list[tuple[float, bytes]] = []  # as in a Ranking; a scan has the bound 0
    rest: float | None = None
    counts: Counts = {}
    reads: bytes = b""  # a batch: the ranges that the transaction has to validate
    lacks_attachment: bool = False  # it has done nothing


class Declined(Exception):
    """The groups cannot do this search."""
