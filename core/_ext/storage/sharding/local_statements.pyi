"""Validates and locks a statement in its own thread, if its rows lie in one group that this node leads."""

from typing import Protocol, Self, final

from phantomdb.core._ext.storage.engine import Engine
from phantomdb.core._ext.storage.transactions import TransactionCore
from phantomdb.core.storage.sharding.remote_intents import RemoteIntents
from phantomdb.core.storage.sharding.router import Router

from .leading import LeadingEngine
from .placer import Placer, SmallCommit, SmallStatement

class _Routing(Protocol):
    router: Router

    def validate_and_lock_anywhere(self, core: TransactionCore) -> int | None: ...
    def present(self) -> int: ...
    def lock_definitions(self, statement: SmallStatement) -> bool: ...
    def remote_intents(self, core: TransactionCore, number: int) -> RemoteIntents: ...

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

@final
class CommitAppender:
    """Validates small commits and appends them to a group's log. It is for one thread."""

    def __new__(cls, leading: LeadingEngine) -> Self: ...
    def append(self, commit: SmallCommit, root: Engine) -> int:
        """Returns the entry's stamp. The commit's reads of the root are validated in the engine `root`."""
