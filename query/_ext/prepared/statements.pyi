"""Runs a prepared statement (query/prepared/statements.py) that needs no Transaction, without Python's interpreter."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, TypeAlias, TypeVar, final

from phantomdb.core._ext.storage.transactions import TransactionCore
from phantomdb.query._ext.result import TextRuns
from phantomdb.query._ext.values import ParameterTypes
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.execution.plan_cache import PreparedQuery
from phantomdb.query.execution.session_state import SessionState
from phantomdb.query.result import Result
from phantomdb.query.sessions.session import Session
from phantomdb.query.tables.rows import RowTransaction

_T = TypeVar("_T")
_Row: TypeAlias = tuple[Any, ...]

class RunCounter:
    """Counts the runs of one statement in pg_stat_statements. `is_sampled`: only some of its brief runs are timed."""

    language: str
    text: str
    is_sampled: bool
    is_part: bool  # of a transaction that is counted otherwise, although none is open after it
    is_silent: bool  # it counts nothing, since its caller does
    def __init__(self, language: str, text: str, *, is_sampled: bool) -> None: ...
    def start_clock(self) -> float:
        """What note() takes as `began_s`."""
    def note(self, session: SessionState, began_s: float, rows: int) -> None:
        """Counts a run that has succeeded, unless it is a part of another statement."""
    def counting(
        self, run: Callable[[Session, Sequence[object]], Result | None], session: Session, values: Sequence[object]
    ) -> Result | None:
        """Calls `run`, and counts that as a run without rows unless it returns None."""

class Change:
    """The base of the classes in changes.pyx."""

    def __call__(
        self, core: TransactionCore, parameters: Sequence[object], rows: RowTransaction | None = None
    ) -> int | list[_Row] | None:
        """Returns the number of changed rows, or the rows of RETURNING; None: it gives up."""

@final
class DirectRun(RunCounter):
    """Runs `query`, or else `apply`, at a snapshot, in a bare TransactionCore, or in the open transaction. It
    neither waits nor fails: it gives up without an effect, also after one of `errors`. Results are like `empty`."""

    used: frozenset[int]  # the relations that it names
    fences: tuple[bytes, ...]  # the internal keys of their definitions
    fits: ParameterTypes | None
    query: PreparedQuery | None  # of a change: that for its rows, if it needs estimates
    table: int | None  # that it changes, unless the changes are nodes of `query`
    written: tuple[int, ...]  # the tables of those
    apply: Callable[..., int | list[_Row] | None] | None  # as a Change
    apply_many: Callable[..., int | None] | None  # for rows of parameters
    takes_numbers: bool  # from sequences, which currval() must know
    def __init__(
        self, catalog: Catalog, version_row: bytes, empty: Result, errors: tuple[type[BaseException], ...]
    ) -> None: ...
    @property
    def catalog(self) -> Catalog: ...
    @property
    def version_row(self) -> bytes: ...
    def run(self, session: SessionState, parameters: Sequence[object]) -> Result | None:
        """Returns the result, which it counts, or None if it gives up. Raises OutOfTime after statement_timeout."""
    def run_inline(self, session: SessionState, parameters: Sequence[object]) -> Result | None:
        """run() within the limits of work_limit.pyx."""
    def change(self, session: SessionState, apply: Callable[..., _T | None], argument: object) -> _T | None:
        """Calls another `apply` in the open transaction or in one of its own, and counts nothing."""

class ParameterOrder:
    """Which of the user's parameters are $1, $2, ... of a plan: `keys` are their names, or their indexes. `count`: how
    many the user must give; -1: any number."""

    @property
    def keys(self) -> tuple[int | str, ...]: ...
    def __init__(self, keys: tuple[int | str, ...], count: int) -> None: ...

class KnownTexts(TextRuns):
    """Finds the prepared statement of a text in the dictionary `_fast`, and runs it. Its subclass has `_execute_lifted`
    and `_execute` for other texts."""

    session: Session
    configuration: Any
    notices: list[str]
    def execute_stored(self, text: str, parameters: Sequence[object] | Mapping[str, object] = ()) -> Result:
        """Runs the statements of a text; gives the result of the last."""
    def _execute_rewritten(self, text: str, parameters: Sequence[object] | Mapping[str, object]) -> Result: ...
