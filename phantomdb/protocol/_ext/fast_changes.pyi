"""Changes that need no thread of their own: begun while frames are read, answered once they are on disk."""

from collections.abc import Callable
from typing import Any, TypeAlias

from phantomdb.core._ext.storage.engine import Engine
from phantomdb.core._ext.storage.transactions.transaction import TransactionCore
from phantomdb.protocol._ext.fast_answers import FastAnswers
from phantomdb.protocol._ext.messagepack import Codec

_Begun: TypeAlias = tuple[tuple[int, int], tuple[FastAnswers, Any, Any, bytes] | Callable[[Exception | None], None]]

class FastChanges:
    """The changes of one connection. Each one that begins is added to `begun`, as ((index, end), (`answers`, `peer`,
    the call's number, the message that answers it)); `answers` is busy until it is answered.

    may_write    whether the session is allowed to write
    """

    may_write: bool
    def __init__(
        self,
        engine: Engine,
        answers: FastAnswers,
        codec: Codec,
        peer: object,
        begun: list[_Begun],
        keys: int,
        receipts: int,
    ) -> None:
        """`keys`, `receipts`: the prefixes of their keyspaces."""
    def leave_receipts(
        self,
        identity: bytes,
        window: int,
        earlier_answers: dict[int, Any],
        fence_key: bytes | None,
        fence: bytes | None,
    ) -> None:
        """From now on each change leaves a receipt for the session `identity`. `earlier_answers`: by number, the calls
        that have already run and may be retried. Nothing is committed once `fence_key` has another row than
        `fence`."""
    def key_value(
        self, number: object, method: str, key: bytes, value: bytes | None = None
    ) -> tuple[str, bytes | None] | bool | None:
        """get, put and delete, as a call of FastAnswers."""
    def begin(self, number: object, transaction: TransactionCore, answer: tuple[object, ...]) -> bool | None:
        """Commits this transaction for a call, as a call of FastAnswers; `answer`: the items after the call's number.
        None: the transaction is rolled back."""
    def prepare(
        self, number: object, transaction: TransactionCore, answer: tuple[object, ...], hash_slot: int
    ) -> bytes | None:
        """For a transaction that the caller commits: writes its receipt to this hash slot of a group (-1: to the root),
        and returns the message that answers the call. None: the call needs the general path."""
