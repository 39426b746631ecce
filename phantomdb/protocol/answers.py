"""The answers to calls. On the wire an answer is a list: the call's number, a status, and the fields in their order.

    [2, "page", [["cup"]], true]   <->   Page(items=[["cup"]], has_more=True)

Several classes share the status "done", so the caller, who knows its call, chooses the class: `Copied.of(message)`.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import IntFlag
from operator import itemgetter
from typing import Any, ClassVar, Self

from msgspec import Struct
from msgspec.structs import astuple

VERSION = 3  # of the protocol
MESSAGE_BYTES_MAX = 256 << 20  # of a call
VALUE_TAG = "VALUE"  # of the Rows whose one cell is what a frontend's method has returned

Message = list[Any]  # a call or an answer as it is sent, beginning with the number of the call
Wire = tuple[Any, ...]  # an answer without the number of its call: the status and the fields


class State(IntFlag):
    """The state of a connection's session, after a call."""

    IDLE = 0
    IN_TRANSACTION = 1  # in one that BEGIN started
    FAILED = 2  # instead of IN_TRANSACTION: only ROLLBACK is possible
    HOLDS_STATE = 4  # a new session would lack its temporary objects, locks or cursors
    # Inside a transaction:
    HOLDS_AFTER_END = 8  # it has locks or prepared statements that even a rollback leaves
    HOLDS_AFTER_COMMIT = 16  # a commit may leave temporary objects, cursors or changed settings
    NEW_ROUTES = 32  # not of the session: tables have been sharded, or groups have other leaders
    HAS_WRITTEN = 64  # not of the session: the call, whose result has further pages, has committed writes
    CHANGED_LOCKS = 128  # the open transaction has taken or released an advisory lock of the session


STATES = tuple(map(State, range(32)))  # by their numbers: calling an enum takes ten times as long


class Answer(Struct):
    status: ClassVar[str]

    def wire(self) -> Wire:
        return self.status, *astuple(self)

    @classmethod
    def of(cls, message: Sequence[object]) -> Self:
        """Reads a whole message with this status. Fields that a newer server has appended are left out."""
        return cls(*message[2 : 2 + len(cls.__struct_fields__)])


class Failure(Answer):
    """`error` is what errors.described() makes, the session's "state", and perhaps "taken_values" as in Rows."""

    status = "error"
    error: dict[str, Any]


class Done(Answer):
    status = "done"
    value: Any = None

    value_of = staticmethod(itemgetter(2))  # of(message).value, in a tenth of the time

    def wire(self) -> Wire:
        return "done", self.value


class Welcome(Struct):
    """The value of the answer to "hello", which is a map."""

    version: int
    server: str = ""
    role: str = ""
    nodes: Sequence[tuple[str, str | None]] = ()  # of a cluster: host:port and public key
    address: str | None = None  # this node's, as `nodes` has it
    leader: str | None = None  # the leader's, if this node knows it
    down: Sequence[str] = ()  # the nodes that do not answer this one
    is_spread: bool = False  # the cluster has groups
    message_bytes_max: int = MESSAGE_BYTES_MAX

    @classmethod
    def of(cls, value: dict[str, Any]) -> Self:
        """Fields of a newer server are left out."""
        return cls(**{name: value[name] for name in cls.__struct_fields__ if name in value})


class Rows(Answer):
    """The result of a statement."""

    status = "rows"
    names: list[str] | None  # None: there are no rows, or the columns are those of the last run
    types: list[list[Any]] | None  # as types.py writes them
    rows: Sequence[Any] | bytes | None  # the first page; bytes are an Arrow stream
    tag: str
    row_count: int
    rest: int | None = None  # names the remaining pages
    notices: Sequence[Any] = ()
    state: int = 0  # the number of a State
    statement: int | None = None  # names the text in later calls
    settings: dict[str, str] | None = None  # sent only if they have changed
    taken_values: Sequence[tuple[int, int]] | None = None  # of sequences, by a statement of a borrowed session
    transaction_settings: dict[str, str] | None = None  # all that hold in the open transaction, once it has set any

    def wire(self) -> Wire:
        fields = astuple(self)
        if self.transaction_settings is None:
            fields = fields[:-1] if self.taken_values else fields[:-3] if self.settings is None else fields[:-2]
        return "rows", *fields

    @staticmethod
    def of(message: Sequence[Any]) -> Rows:  # every statement pays for this, so it looks nothing up
        return Rows(*message[2:14])


class Documents(Answer):
    """The first page of documents, or of keys and values."""

    status = "documents"
    documents: list[Any]
    rest: int | None = None


class Page(Answer):
    status = "page"
    items: Sequence[Any] | bytes
    has_more: bool


class Subscribed(Answer):
    """`about` is [names, types] of a live query, or the token of a change stream."""

    status = "done"
    subscription: int
    about: Any


class Item(Answer):
    """The next item of a subscription. `item` is None if none came in time; `position` is then where to resume without
    a gap."""

    status = "item"
    item: Any
    is_last: bool
    position: Any = None  # since version 2

    def wire(self) -> Wire:
        fields = astuple(self)
        return "item", *(fields[:-1] if self.position is None else fields)


class Copied(Answer):
    """The answer to "copy" and "export". `file` is to be downloaded."""

    status = "done"
    row_count: int
    file: int | None


class Written(Answer):
    """The files that the last "script" has written, one after the other in `file`."""

    status = "done"
    file: int
    sizes: list[tuple[str, int]]  # path and bytes of each


class Imported(Answer):
    status = "done"
    row_count: int
    refused: Any  # rows that could not be loaded
    created: str | None  # the CREATE TABLE of a new table
    table: list[str | None]  # [schema, name]
    notes: list[str]  # what was guessed
    shown: Any  # the first rows of a dry run
