"""Validates and locks a statement in its own thread, if its rows lie in one group that this node leads."""

from typing import Protocol, Self, final

from phantomdb.core._ext.sharding.placer import Placer, SmallCommit, SmallStatement
from phantomdb.core._ext.storage.engine import Engine
from phantomdb.core._ext.storage.transactions.transaction import TransactionCore
from phantomdb.core.storage.sharding.router import LedGroup, Router

class _Routing(Protocol):
    router: Router

    def validate_and_lock_anywhere(self, core: TransactionCore) -> int | None: ...
    def present(self) -> int: ...
    def lock_definitions(self, statement: SmallStatement) -> bool: ...
    def remote_intents(self, core: TransactionCore, number: int) -> IntentFields: ...

class IntentFields:
    """What each statement changes of a RemoteIntents, which implements _enter_group() and unlocked_reads()."""

    asked: set[int]  # the groups that may have intents
    held: set[int]  # the groups that must have some
    step: int  # how many statements it has validated through the router
    refusals: int  # how often the running statement has been refused
    is_partial: bool  # the running statement was refused in one group, and may have intents in others
    marks_here: tuple[object, ...] | None  # of its intents in this engine, before that statement
    _unlocked: dict[bytes, int]  # batches that it has read in the root, each with its first step
    _fences: dict[bytes, int]  # the keys among them that no lock keeps, each with its snapshot
    _home: LedGroup | None  # of its last small statement, unless a savepoint has followed

    def note_validated(self) -> None:
        """Notes that a whole statement has been validated and locked."""
    def _enter_group(self, statement: SmallStatement, root: Engine) -> int | None: ...

@final
class LocalStatements:
    """Leaves any other statement to `routing`, as also one for which the group raises one of `refusals`."""

    def __new__(cls, routing: _Routing, placer: Placer, refusals: tuple[type[BaseException], ...]) -> Self: ...
    def validate_and_lock(self, core: TransactionCore) -> int | None:
        """Ends a statement as TransactionCore.validate_and_lock() does. Returns None if the root's engine can do that
        by itself."""
    def written_hash_slot(self, core: TransactionCore) -> int:
        """As TransactionCore.written_hash_slot(), by the writes that are in memory."""
    def small_commit(self, core: TransactionCore) -> SmallCommit | None:
        """Returns the transaction for Participant.commit_small(), or None if it needs a coordinator."""
