"""The logical plan: what every frontend compiles to and both executors run.

    SELECT name, count(*) FROM item WHERE price > 5 GROUP BY name ORDER BY 2 DESC LIMIT 3

    Limit(3)
      Sort(c6 descending)
        Aggregate(keys c5 = c1; c6 = count(*))
          Filter(c2 > 5)
            Scan(table 17: c1 = column 2, c2 = column 3)

Everything is resolved: tables and stored columns are catalog ids, every output of every node has its own number
(`Column.id`, unique in the statement), every expression has a type, and every conversion is a Cast. So a reference
needs no qualifier, a correlated subquery just names an outer column, and the lower layers know nothing of names, scopes
or the query's syntax.

Nodes are values: immutable, compared by content. `query/plans/builder.py` makes them.
"""

from __future__ import annotations

from collections.abc import Callable
from decimal import Decimal
from enum import StrEnum
from itertools import count
from typing import Any, Self, cast

from msgspec import Struct

from phantomdb.query._ext.values import EQUAL
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import PYTHON_PREFIX, SOLE_OVERLOADS, Overload, overload_of
from phantomdb.query.support.structs import PublicStruct
from phantomdb.query.values import BOOL, Type, Value

# Scan outputs that are not stored columns: the row's encoded primary key, and its record (the other columns in their
# stored form), which only the row executor provides.
ROW_KEY = -1
ROW_RECORD = -2
# For RETURNING of an INSERT: 0 for a new row, another number if ON CONFLICT has updated an existing one.
ROW_CHANGE = -3
# What the row executor adds to a scan that it wants ranked by an index (query/executors/rows/rankings.py).
ROW_RANK = -4


class Part:
    """An expression or a node. `facts` caches what plans/facts.py has derived, and `_overload` what a call means;
    neither is part of the value."""

    __slots__ = ("_overload", "facts")
    facts: Any  # Facts, which cannot be imported here; msgspec evaluates this annotation

    def __hash__(self: Any) -> int:
        """In Python, so that a tree that is too deep raises RecursionError: Struct's would overflow the C stack."""
        return Struct.__hash__(self)


class Calling:
    """A base of the parts that call a function. A stored plan has only the function's name; whoever wants to know what
    the call does asks its overload, since one name may have several meanings (functions/properties.py)."""

    __slots__ = ()

    @property
    def overload(self: Any) -> Overload:
        overload: Overload | None = SOLE_OVERLOADS.get(self.name) or getattr(self, "_overload", None)
        if overload is None:
            overload = overload_of(self.name, self.arguments)
            _keep_overload(self, overload)
        return overload

    @property
    def operation(self: Any) -> Operation:
        overload: Overload = SOLE_OVERLOADS.get(self.name) or self.overload
        return overload.operation

    def meaning(self, overload: Overload) -> Self:
        """The call itself. Whoever has resolved it already spares `overload` the work."""
        _keep_overload(self, overload)
        return self


_keep_overload: Callable[[Calling, Overload], None] = vars(Part)["_overload"].__set__  # plans are frozen


# -------------------------------------------------------------------- expressions


class Expression(Part, PublicStruct, frozen=True):
    """Has a type; may be evaluated for a row."""

    type: Type


class Literal(Expression, frozen=True):
    value: Value
    is_untyped: bool = False  # a quoted string without a type, which its context decides

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Literal):
            return NotImplemented
        return _is_same(self.value, other.value) and self.type == other.type and self.is_untyped == other.is_untyped

    __ne__ = object.__ne__  # the negation of __eq__

    def __hash__(self) -> int:
        # Lists and dicts cannot be hashed, but equal ones have the same repr().
        return hash((self.type, repr(self.value)))


