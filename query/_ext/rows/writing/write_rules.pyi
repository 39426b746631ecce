"""The rules by which the row writer changes a table. query/tables/rules.py makes them, and has the subclasses whose
methods the writer calls."""

from collections.abc import Callable, Iterable, Sequence
from typing import Self

from phantomdb.core._ext.codec import KeyCodec
from phantomdb.core._ext.storage.transactions import TransactionCore
from phantomdb.query._ext.rows import ColumnIndex
from phantomdb.query._ext.rows.documents import DocumentIndex
from phantomdb.query._ext.rows.spilling import KeyedSpool
from phantomdb.query._ext.values import RowExpression
from phantomdb.query.catalog.objects import Sequence as SequenceObject
from phantomdb.query.indexes.layout import IndexLayout
from phantomdb.query.tables.constraints import Departure, Reference
from phantomdb.query.tables.exclusions import Exclusion
from phantomdb.query.tables.layout import TableLayout
from phantomdb.query.tables.partition_writes import PartitionMove, PartitionOperations
from phantomdb.query.tables.row_triggers import BlockTrigger, Event
from phantomdb.query.tables.rules import TableRules

class RowCounts:
    """How many rows of a table this process has written, whether or not they were committed."""

    inserted: int
    updated: int
    deleted: int
    def __init__(self, database: int) -> None: ...
    @property
    def database(self) -> int: ...

class RowRules:
    """The columns and the primary key of one definition of a table. `columns`: (class, limit, is_nullable) says what
    each accepts without a conversion: values of exactly this class (None: no value). `limit` is the largest int or the
    maximum length of a str (None: no limit). `default_mark` stands for a column's default among values.
    `placed_serial`: the position of the column whose default the subclass gives by next_serial(); or -1."""

    is_followed: Callable[[int], bool] | None
    def __init__(
        self,
        layout: TableLayout,
        columns: Iterable[tuple[type | None, int | None, bool]],
        default_mark: object,
        sequences: Iterable[SequenceObject | None],
        placed_serial: int,
        counts: RowCounts,
    ) -> None: ...
    @property
    def counts(self) -> RowCounts: ...
    @property
    def number(self) -> int: ...

class IndexRule:
    """How the entries of one index are made."""

    def __init__(self, layout: IndexLayout, document: DocumentIndex | None) -> None: ...
    @property
    def layout(self) -> IndexLayout: ...
    @property
    def number(self) -> int: ...

class ReferenceRule:
    """One foreign key. `of_child` makes the key of a child's parent, `of_parent` the prefix of the keys or entries of a
    parent's children."""

    def __init__(
        self,
        child: TableLayout,
        child_positions: Iterable[int],
        parent_positions: Iterable[int],
        of_child: ColumnIndex | None,
        of_parent: ColumnIndex | None,
        child_index: KeyCodec | None,
        *,
        on_delete: str,
        is_deferrable: bool,
        asks_python: bool,
    ) -> None: ...
    @property
    def child_table(self) -> int: ...
    @property
    def child_positions(self) -> tuple[int, ...]: ...
    @property
    def parent_positions(self) -> tuple[int, ...]: ...
    @property
    def is_deferrable(self) -> bool: ...
    def scan_children(
        self, core: TransactionCore, start: bytes, stop: bytes, parents: KeyedSpool[bytes, Departure]
    ) -> Sequence[tuple[bytes, bytes]]:
        """(key of the parent, row key) of the rows with start <= key < stop whose parent is among `parents`."""

class Operation:
    """One kind of change of a table, with the rules that it concerns. `positions`: of the given values; `writes`: those
    that may get new values; `reads`: those that its triggers, generated columns and checks read (None: all)."""

    def __new__(
        cls,
        rules: TableRules,
        event: Event,
        positions: Iterable[int],
        *,
        writes: Iterable[int],
        reads: Iterable[int] | None,
        before: Iterable[BlockTrigger],
        generated: Iterable[tuple[int, RowExpression]],
        checks: Iterable[tuple[str, RowExpression]],
        indexes: Iterable[IndexRule],
        exclusions: Iterable[Exclusion],
        parents: Iterable[Reference],
        children: Iterable[Reference],
        after_row: Iterable[BlockTrigger],
        for_statement: Iterable[tuple[BlockTrigger, Event]],
        move: PartitionMove | None,
        in_partitions: PartitionOperations | None,
    ) -> Self: ...
    @property
    def in_partitions(self) -> PartitionOperations | None: ...
    @property
    def rules(self) -> TableRules: ...
    @property
    def event(self) -> Event: ...
    @property
    def positions(self) -> tuple[int, ...]: ...
    @property
    def before(self) -> Sequence[BlockTrigger]: ...
    @property
    def generated(self) -> Sequence[tuple[int, RowExpression]]: ...
    @property
    def checks(self) -> Sequence[tuple[str, RowExpression]]: ...
    @property
    def indexes(self) -> Sequence[IndexRule]: ...
    @property
    def exclusions(self) -> Sequence[Exclusion]: ...
    @property
    def parents(self) -> Sequence[Reference]: ...
    @property
    def children(self) -> Sequence[Reference]: ...
    @property
    def after_row(self) -> Sequence[BlockTrigger]: ...
    @property
    def move(self) -> PartitionMove | None: ...
    @property
    def for_statement(self) -> Sequence[tuple[BlockTrigger, Event]]: ...
