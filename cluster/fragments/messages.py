"""The requests about one group's run of a fragment, and their answers, as MessagePack.

    Start  ->  Answer with the first piece of rows, or none yet
    Past   ->  the same for a fragment AS OF an earlier moment
    Build  ->  the same for a round of an index's build, which has one piece
    Change ->  the same for an UPDATE or DELETE: its first piece is a Changed, and its last follows Stage
    Stage  ->  an Answer without rows
    Next   ->  Answer with the next piece, or none yet           until one is the last
    Stop
    Sample ->  Sampled                                           for the planner; it has no run

docs/internals/formats-sharding.md describes them. Each may come twice, and then does no more than once.
"""

from __future__ import annotations

from datetime import datetime

from msgspec import Struct

WRITES_BYTES = 16 << 20  # of a group's transaction for a request: well above what that brings


class Session(Struct, frozen=True, array_like=True):
    """What a portable plan may read of its statement's context."""

    now: datetime
    timezone: str
    styles: tuple[str, ...] | None  # the fields of Styles that concern reading


class Start(Struct, frozen=True, array_like=True, tag=0):
    run: bytes  # a random name
    definition: bytes  # (the query, its tables, the types of each parameter) in the catalog's codec
    row_counts: list[float]  # the estimated rows of each table in this group
    parameters: list[bytes]  # each as rows of a RowCodec; a value is one row
    session: Session
    writes: bytes  # a batch: the transaction's own, to the group's rows and entries
    tracks_reads: bool
    is_exact: bool  # it needs the row executor's digits
    lease_s: float  # it is the query of a slow reader, and is kept so long between two requests; 0: it is gathered
    budget_bytes: int = 0  # the memory that is left to its request; 0: that has no budget


class Past(Start, frozen=True, array_like=True, tag=7, kw_only=True):
    """A Start whose snapshot is the timestamp of an AS OF. It has a tag of its own because a leader of 0.4.0 would pass
    over further fields, and must refuse it instead."""

    then: datetime  # decides which rows had expired
    is_redefined: bool  # its tables have other definitions today


class Next(Struct, frozen=True, array_like=True, tag=1):
    run: bytes
    piece: int


class Stop(Struct, frozen=True, array_like=True, tag=2):
    run: bytes


class Answer(Struct, frozen=True, array_like=True):
    rows: list[bytes] | None = None  # Arrow streams, or rows of a RowCodec; None: the fragment is still running
    is_arrow: bool = False
    is_last: bool = False
    reads: bytes = b""  # with the last piece, a batch: the ranges that the transaction has to validate


class Sample(Struct, frozen=True, array_like=True, tag=3):
    table: bytes  # its definition, in the catalog's codec
    columns: list[int]  # their ids, or ROW_KEY or ROW_RECORD
    writes: bytes  # as in Start
    counted_rows: int  # at most; the rest is estimated
    most_rows: int  # in the answer


class Sampled(Struct, frozen=True, array_like=True):
    row_count: float  # of the table in this group
    rows: bytes  # of a RowCodec


class Build(Struct, frozen=True, array_like=True, tag=4):
    """Its piece is a Built of query/tables/work/in_groups.py."""

    run: bytes
    table: int
    index: int
    rule: bytes  # of the table, by which the hash slots divide its rows
    hash_slots: int
    start: bytes  # the whole key of the first row


class Change(Struct, frozen=True, array_like=True, tag=5):
    run: bytes
    source: Start  # the query that gives the rows to change
    statement: bytes  # in the catalog's codec, with the parameters of `source`
    catalog_version: bytes


class Changed(Struct, frozen=True, array_like=True):
    """A group has changed its rows, in a transaction of its own node."""

    token: bytes  # tells this run from another that a repeated request has begun
    row_count: int
    has_pieces: bool
    root_reads: bytes  # a batch


class Stage(Struct, frozen=True, array_like=True, tag=6):
    run: bytes
    token: bytes
    name: bytes  # of the statement's transaction


Opening = Start | Past | Build | Change
Request = Opening | Stage | Next | Stop


class Declined(Exception):
    """The groups cannot run a fragment."""