def _is_same(one: object, other: object) -> bool:
    """Whether one constant can stand for another. For Python's ==, true is 1, 1.0 is 1.00, and -0 is 0."""
    if one is other:
        return True
    if isinstance(one, bool) or isinstance(other, bool):
        return False
    if isinstance(one, list) and isinstance(other, list):
        return len(one) == len(other) and all(map(_is_same, one, other))
    if isinstance(one, dict) and isinstance(other, dict):
        return one.keys() == other.keys() and all(_is_same(value, other[key]) for key, value in one.items())
    if isinstance(one, _NUMBERS) and isinstance(other, _NUMBERS):
        return str(one) == str(other)
    return one == other


_NUMBERS = (int, float, Decimal)


class Parameter(Expression, frozen=True):
    index: int  # from 0
    is_untyped: bool = False  # passed as str or None: its context decides the type


class Column(Expression, frozen=True, gc=False):
    """An output of a node, by its number; in a correlated subquery, of a node outside of it. Cached plans have so many
    that the garbage collector is spared them; none is part of a cycle."""

    id: int
    name: str = ""  # for EXPLAIN and messages only; not compared

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Column):
            return NotImplemented
        return self.id == other.id and (self.type is other.type or self.type == other.type)

    __ne__ = object.__ne__  # the negation of __eq__; Struct's own would compare all fields

    def __hash__(self) -> int:
        return self.id


_numbers = count(1 << 32)


def extra_column(type_: Type, name: str = "") -> Column:
    """A column that the core adds to a plan. Its number is above all those that a builder assigns."""
    return Column(type_, next(_numbers), name)


class Call(Expression, Calling, frozen=True):
    """A scalar function or operator of query/functions: `name` with arguments already converted to what the
    chosen overload takes. Also "and", "or", "not", "is null", "in" (first argument in the others)."""

    name: str
    arguments: tuple[Expression, ...]


class Cast(Expression, frozen=True):
    """A conversion to `type`. An explicit one may lose data (text is cut to its length); an implicit one raises."""

    argument: Expression
    is_explicit: bool = False


class Field(Expression, frozen=True):
    """The value at a path of names in a document; NULL if it is null or missing. With the type `any` or jsonb it may be
    any value. With another type, a value that does not have it raises FieldMismatch when it is read, and the statement
    must be planned again with `any`. `reading` says which values count as having the type
    (query/_ext/values/field_path)."""

    document: Expression  # jsonb or any
    path: tuple[str, ...]
    reading: int = EQUAL


class Case(Expression, frozen=True):
    """The value of the first branch whose condition is true, else the default."""

    branches: tuple[tuple[Expression, Expression], ...]
    default: Expression


class SortKey(PublicStruct, frozen=True):
    expression: Expression
    is_descending: bool = False
    nulls_first: bool = False


class AggregateCall(Expression, Calling, frozen=True):
    """Only as an item of Aggregate or, with a window around it, of Window. Of an ordered-set aggregate (WITHIN GROUP)
    the arguments are the direct ones, then the values that `order_by` sorts."""

    name: str
    arguments: tuple[Expression, ...]
    is_distinct: bool = False
    order_by: tuple[SortKey, ...] = ()  # of the values, or WITHIN GROUP
    condition: Expression | None = None  # FILTER (WHERE ...)


class FrameUnit(StrEnum):
    ROWS = "rows"
    RANGE = "range"
    GROUPS = "groups"


class BoundKind(StrEnum):
    UNBOUNDED_PRECEDING = "unbounded preceding"
    PRECEDING = "preceding"
    CURRENT_ROW = "current row"
    FOLLOWING = "following"
    UNBOUNDED_FOLLOWING = "unbounded following"


class Frame(PublicStruct, frozen=True):
    unit: FrameUnit
    start: BoundKind
    start_offset: Expression | None
    stop: BoundKind
    stop_offset: Expression | None
    exclude: str = ""  # "", "current row", "group", "ties"


