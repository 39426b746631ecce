"""The work that each run of a fast statement repeats (core/query/fast/statements.py), without Python's interpreter."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, TypeAlias

from phantomdb.core._ext.rows.result_fields import TextRuns
from phantomdb.core._ext.rows.row_expressions import ParameterTypes, RowExpression
from phantomdb.core._ext.rows.row_reader import RowReader
from phantomdb.core._ext.storage.transactions.transaction import TransactionCore
from phantomdb.core.access.values import SessionValues
from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.query.fast.attempts import Attempt
from phantomdb.core.query.fast.prepared import PreparedQuery
from phantomdb.core.query.fast.statements import FastStatement
from phantomdb.core.query.result import Result
from phantomdb.core.query.sessions.session import Session
from phantomdb.core.query.sessions.state import SessionState
from phantomdb.core.tables.rows import RowTransaction
from phantomdb.core.values import Type

_Row: TypeAlias = tuple[Any, ...]

def set_admin(role: object) -> None:
    """Names the role whose statements need not follow changes of rights."""

def set_classes(
    result: type[Result],
    errors: tuple[type[BaseException], ...],
    attempt: type[Attempt],
    enter: Callable[[Any], object],
    leave: Callable[[Any], None],
) -> None:
    """Sets the class of results, the errors after which a run gives up, the class of attempts, and the functions that
    make one the statement's context."""

class RunCounter:
    """Counts the runs of one statement in pg_stat_statements. `is_sampled`: only some of its brief runs are timed."""

    language: str
    text: str
    is_sampled: bool
    def __init__(self, language: str, text: str, *, is_sampled: bool) -> None: ...
    def start_clock(self) -> float:
        """What note() takes as `began_s`."""
    def note(self, session: SessionState, began_s: float, rows: int) -> None:
        """Counts a run that has succeeded, unless it is a part of another statement."""
    def counting(
        self, run: Callable[[Session, Sequence[object]], Result | None], session: Session, values: Sequence[object]
    ) -> Result | None:
        """Calls `run`, and counts that as a run without rows unless it returns None."""

class StatementRun(RunCounter):
    """The fields of a fast statement."""

    catalog: Catalog
    tag: str
    fits: ParameterTypes | None
    is_exact: bool
    has_own_run: bool  # its class has a run() in Python
    stored_version: int  # of `catalog`
    used: frozenset[int]
    fences: tuple[bytes, ...]
    version_row: bytes
    def run(self, session: SessionState, parameters: Sequence[object]) -> Result | None:
        """The result, or None: nothing has changed, and the statement needs the general path."""
    def is_for(self, catalog: Catalog) -> bool: ...
    def counted(self, session: SessionState, parameters: Sequence[object]) -> Result | None:
        """run() for a client's statement, which pg_stat_statements counts."""

class ControlRun(StatementRun):
    """Does what its tag says."""

class ReadRun(StatementRun):
    """Runs `read`."""

    names: tuple[str, ...]
    types: tuple[Type, ...]
    read: Callable[[TransactionCore | None, Sequence[object], bytes | None], Any]
    parameter_count: int
    def counted_read(
        self,
        session: SessionState,
        read: Callable[..., object],
        core: TransactionCore | None,
        parameters: Sequence[object],
        version: bytes | None,
    ) -> object:
        """counted() for a caller that needs no Result, and brings the `read`."""

class QueryRun(StatementRun):
    """Runs `prepared`. It checks no time limit, and so runs under one only if it `is_brief`."""

    is_brief: bool
    names: tuple[str, ...]
    types: tuple[Type, ...]
    prepared: PreparedQuery
    def run_in(self, attempt: Attempt, parameters: Sequence[object]) -> Result | None: ...

class Change:
    """The base of the classes in changes.pyx."""

    def __call__(
        self,
        core: TransactionCore,
        parameters: Sequence[object],
        rows: RowTransaction | None = None,
        attempt: Attempt | None = None,
    ) -> int | list[_Row] | None:
        """Returns the number of changed rows, or the rows of RETURNING; None: it gives up."""

class ChangeRun(StatementRun):
    """Runs `apply`; with `needs_attempt`, inside an Attempt."""

    table: int
    apply: Callable[..., Any]
    apply_many: Callable[..., Any] | None
    names: tuple[str, ...] | None
    types: tuple[Type, ...]
    takes_numbers: bool
    needs_attempt: bool
    def run_in(self, attempt: Attempt, parameters: Sequence[object]) -> Result | None: ...
    def _run(self, session: SessionState, apply: Callable[..., Any], parameters: object) -> Any:
        """The result of `apply`, in the open transaction or in one of its own. None: nothing has changed."""
    def _attempted(
        self,
        session: SessionState,
        apply: Callable[..., object],
        core: TransactionCore,
        parameters: Sequence[object],
        rows: RowTransaction | None = None,
    ) -> object:
        """Calls `apply` inside an Attempt."""

class GuardedRun(StatementRun):
    inner: FastStatement
    session_values: SessionValues | None
    run_values: Callable[[SessionState, _Row], _Row] | None
    count: int
    width: int

class KeyRead:
    """The row whose key the expressions `key` take from the parameters. With `other` it is joined with the row of that
    reader whose key it has at the positions `links`; `picks` are then the positions to return, over both rows."""

    def __init__(
        self,
        reader: RowReader,
        key: Iterable[RowExpression],
        other: RowReader | None = None,
        links: tuple[int, ...] = (),
        picks: tuple[int, ...] = (),
    ) -> None: ...
    def __call__(self, core: TransactionCore | None, parameters: Sequence[object], version: bytes | None) -> Any:
        """As RowReader.get()."""

class ComparedRead:
    def __init__(self, get: Callable[..., object], key: tuple[int, ...], compared: int, kind: type) -> None: ...
    def read(self, core: TransactionCore | None, parameters: Sequence[object], version: bytes | None) -> Any: ...

class ParameterOrder:
    """Which of the user's parameters are $1, $2, ... of a plan: `keys` are their names, or their indexes. `count`: how
    many the user must give; -1: any number."""

    @property
    def keys(self) -> tuple[int | str, ...]: ...
    def __init__(self, keys: tuple[int | str, ...], count: int) -> None: ...

class KnownTexts(TextRuns):
    """Finds the fast statement of a text in the dictionary `_fast`, and runs it. Its subclass has `_execute_lifted` and
    `_execute` for other texts."""

    session: Session
    configuration: Any
    notices: list[str]
    def execute_stored(self, text: str, parameters: Sequence[object] | Mapping[str, object] = ()) -> Result:
        """Runs the statements of a text; gives the result of the last."""
