"""The work that each run of a prepared query repeats around its RowProgram, without Python's interpreter."""

from collections.abc import Callable, Iterable, Sequence
from typing import Any, TypeAlias

from phantomdb.core._ext.storage.transactions import TransactionCore
from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.executors.rows.executor import RowPlan
from phantomdb.query.planning.variants import Deciding
from phantomdb.query.tables.rows import RowTransaction

from .change_counts import ChangeCounts
from .row_operators import RowProgram

_Consume: TypeAlias = Callable[[Iterable[tuple[Any, ...]]], object]  # takes the rows while they are computed

class PlanRun:
    """The runs of a RowPlan, whose `_program()` makes another program when none is idle."""

    cost: float
    read_limit: int | None
    needs_rows: bool  # a run needs the RowTransaction, and not only its core
    has_overrun: bool  # a run has read more than `_expected` rows
    @property
    def run_count(self) -> int: ...
    _expected: float
    _idle: list[tuple[RowProgram, EvaluationContext]]
    def run(
        self,
        core: TransactionCore | None,
        parameters: Sequence[object],
        rows: RowTransaction | None = None,
        version: bytes | None = None,
        check: Callable[[], object] | None = None,
        is_profiled: bool = False,
        may_give_up: bool = True,
        consume: _Consume | None = None,
    ) -> Any:
        """The rows as a list, or STALE as from RowReader. `core`: an open transaction; None: read the latest commit.
        TooManyRows: the run gave up, if it `may_give_up`. `consume`: see RowProgram.run()."""

class PreparedRun:
    """The runs of a PreparedQuery, which has `row_plan(core)`, `for_run(core, parameters)`, `_present(version)`,
    `_variant(parameters)`, `_is_extended()` and `_give_up()`."""

    _plan: RowPlan | None
    _changed: ChangeCounts | None  # None: it has no limits
    _limits: tuple[tuple[int, float, float], ...]  # (table, changes, changes if no run has overrun)
    _deciding: tuple[Deciding, ...]  # what chooses a variant
    _confined: object  # None: for_run() has no other query
    _passed: int
    _to_pass: int
    inline_rows: int  # that an inline run may read; 0: the first one asks _brief_rows()
    def _brief_rows(self) -> int: ...
    def _is_stale(self) -> bool:
        """Whether a table has more changes than its limit, so that another plan may be better."""
    def rows(
        self,
        core: TransactionCore | None,
        parameters: Sequence[object],
        rows: RowTransaction | None = None,
        version: bytes | None = None,
        check: Callable[[], object] | None = None,
        consume: _Consume | None = None,
    ) -> Any:
        """The result of RowPlan.run(); None: the vector executor must run it, or it needs `rows`, which are missing.
        An inline run raises WouldBlock instead, and also if the query must be planned first, after `inline_rows`, at
        the limit of work_limit.pyx, or when a search has read so many entries that it checks whether to go on."""
    def few_rows(
        self,
        core: TransactionCore,
        parameters: Sequence[object],
        most_cost: float,
        consume: _Consume | None = None,
        rows: RowTransaction | None = None,
    ) -> Any:
        """rows(), but None if the plan costs more than that, or `needs_rows`. `rows` are for the plan's changes."""