class WindowCall(Expression, frozen=True):
    """Only as an item of Window."""

    call: AggregateCall  # or a pure window function by its name
    partition_by: tuple[Expression, ...] = ()
    order_by: tuple[SortKey, ...] = ()
    frame: Frame | None = None
    ignore_nulls: bool = False


class SetCall(Expression, Calling, frozen=True):
    """One column of a function that yields rows, inside an expression. Only while a statement is bound: the call then
    becomes a function of a ProjectSet."""

    name: str
    arguments: tuple[Expression, ...]
    fields: tuple[tuple[str, Type], ...]  # the names and types of the function's columns
    field: int  # the position of this one


class SubqueryKind(StrEnum):
    SCALAR = "scalar"  # one column, at most one row; NULL for none
    EXISTS = "exists"
    ANY = "any"  # left OPERATOR ANY (rows); IN is = ANY
    ALL = "all"
    ARRAY = "array"  # all rows of one column as an array
    ROWS = "rows"  # all rows, in their order, as an array of rows


class Subquery(Expression, frozen=True):
    kind: SubqueryKind
    plan: Node
    outputs: tuple[Column, ...]  # the columns of the plan that count, in order
    operator: str = ""  # ANY, ALL: =, <>, <, <=, >, >=
    left: tuple[Expression, ...] = ()  # ANY, ALL: as many as outputs


# -------------------------------------------------------------------- nodes


class Node(Part, PublicStruct, frozen=True):
    """Yields rows. Its outputs are the columns it lists and, unless stated otherwise, those of its input."""


class FieldSource(PublicStruct, frozen=True):
    """A Field of the documents in a stored column, read without the rest of them."""

    stored: int
    path: tuple[str, ...]
    type: Type
    reading: int = EQUAL


Source = int | FieldSource  # id of a stored column in the catalog, ROW_KEY, or a field


class ScanColumn(PublicStruct, frozen=True, gc=False):
    column: Column
    source: Source

    @property
    def stored(self) -> int:
        """The source as the id of a stored column, as in a frontend's plan. Only optimized plans scan fields."""
        assert isinstance(self.source, int)
        return self.source


class Scan(Node, frozen=True):
    """All rows of a table. Which index or range is read is the executors' choice (query/planning/access.py)."""

    table: int
    columns: tuple[ScanColumn, ...]
    as_of: Expression | None = None  # a commit timestamp, or a date and time; None: the transaction's snapshot
    is_invokers: bool = False  # in the query of a view: it is read with the rights of the view's user
    through: int = 0  # ... or else with those of the owner of this inner view; 0: of the view itself


class ViewScan(Node, frozen=True):
    """All rows of a view, for a role that rules may concern: query/enforcement/guard.py puts the view's query in its
    place. The source of a column is its position, from 1."""

    view: int
    columns: tuple[ScanColumn, ...]
    as_of: Expression | None = None


class RowsByKey(Node, frozen=True):
    """The rows of a table at the ROW_KEYs of an array, in its order; missing rows are skipped. Only the row executor
    runs it."""

    table: int
    columns: tuple[ScanColumn, ...]
    keys: Expression


class Values(Node, frozen=True):
    """Rows written out. No columns and one empty row: SELECT without FROM."""

    columns: tuple[Column, ...]
    rows: tuple[tuple[Expression, ...], ...]


class TableFunction(Node, Calling, frozen=True):
    """A function that yields rows: generate_series, unnest, jsonb_array_elements, ..."""

    name: str
    arguments: tuple[Expression, ...]
    columns: tuple[Column, ...]
    ordinality: Column | None = None


class VirtualTable(Node, frozen=True):
    """Rows made from the catalog by name: information_schema and pg_catalog."""

    name: str
    columns: tuple[ScanColumn, ...]  # source: position of the column


class FrameScan(VirtualTable, frozen=True):
    """The rows of a data frame or file. `frame`: a weak reference to a Frame (query/loading/queried.py), so that a
    cached plan does not keep the data."""

    frame: object

    @property
    def data(self) -> Any:
        return cast("Callable[[], Any]", self.frame)()

    @property
    def positions(self) -> list[int]:
        return [item.stored for item in self.columns]


