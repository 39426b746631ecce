"""Changes that need no thread of their own: begun while frames are read, answered once they are on disk."""

from collections.abc import Callable
from typing import Any, TypeAlias

from phantomdb.core._ext.storage.engine import Engine
from phantomdb.core._ext.storage.transactions.transaction import TransactionCore
from phantomdb.core.errors import PhantomError
from phantomdb.protocol._ext.fast_answers import FastAnswers
from phantomdb.protocol._ext.messagepack import Codec

_Begun: TypeAlias = tuple[tuple[int, int], tuple[FastAnswers, Any, Any, bytes] | Callable[[Exception | None], None]]

class FastChanges:
    """The changes of one connection. Each one that begins is added to `begun`, as ((index, end), (`answers`, `peer`,
    the call's number, the message that answers it)); `answers` is busy until it is answered.

    may_write      whether the session is allowed to write
    commit_routed  in a cluster, AcrossNodes.commit()
    routed_failed  gets the call and the error if such a commit fails, in any thread
    """

    may_write: bool
    commit_routed: Callable[[TransactionCore, Callable[[PhantomError | None], object]], bool] | None
    routed_failed: Callable[[list[object], PhantomError], object]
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
    def begin_routed(
        self,
        number: object,
        statement: int,
        parameters: list[object],
        transaction: TransactionCore,
        answer: tuple[object, ...],
    ) -> bool | None:
        """Does what begin() does, by `commit_routed`, for a call "run". Its receipt lies beside its rows."""
