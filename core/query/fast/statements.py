"""Statements so simple that they need no executor: parameters in, one call of the row reader or writer, rows out.

    FastRead      a point, a range of the primary key or of an index, or a row and the row to which it refers
    FastChange    a change of few rows that needs no session

plans.py and changes.py create them. Each is valid for one version of the catalog, and any thread may run it. A
statement that converts a parameter is valid only for the Python classes with which it was bound. The others are exact:
codecs refuse any value that a column does not take unconverted.

`run` returns None if the statement needs the general path: the catalog has changed, a value needs conversion, a
constraint is broken, or another transaction committed first. It leaves no trace then except for ids and sequence values
that it took. So only the general path raises errors, and this module can give up at any time: by None, or by one of
FALLBACK_ERRORS. Any other exception is a fault, and is raised.

A statement outside of a transaction needs no Transaction: a read has the snapshot of its one call, a write a
TransactionCore. The `run` of both is compiled (_ext/rows/runs/statements.pyx).
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Iterable, Sequence
from types import FunctionType
from typing import TYPE_CHECKING, Any

from msgspec import Struct

from phantomdb.core import context
from phantomdb.core._ext.rows.row_expressions import ColumnValue, Constant, RowExpression, RowFunction
from phantomdb.core._ext.rows.row_operators import TooManyRows
from phantomdb.core._ext.rows.runs.statements import ChangeRun, QueryRun, ReadRun, StatementRun, set_admin, set_classes
from phantomdb.core._ext.values.field_path import FieldMismatch
from phantomdb.core._ext.values.giving_up import GiveUp
from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.keys import CATALOG_PREFIX
from phantomdb.core.catalog.storage import VERSION_BYTES, fence_key
from phantomdb.core.errors import PhantomError
from phantomdb.core.plans import plan
from phantomdb.core.plans.rewrite import walk
from phantomdb.core.query.fast.attempts import Attempt
from phantomdb.core.query.result import Result
from phantomdb.core.roles import Role

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions.transaction import TransactionCore
    from phantomdb.core.query.sessions.state import SessionState
    from phantomdb.core.tables.rows import RowTransaction
    from phantomdb.core.values import Type

Row = tuple[object, ...]
Parameters = Sequence[object]

# After these the general path runs the call, and raises the error in its final form if there is one. Python's own
# classes among them come from values alone: a number out of range, half a surrogate pair.
FALLBACK_ERRORS = (GiveUp, PhantomError, FieldMismatch, TooManyRows, ArithmeticError, UnicodeEncodeError)
set_classes(Result, FALLBACK_ERRORS, Attempt, context.enter, context.leave)
set_admin(Role.ADMIN)


class FastStatement(StatementRun):
    """A statement prepared for one `catalog`. `is_exact`: it takes parameters of any class, otherwise only of those
    with which it was bound. `used`: the relations that it names; a transaction in which it runs commits only if none of
    their definitions has changed."""

    __slots__ = ()

    def __init__(self, catalog: Catalog, tag: str, is_exact: bool) -> None:
        self.language, self.text = "sql", ""  # the frontend sets them
        self.is_sampled = isinstance(self, ReadRun | QueryRun)
        self.tag, self.catalog, self.is_exact = tag, catalog, is_exact
        self.used = frozenset()
        self.fits = None  # its test of the parameters, if it has one
        self.fences = ()  # the internal keys of their definitions
        self.stored_version = catalog.stored_version
        self.version_row = catalog.stored_version.to_bytes(VERSION_BYTES, "big")
        self.has_own_run = isinstance(type(self).run, FunctionType)

    def add_relations(self, relations: Iterable[int]) -> None:
        """Adds relations to `used`."""
        self.used = self.used.union(self.catalog.with_tables_below(relations))
        self.fences = tuple([bytes((CATALOG_PREFIX,)) + fence_key(relation) for relation in sorted(self.used)])

    def run_in(self, attempt: Attempt, parameters: Parameters) -> Result | None:
        """run() for a trigger of a fast change, which gives up as a whole after None or an error."""
        return None

    def brief(self) -> FastStatement | None:
        """The same statement for a caller that must not be held up: it gives up after a few rows. None: even those
        could take long."""
        return None


# -------------------------------------------------------------------- operands


class Operand(Struct, frozen=True):
    """A value of a statement: parameter `index`, or the constant `value`, converted by `convert` if there is one."""

    index: int | None
    value: Any = None
    convert: Callable[[Any], Any] | None = None

    def of(self, parameters: Parameters) -> object:
        value = self.value if self.index is None else parameters[self.index]
        return value if self.convert is None else self.convert(value)


def expressions_of(operands: Iterable[Operand]) -> list[RowExpression]:
    """The operands as expressions over the parameters."""
    return [
        RowFunction(operand.of)
        if operand.convert is not None
        else Constant(operand.value)
        if operand.index is None
        else ColumnValue(operand.index)
        for operand in operands
    ]


def are_exact(operands: Iterable[Operand]) -> bool:
    return all(operand.convert is None for operand in operands)


def values_of(operands: Sequence[Operand]) -> Callable[[Parameters], Row]:
    """A function from parameters to the values of all operands."""
    indexes = [operand.index for operand in operands if operand.index is not None and operand.convert is None]
    if len(indexes) == len(operands):
        from phantomdb.core.indexes.keys import picker

        return picker(indexes)
    return lambda parameters: tuple([operand.of(parameters) for operand in operands])


# -------------------------------------------------------------------- queries


class FastRead(ReadRun, FastStatement):
    """A query that is one call of the row reader. `read` takes a transaction or None, the parameters, and a version row
    or None. It returns rows, STALE, or None to give up."""

    __slots__ = ()

    def __init__(
        self,
        catalog: Catalog,
        tag: str,
        is_exact: bool,
        query: plan.Query,
        read: Callable[[TransactionCore | None, Parameters, bytes | None], object],
    ) -> None:
        FastStatement.__init__(self, catalog, tag, is_exact)
        self.names, self.types = tuple(query.names), tuple([column.type for column in query.columns])
        self.read = read
        self.parameter_count = max(
            (part.index + 1 for part in walk(query.plan) if isinstance(part, plan.Parameter)), default=0
        )

    def run_in(self, attempt: Attempt, parameters: Parameters) -> Result | None:
        attempt.use(self.used, self.fences)
        read = getattr(self.read, "few", self.read)  # of a RangeQuery
        rows = read(attempt.core, parameters, None)
        return None if rows is None else Result(self.names, self.types, rows, None, self.tag, len(rows))

    def brief(self) -> FastRead:
        if (few := getattr(self.read, "few", None)) is None:
            return self
        brief = copy.copy(self)
        brief.read = few
        return brief


# -------------------------------------------------------------------- changes

# (transaction, parameters[, its rows if it is an explicit one[, an Attempt]]) -> the number of changed rows, or the
# rows of RETURNING; None to give up.
Change = Callable[..., object]


class FastChange(ChangeRun, FastStatement):
    """A change that needs no session. `apply_many` takes rows of parameters, and gives a number. `names` and `types`
    are those of RETURNING; `names` is None without that clause. `has_many_rows`: see PreparedQuery."""

    __slots__ = ("has_many_rows",)

    def __init__(
        self,
        catalog: Catalog,
        tag: str,
        is_exact: bool,
        table: int,
        apply: Change,
        apply_many: Change | None = None,
        names: tuple[str, ...] | None = None,
        types: tuple[Type, ...] = (),
    ) -> None:
        FastStatement.__init__(self, catalog, tag, is_exact)
        self.table, self.apply, self.apply_many = table, apply, apply_many
        self.names, self.types = names, types
        self.has_many_rows: Callable[[], bool] = bool
        self.takes_numbers = False  # from sequences, which currval() must know
        self.needs_attempt = False  # for its triggers, or functions such as now()
        self.add_relations((table,))

    def brief(self) -> FastChange:
        return self

    def run_many(self, session: SessionState, rows: Sequence[Parameters]) -> int | None:
        """run() for each row of parameters, all or none. Returns the total number of changed rows."""
        count: int | None = self._run(session, self.apply_many or self._one_by_one, rows)
        if self.takes_numbers:
            session.sequence_values.update(session.engine.tables.sequences.noted())
        if count is not None:
            session.engine.statistics.note(self.table, count)
        return count

    def _one_by_one(
        self,
        core: TransactionCore,
        many: Sequence[Parameters],
        rows: RowTransaction | None = None,
        attempt: Attempt | None = None,
    ) -> int | None:
        total = 0
        for parameters in many:
            count = self.apply(core, parameters, rows, attempt)
            if count is None:
                return None
            total += count if self.names is None else len(count)
        return total
