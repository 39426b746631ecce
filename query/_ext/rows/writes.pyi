"""Single writes of a transaction at internal keys, the test whether a key is free, and autocommit changes."""

from collections.abc import Callable
from typing import Any, TypeVar

from phantomdb.core._ext.storage.engine import Engine
from phantomdb.core._ext.storage.transactions import TransactionCore
from phantomdb.query.execution.session_state import Commits, SessionState

_T = TypeVar("_T")

def begin(engine: Engine, serializable: bool, limit_bytes: int, version: bytes, fence: bytes) -> TransactionCore | None:
    """A new transaction whose commit fails if the table definition at the internal key `fence` has changed. None: the
    catalog's version differs from `version`."""

class LoneChanges:
    """Runs the autocommit changes of one session, one after the other."""

    def __init__(self, engine: Engine, limit_bytes: int) -> None: ...
    def run(
        self,
        serializable: bool,
        version: bytes,
        fences: tuple[bytes, ...],
        apply: Callable[[TransactionCore, _T], object],
        argument: _T,
        refusals: tuple[type[BaseException], ...],
        commits: Commits | None,
        served: SessionState | None = None,
    ) -> Any:
        """Returns apply(transaction, argument) once the transaction is committed or `commits` has taken it over. None:
        nothing was written, because `apply` returned None or raised one of `refusals`, or because of a conflict or a
        change of the catalog. `fences`: see begin(). `served`: the session, if the change is part of a request."""
