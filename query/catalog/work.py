"""The work on rows that a change of the catalog requires. The change itself touches no rows; query/tables does.

The work belongs to the same transaction as the change. The exception is BuildIndex for a WRITE_ONLY index: it may run
later and in parts, and ends with set_index_state(..., PUBLIC). So may MoveRows from the root into the groups.
"""

from __future__ import annotations

from typing import NamedTuple

from msgspec import Struct

from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import StoredExpression, Table
from phantomdb.query.plans.plan import Expression


class DropRange(Struct, frozen=True):
    """Removes everything under the id of a table or index."""

    id: int


class BuildIndex(Struct, frozen=True):
    """Adds the entries of rows that are older than the index. May raise UniqueViolation."""

    table: int
    index: int


class FillColumn(Struct, frozen=True):
    """Gives each row its own value of a new column: generated, from its sequence, or from its default."""

    table: int
    column: int


class RebuildIndex(Struct, frozen=True):
    """Replaces the entries of a public index inside the transaction, so that a constraint holds at every moment. May
    raise UniqueViolation."""

    table: int
    index: int


class RewriteRows(Struct, frozen=True):
    """Converts the rows of `before` to rows of `after`, which have other keys, and their index entries, which
    contain these. May raise NotNullViolation or UniqueViolation."""

    before: Table
    after: Table


class MoveRows(Struct, frozen=True):
    """Takes the rows and index entries to where the table's new PARTITION BY HASH, or its lack, puts them."""

    table: int


PutOff = BuildIndex | MoveRows  # what may follow the commit


class MarkParents(Struct, frozen=True):
    """Marks the parents that rows of other tenants refer to by this foreign key
    (query/tables/tenants/references.py)."""

    table: int
    name: str


class ConvertColumn(Struct, frozen=True):
    """Converts the rows of `before` to rows of `after`, in which the column has another type; `conversion`, over the
    columns of `before`, computes its values. All errors of evaluating expressions and writing rows."""

    before: Table
    after: Table
    column: int
    conversion: StoredExpression
    others: tuple[tuple[int, StoredExpression], ...] = ()  # more columns that change at once, with their conversions


class UpdateRows(Struct, frozen=True):
    """Gives the rows that meet the condition new `values`, by the id of the column. It leaves index entries as they
    are, and tests no foreign key."""

    table: int
    values: tuple[tuple[int, StoredExpression], ...]
    condition: Expression


class DropStatistics(Struct, frozen=True):
    """Forgets what ANALYZE has found in the table with this id."""

    id: int


class ValidateNotNull(Struct, frozen=True):
    """Checks that no row has NULL in the column. May raise NotNullViolation."""

    table: int
    column: int


class ValidateCheck(Struct, frozen=True):
    """Checks that the condition is false for no row. May raise CheckViolation."""

    table: int
    name: str


class ValidateForeignKey(Struct, frozen=True):
    """Checks that every row has its parent. May raise ForeignKeyViolation."""

    table: int
    name: str


class RefuseRows(Struct, frozen=True):
    """Checks that the condition is true for no row of a table, which `before` describes. May raise CheckViolation."""

    table: int
    before: Table
    condition: Expression
    message: str


class TransferRows(Struct, frozen=True):
    """Takes the rows for which the condition is true out of a table, which `before` describes, and puts them into
    `target`, whose columns have the same names. Without a condition it copies all rows."""

    table: int
    before: Table
    condition: Expression | None
    target: int | None


class CopyRows(Struct, frozen=True):
    """Gives `target`, a new table with the same definition, the rows and index entries of a table."""

    table: int
    target: int


class CopyCounter(Struct, frozen=True):
    """Makes the new sequence `target` continue from the current state of `sequence`."""

    sequence: int
    target: int


class RebindView(Struct, frozen=True):
    """A view over a view that was replaced. Its text is compiled again and passed to create_view(or_replace=True)."""

    view: int


class EndAtCommit(Struct, frozen=True):
    """ON COMMIT of a temporary table: each commit removes its rows, or drops it."""

    table: int
    is_dropped: bool


RowWork = (
    DropRange
    | BuildIndex
    | RebuildIndex
    | FillColumn
    | RewriteRows
    | ValidateNotNull
    | ValidateCheck
    | ValidateForeignKey
    | ConvertColumn
    | UpdateRows
    | DropStatistics
    | MoveRows
    | MarkParents
    | RefuseRows
    | TransferRows
    | CopyRows
    | CopyCounter
    | RebindView
    | EndAtCommit
)


def relations_of(work: RowWork) -> tuple[int, ...]:
    """The ids of all that the work reads or writes, the source first; of DropRange, a table's or an index's."""
    match work:
        case DropRange() | DropStatistics():
            return (work.id,)
        case RewriteRows() | ConvertColumn():
            return work.before.id, work.after.id
        case TransferRows() | CopyRows():
            return (work.table,) if work.target is None else (work.table, work.target)
        case CopyCounter():
            return work.sequence, work.target
        case RebindView():
            return (work.view,)
        case _:
            return (work.table,)


class Change(NamedTuple):
    """The new catalog, the work on rows in order, and the id of the created object."""

    catalog: Catalog
    work: tuple[RowWork, ...] = ()
    created: int = 0
