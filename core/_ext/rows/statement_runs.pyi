"""The work that each run of a fast statement repeats (core/query/fast/statements.py), without Python's interpreter."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, TypeAlias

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

_Write: TypeAlias = Callable[..., int | list[tuple[Any, ...]] | None]  # RowChange.attempt()

_Row: TypeAlias = tuple[Any, ...]

def set_classes(
    result: type[Result],
    refusals: tuple[type[BaseException], ...],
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

class StatementRun(RunCounter):
    """The fields of a fast statement."""

    catalog: Catalog
    tag: str
    fits: ParameterTypes | None
    is_exact: bool
    used: frozenset[int]
    fences: tuple[bytes, ...]
    version_row: bytes
    def is_for(self, catalog: Catalog) -> bool: ...
    def counted(self, session: SessionState, parameters: Sequence[object]) -> Result | None:
        """run() for a client's statement, which pg_stat_statements counts."""

class ControlRun(StatementRun):
    """Does what its tag says."""

    def run(self, session: SessionState, parameters: Sequence[object]) -> Result | None: ...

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
    def run(self, session: SessionState, parameters: Sequence[object]) -> Result | None: ...

class QueryRun(StatementRun):
    """Runs `prepared`. It checks no time limit, and so runs under one only if it `is_brief`."""

    is_brief: bool
    names: tuple[str, ...]
    types: tuple[Type, ...]
    prepared: PreparedQuery
    def run(self, session: SessionState, parameters: Sequence[object]) -> Result | None: ...
    def run_in(self, attempt: Attempt, parameters: Sequence[object]) -> Result | None: ...

class ChangeRun(StatementRun):
    """Runs `apply`; with `needs_attempt`, inside an Attempt."""

    table: int
    apply: Callable[..., Any]
    apply_many: Callable[..., Any] | None
    names: tuple[str, ...] | None
    types: tuple[Type, ...]
    takes_numbers: bool
    needs_attempt: bool
    def run(self, session: SessionState, parameters: Sequence[object]) -> Result | None: ...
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
    def run(self, session: SessionState, parameters: Sequence[object]) -> Result | None: ...

class KeyRead:
    """A read by key, whose values `key_of` takes from the parameters."""

    def __init__(self, get: Callable[..., object], key_of: Callable[[Sequence[object]], _Row]) -> None: ...
    def read(self, core: TransactionCore | None, parameters: Sequence[object], version: bytes | None) -> Any: ...

class ComparedRead:
    def __init__(self, get: Callable[..., object], key: tuple[int, ...], compared: int, kind: type) -> None: ...
    def read(self, core: TransactionCore | None, parameters: Sequence[object], version: bytes | None) -> Any: ...

class ValuesChange:
    """Writes the rows of VALUES by `write`, a RowChange.attempt. `is_raw`: the writer tests the parameters, not
    `fits`."""

    def __init__(
        self,
        write: _Write,
        fits: ParameterTypes,
        cells: tuple[tuple[RowExpression, ...], ...],
        is_raw: bool,
    ) -> None: ...
    def apply(
        self,
        core: TransactionCore,
        parameters: Sequence[object],
        rows: RowTransaction | None = None,
        attempt: Attempt | None = None,
    ) -> int | list[_Row] | None: ...
    def apply_many(
        self,
        core: TransactionCore,
        many: Sequence[Sequence[object]],
        rows: RowTransaction | None = None,
        attempt: Attempt | None = None,
    ) -> int | None: ...

class KeyChange:
    """Writes the row of `query`, if there is one, which `shaped` turns into a source row unless it is one already."""

    def __init__(
        self,
        write: _Write,
        fits: ParameterTypes,
        query: KeyQuery,
        shaped: Callable[[Iterable[_Row], _Row], Iterable[_Row]] | None,
    ) -> None: ...
    def apply(
        self,
        core: TransactionCore,
        parameters: Sequence[object],
        rows: RowTransaction | None = None,
        attempt: Attempt | None = None,
    ) -> int | list[_Row] | None: ...

class ScanChange:
    """The same for the rows of a prepared query, whose plan may cost `most_cost`."""

    def __init__(
        self,
        write: _Write,
        fits: ParameterTypes,
        query: PreparedQuery,
        most_cost: float,
        shaped: Callable[[Iterable[_Row], _Row], Iterable[_Row]] | None,
        is_streamed: bool,
    ) -> None: ...
    def apply(
        self,
        core: TransactionCore,
        parameters: Sequence[object],
        rows: RowTransaction | None = None,
        attempt: Attempt | None = None,
    ) -> int | list[_Row] | None: ...

class KeyQuery:
    """Computes expressions over the row that `reader` finds by its key, and the parameters."""

    def __init__(
        self, reader: RowReader, key_of: Callable[[Sequence[object]], _Row], expressions: tuple[RowExpression, ...]
    ) -> None: ...
    def read(self, core: TransactionCore, parameters: Sequence[object]) -> list[_Row] | None:
        """None: the key needs a conversion."""

class ParameterOrder:
    """Which of the user's parameters are $1, $2, ... of a plan: `keys` are their names, or their indexes. `count`: how
    many the user must give; -1: any number."""

    @property
    def keys(self) -> tuple[int | str, ...]: ...
    def __init__(self, keys: tuple[int | str, ...], count: int) -> None: ...

class KnownTexts:
    """Finds the fast statement of a text in the dictionary `_fast`, and runs it. Its subclass has `_execute_lifted` and
    `_execute` for other texts."""

    session: Session
    configuration: Any
    notices: list[str]
    def execute_stored(self, text: str, parameters: Sequence[object] | Mapping[str, object] = ()) -> Result:
        """Runs the statements of a text; gives the result of the last."""