class GivenRows(VirtualTable, frozen=True):
    """Rows that another node has computed. The value of the parameter number `parameter` has them, as Gathered
    (query/executors/placement.py). `row_count` is about their number."""

    parameter: int
    row_count: int


class Filter(Node, frozen=True):
    input: Node
    condition: Expression


class Item(PublicStruct, frozen=True):
    column: Column
    expression: Expression


class Project(Node, frozen=True):
    """Outputs are the items alone."""

    input: Node
    items: tuple[Item, ...]


class ProjectSet(Node, frozen=True):
    """Adds the columns of functions that yield rows, which are called for each row of the input and read side by side:
    their first rows together, then their second ones, with NULL for those that have no more.
    `is_in_from`: of ROWS FROM, where a function that reads no column is called only once."""

    input: Node
    functions: tuple[TableFunction, ...]
    is_in_from: bool = False


class JoinKind(StrEnum):
    INNER = "inner"
    LEFT = "left"
    RIGHT = "right"
    FULL = "full"
    CROSS = "cross"


class Join(Node, frozen=True):
    """Outputs are those of both. Lateral: the right side may name columns of the left."""

    kind: JoinKind
    left: Node
    right: Node
    condition: Expression | None = None
    is_lateral: bool = False


class Aggregate(Node, frozen=True):
    """Outputs are keys and aggregates. `sets`: GROUPING SETS as positions of keys; None groups by all of them.
    No keys and no sets: one row, also for no input. `grouping`: (column, positions) for each grouping() call."""

    input: Node
    keys: tuple[Item, ...]
    aggregates: tuple[Item, ...]  # expressions are AggregateCalls
    sets: tuple[tuple[int, ...], ...] | None = None
    grouping: tuple[tuple[Column, tuple[int, ...]], ...] = ()


class Window(Node, frozen=True):
    """Adds a column for each item; expressions are WindowCalls."""

    input: Node
    items: tuple[Item, ...]


class Distinct(Node, frozen=True):
    """One row of each group that is equal in `on` (None: in `columns`, which are all that count). With `on`, the first
    in the order given."""

    input: Node
    columns: tuple[Column, ...]
    on: tuple[Expression, ...] | None = None
    order_by: tuple[SortKey, ...] = ()


class Sort(Node, frozen=True):
    input: Node
    keys: tuple[SortKey, ...]


class Limit(Node, frozen=True):
    """LIMIT and OFFSET. `with_ties`: also the rows equal to the last one in the order of the Sort below. `is_barrier`:
    it passes all rows, with an offset of 0, and only keeps conditions that may fail from the rows that its input
    hides."""

    input: Node
    count: Expression | None
    offset: Expression | None = None
    with_ties: bool = False
    is_barrier: bool = False


class SetKind(StrEnum):
    UNION = "union"
    INTERSECT = "intersect"
    EXCEPT = "except"


class SetOperation(Node, frozen=True):
    """Outputs are `columns`; each side gives those listed for it, by position, of equal types."""

    kind: SetKind
    is_all: bool
    left: Node
    right: Node
    columns: tuple[Column, ...]
    left_columns: tuple[Column, ...]
    right_columns: tuple[Column, ...]


class CommonTable(PublicStruct, frozen=True):
    """WITH: a query that its body may read any number of times. Recursive: `recursive` reads the rows of the step
    before through CommonScan of the same number, until it yields none."""

    id: int
    plan: Node
    outputs: tuple[Column, ...]
    recursive: Node | None = None
    recursive_outputs: tuple[Column, ...] = ()
    is_union_all: bool = True
    is_materialized: bool | None = None  # None: the executor decides


class With(Node, frozen=True):
    tables: tuple[CommonTable, ...]
    input: Node


