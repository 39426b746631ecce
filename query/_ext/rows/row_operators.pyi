"""The row executor's operators: a query as a tree of iterators that pass rows to each other in one frame."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, Final, TypeAlias

from phantomdb.core._ext.storage.engine import Engine
from phantomdb.core._ext.storage.transactions import TransactionCore
from phantomdb.query._ext.values import EvaluationContext, RowExpression

_Consume: TypeAlias = Callable[[Iterable[tuple[Any, ...]]], object]  # takes the rows while they are computed

INNER: Final[int]  # join modes
LEFT: Final[int]
SEMI: Final[int]
ANTI: Final[int]

class TooManyRows(Exception):
    """A run has exceeded its read limit; another executor must take over."""

class Execution:
    """What the operators of a program share while it runs."""

class Operator:
    """Produces rows one at a time. `loops`, `rows` and `seconds` (which includes its inputs' time) add up over the
    profiled runs."""

    @property
    def loops(self) -> int: ...
    @property
    def rows(self) -> int: ...
    @property
    def seconds(self) -> float: ...

class RowSource:
    """The rows of a run, computed one at a time while it lasts."""

    def __iter__(self) -> RowSource: ...
    def __next__(self) -> tuple[Any, ...]: ...

def as_they_are(rows: Iterable[tuple[object, ...]]) -> Iterable[tuple[object, ...]]:
    """As the `consume` of a run, it makes that return a list or a Spool of all its rows."""

class RowProgram:
    """A query ready to run: a tree of operators, and where in a frame of `width` the columns of its result are. For
    one run at a time. `context`: its `parameters` are those of the run. `subqueries`: the SubqueryRows in its
    expressions."""

    def __init__(
        self,
        engine: Engine,
        root: Operator,
        width: int,
        outputs: Iterable[int],
        context: EvaluationContext,
        subqueries: Iterable[SubqueryRows],
    ) -> None: ...
    @property
    def root(self) -> Operator: ...
    @property
    def read_count(self) -> int:
        """Rows read by the last run."""
    def run(
        self,
        core: TransactionCore | None,
        parameters: Sequence[object],
        version: bytes | None = None,
        read_limit: int | None = None,
        check: Callable[[], object] | None = None,
        is_profiled: bool = False,
        consume: _Consume | None = None,
    ) -> Any:
        """The rows as a list of tuples, or what `consume` makes of them. That may write: it gets the rows one at a
        time only from a single scan, which does not see later writes.

        `core`: an open transaction, which tracks the reads. If it is None, the newest
        commit is read, and the result is STALE if `version` is set and differs from the catalog's version row.
        TooManyRows: more than `read_limit` rows were read. `check` is called periodically, and raises to end the
        run. Errors of expressions; CorruptionError."""

    def begin(
        self,
        core: TransactionCore,
        parameters: Sequence[object],
        read_limit: int | None,
        check: Callable[[], object] | None,
    ) -> None:
        """Begins a run that pauses. `read_limit` holds until the end of the first fetch(). end() must follow, even
        after an error."""

    def fetch(self, count: int, check: Callable[[], object] | None) -> list[tuple[object, ...]]:
        """The next rows of that run; fewer than `count` are the last. What it has read is in the read set then."""

    def end(self) -> None:
        """Ends that run. It does not touch the transaction, so any thread may call it at any time between fetches."""

class ValuesRows(Operator):
    """Rows of expressions, at `base` of the frame."""

    def __init__(self, rows: Iterable[Iterable[RowExpression]], base: int) -> None: ...

class FunctionRows(Operator):
    """The rows of the iterable call(frame), at `base` of the frame, fetched lazily. `takes_core`: the run's transaction
    follows the frame."""

    def __init__(
        self, call: Callable[..., Iterable[tuple[object, ...]]], base: int, *, takes_core: bool = False
    ) -> None: ...

class EachValue(Operator):
    """The distinct non-NULL values of some expressions, or with `is_array` of the elements of one, each at `position`
    of the frame. `key` maps a value to what is compared; None: the value itself."""

    def __init__(
        self, expressions: Iterable[RowExpression], position: int, key: Callable[[Any], object] | None, is_array: bool
    ) -> None: ...

class FilterRows(Operator):
    """The rows for which all tests are true."""

    def __init__(self, source: Operator, tests: Iterable[RowExpression]) -> None: ...

class ComputeRows(Operator):
    """Adds the values of expressions: `items` are (position in the frame, expression). `is_volatile`: they must be
    computed for skipped rows, too."""

    def __init__(
        self, source: Operator, items: Sequence[tuple[int, RowExpression]], is_volatile: bool = False
    ) -> None: ...

class LimitRows(Operator):
    """Skips `offset` rows, then produces at most `count`; either may be None. number(value, is_count) converts their
    values to an int, or to None for NULL. `ties`: it also produces the next rows for which this has the same value
    as for the last of those."""

    def __init__(
        self,
        source: Operator,
        count: RowExpression | None,
        offset: RowExpression | None,
        number: Callable[[int | None, bool], int | None],
        ties: RowExpression | None = None,
    ) -> None: ...

class NestedLoop(Operator):
    """For each row of `left` the rows of `right`, restarted, for which all tests are true. `nulls`: positions of the
    right columns."""

    def __init__(
        self, left: Operator, right: Operator, mode: int, tests: Iterable[RowExpression], nulls: Iterable[int]
    ) -> None: ...

class SubqueryRows:
    """A callable that returns the rows of a subquery for the row in the frame, at most `limit` (0: all). The rows of an
    uncorrelated subquery are cached for the whole run."""

    def __init__(self, root: Operator, outputs: Iterable[int], limit: int, is_correlated: bool) -> None: ...
    def __call__(self, row: Sequence[object]) -> Sequence[tuple[Any, ...]]: ...
    def __iter__(self) -> Iterator[tuple[object, ...]]:
        """All rows, each computed when it is asked for."""