class CommonScan(Node, frozen=True):
    """Reads a CommonTable; `columns` stand for its outputs, by position. The row executor fills in the rest: the ids of
    the outer columns on which the table depends, and whether it locks rows."""

    table: int
    columns: tuple[Column, ...]
    outer: tuple[int, ...] = ()
    is_locking: bool = False


class LockWait(StrEnum):
    WAIT = "wait"
    NOWAIT = "nowait"
    SKIP = "skip locked"


class RowLock(PublicStruct, frozen=True):
    """A lock on rows of one table. `key` is an output of the plan, the ROW_KEY of a scan. Shared: FOR SHARE. Weak: FOR
    KEY SHARE, or FOR NO KEY UPDATE. The `table` of a ViewScan's key is the view, until the guard replaces it."""

    table: int
    key: Column
    is_shared: bool = False
    is_weak: bool = False
    wait: LockWait = LockWait.WAIT

    @property
    def clause(self) -> str:
        modes = ("share", "key share") if self.is_shared else ("update", "no key update")
        return f"for {modes[self.is_weak]}{'' if self.wait is LockWait.WAIT else f' {self.wait}'}"


class Lock(Node, frozen=True):
    """FOR UPDATE and the like: locks each row of the input when it is asked for. Only the row executor runs it."""

    input: Node
    rows: tuple[RowLock, ...]


class Query(PublicStruct, frozen=True):
    """A plan that yields a result: the columns in their order, with the names users see."""

    plan: Node
    names: tuple[str, ...]
    columns: tuple[Column, ...]
    resolved: tuple[int, ...] = ()  # the relations that a resolved body has named, which need no USAGE on their schemas


# -------------------------------------------------------------------- changes of rows


class Default(Expression, frozen=True):
    """DEFAULT in a list of values: the column's default. It cannot be part of a larger expression."""


class Assignment(PublicStruct, frozen=True):
    """A stored column gets the value of an expression over the outputs of the source, or its Default."""

    target: int
    expression: Expression


class Returning(PublicStruct, frozen=True):
    """What a change returns for each affected row: expressions over the columns of `stored` (the new row; for a delete
    the old one) and the outputs of the source."""

    names: tuple[str, ...]
    items: tuple[Item, ...]
    stored: tuple[ScanColumn, ...]


class OnConflict(PublicStruct, frozen=True):
    """What an insert does when a unique index already has the key. `index`: the id of that index (the table's id for
    its primary key); None: any. Without assignments it does nothing. The assignments and the condition may refer to
    `existing`, the stored row, and `proposed`, the row that was to be inserted."""

    index: int | None
    assignments: tuple[Assignment, ...] = ()
    existing: tuple[ScanColumn, ...] = ()
    proposed: tuple[ScanColumn, ...] = ()
    condition: Expression | None = None


class ViewCheck(PublicStruct, frozen=True):
    """WITH CHECK OPTION: the condition of a view, over stored columns by their ids, is true for each new row."""

    view: str
    condition: Expression


class PolicyCheck(PublicStruct, frozen=True):
    """Row security refuses a change with `message` unless the condition, over stored columns by their ids, is true:
    for the new row of an "insert" or "update", or for the row that ON CONFLICT or MERGE is about to "update" or
    "delete"."""

    command: str
    is_of_new_row: bool
    condition: Expression
    message: str


class Insert(PublicStruct, frozen=True):
    """Rows of `source` into a table. Columns without an assignment get their default. `view`: the one that the
    statement names instead of the table, if rules may concern its role; `source` then lacks the view's conditions."""

    table: int
    source: Node
    assignments: tuple[Assignment, ...]
    on_conflict: OnConflict | None = None
    returning: Returning | None = None
    checks: tuple[ViewCheck, ...] = ()
    view: int = 0
    policies: tuple[PolicyCheck, ...] = ()
    is_of_partition: bool = False  # it names a partition, so the triggers FOR EACH STATEMENT of `table` do not fire
    resolved: tuple[int, ...] = ()  # as in Query, here and in the other changes
    is_first_fill: bool = False  # of CREATE ... AS, which needs no INSERT privilege


class Update(PublicStruct, frozen=True):
    """`source` yields ROW_KEY of each row to change as `key`, and what the assignments name.

    In an Insert, Update or Delete, `table` may be a view that has a trigger INSTEAD OF it. Its columns are then
    numbered from 1, `old` are the columns of `source` with the view's row, and `key` is any of these."""

    table: int
    source: Node
    key: Column
    assignments: tuple[Assignment, ...]
    returning: Returning | None = None
    checks: tuple[ViewCheck, ...] = ()
    view: int = 0
    policies: tuple[PolicyCheck, ...] = ()
    old: tuple[Column, ...] = ()
    is_of_partition: bool = False
    resolved: tuple[int, ...] = ()


class Delete(PublicStruct, frozen=True):
    table: int
    source: Node
    key: Column
    returning: Returning | None = None
    view: int = 0
    old: tuple[Column, ...] = ()
    is_of_partition: bool = False
    resolved: tuple[int, ...] = ()


class MergeAction(StrEnum):
    UPDATE = "update"
    DELETE = "delete"
    INSERT = "insert"
    NOTHING = "nothing"


class MergeClause(PublicStruct, frozen=True):
    """WHEN: the first clause whose condition is true says what happens to a row of the source."""

    is_matched: bool
    condition: Expression | None
    action: MergeAction
    assignments: tuple[Assignment, ...] = ()


class Merge(PublicStruct, frozen=True):
    """`source` is the source of MERGE joined to the target; `key` is NULL where there is no match."""

    table: int
    source: Node
    key: Column
    clauses: tuple[MergeClause, ...]
    policies: tuple[PolicyCheck, ...] = ()
    resolved: tuple[int, ...] = ()


Change = Insert | Update | Delete | Merge


class Modify(Node, frozen=True):
    """A change as the plan of a CommonTable of the outermost With. It runs once and to its end, even if nothing reads
    it, and no scan of the statement sees what it writes. Outputs are those of RETURNING. Only the row executor runs
    it."""

    change: Insert | Update | Delete | Merge


Statement = Query | Change
AnyCall = Call | AggregateCall | SetCall | TableFunction


def called_routine(part: object) -> int | None:
    """The id of the function that a call means; None: it is no call of a user's function."""
    if isinstance(part, Call | TableFunction | AggregateCall) and part.operation is Operation.ROUTINE:
        function = part.arguments[0]
        return function.value if isinstance(function, Literal) and isinstance(function.value, int) else None
    return None


def called_object(part: object) -> int | None:
    """Like called_routine(), but also the id of an operator, a sequence that is read as a table, or a tested domain."""
    if isinstance(part, TableFunction | Call) and part.operation in (
        Operation.SEQUENCE_STATE,
        Operation.WITHIN_DOMAINS,
        Operation.BY_OPERATOR,
    ):
        number = part.arguments[0]
        return number.value if isinstance(number, Literal) and isinstance(number.value, int) else None
    return called_routine(part)


def calls_python(part: object) -> bool:
    """Whether the part is a call of a function that the program has registered (query/python_functions/)."""
    return isinstance(part, AnyCall) and part.name.startswith(PYTHON_PREFIX)


CONSTRUCT_RANGE = "construct range"  # the constructor of a user's range type; its first argument is a NULL of that type


def shown_name(call: AnyCall) -> str:
    """The name of a call for people; that of a Python function is the first text of its declaration."""
    if isinstance(call, Call) and call.operation is Operation.CONSTRUCT_RANGE:
        return str(call.type)
    return call.name.split('"')[1] if calls_python(call) else call.name


TRUE = Literal(BOOL, True)
FALSE = Literal(BOOL, False)
