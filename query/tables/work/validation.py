"""Tests the stored rows against a new constraint."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import islice
from operator import itemgetter

from phantomdb.query.catalog.objects import ForeignKey, Table
from phantomdb.query.catalog.work import ValidateCheck, ValidateForeignKey, ValidateNotNull
from phantomdb.query.indexes.keys import Row, picker
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.tables import violations
from phantomdb.query.tables.rows import RowTransaction
from phantomdb.query.tables.rules import new_reference
from phantomdb.query.tables.statement import RowStatement
from phantomdb.query.tables.tenants.references import tenant_columns
from phantomdb.query.tables.work.in_groups import GroupWork, has_row_in_groups, rows_where
from phantomdb.query.tables.work.reading import KEY, has_row, is_empty, select, value_of
from phantomdb.query.values import BOOL, Kind, Type

DISTINCT_ROWS = 1 << 17  # among so many children, those of one parent look for it once
_SAME_IF_EQUAL = (Kind.INT, Kind.TEXT, Kind.UUID, Kind.DATE)  # unlike 1.0 and 1.00, or 1 and true in a document


def validate(
    rows: RowTransaction, item: ValidateNotNull | ValidateCheck | ValidateForeignKey, groups: GroupWork | None
) -> None:
    """Raises IntegrityViolation if a row breaks the constraint."""
    table = rows.catalog.table(item.table)
    rows.fence(table.id)
    if isinstance(item, ValidateForeignKey):
        _validate_key(rows, table, next(key for key in table.foreign_keys if key.name == item.name), groups)
        return
    if is_empty(rows, table.id):
        return
    layout = rows.layout(table.id)

    def is_met(condition: plan.Expression) -> bool:
        is_found = has_row_in_groups(groups, rows, table, condition)
        return has_row(rows, layout, condition) if is_found is None else is_found

    if isinstance(item, ValidateNotNull):
        if is_met(plan.Call(BOOL, "is null", (value_of(table.column_by_id(item.column)),))):
            raise violations.null_in_column(table, layout.positions[item.column])
    else:
        condition = next(check.condition.bound for check in table.checks if check.name == item.name)
        if is_met(plan.Call(BOOL, "not", (layout.check_condition(condition),))):
            raise violations.check_of_some_row(*violations.declared(rows.catalog, table, item.name))


def _validate_key(rows: RowTransaction, table: Table, key: ForeignKey, groups: GroupWork | None) -> None:
    rows.fence(key.target)
    if is_empty(rows, table.id):
        return
    layout, core = rows.layout(table.id), rows.transaction.core
    reference = new_reference(layout, key, rows.layout(key.target))
    writer = RowStatement(rows).writer(table.id, is_maintenance=True) if core.engine.has_rules else None
    read = reference.child_positions
    columns = [value_of(table.columns[position]) for position in read]
    as_row = picker([read.index(at) if at in read else len(read) for at in range(len(table.columns))])

    def require_parents(found: Iterable[Row]) -> None:
        if all(column.type.kind in _SAME_IF_EQUAL for column in columns):
            found = _mostly_distinct(iter(found))
        children = (as_row((*values, None)) for values in found)
        for row in children if writer is None else writer.expecting(children):
            reference.require_parent(core, rows, row)

    if groups is not None and (found := _doubtful_children(groups, rows, table, key, columns)) is not None:
        require_parents(found)
    else:
        select(rows, layout, columns, require_parents, None if key.condition is None else key.condition.bound)


def _doubtful_children(
    groups: GroupWork, rows: RowTransaction, table: Table, key: ForeignKey, columns: list[plan.Column]
) -> list[Row] | None:
    """Returns these columns of the rows whose parent their own group cannot vouch for, in the order of the rows. Each
    group sends equal ones once. Returns None if the groups decline."""
    parent, tables = rows.catalog.table(key.target), [table]
    node = rows_where(table, [*columns, KEY], None if key.condition is None else key.condition.bound)
    if rows.is_sharded(parent.id) and (pairs := _pairs_within_group(table, key, parent)):
        tables.append(parent)
        node = plan.Filter(node, _lacks_parent(table, key, parent, pairs))
    if all(_is_plain(column.type) for column in columns):
        node = plan.Distinct(node, (*columns, KEY), tuple(columns))
    if (found := groups.select(rows, tables, node, [*columns, KEY])) is None:
        return None
    return [row[:-1] for row in sorted(found, key=itemgetter(-1))]


def _pairs_within_group(child: Table, key: ForeignKey, parent: Table) -> list[tuple[int, int]]:
    """Returns (column of the child, column of the parent) for the columns that are equal if a parent lies with its
    child, and needs no mark (tenants/references.py). Returns none if parents lie anywhere, or SQL's equality is not
    that of their keys."""
    pairs = [*zip(key.columns, key.target_columns, strict=True), *tenant_columns(child, key, parent)]
    if child.is_flexible or parent.is_flexible or len(child.spread_by) != len(parent.spread_by):
        return []
    types = [(child.column_by_id(own).type, parent.column_by_id(other).type) for own, other in pairs]
    is_comparable = all(_is_plain(own) and _is_plain(other) and own.kind is other.kind for own, other in types)
    return pairs if is_comparable and {*zip(child.spread_by, parent.spread_by, strict=True)} <= {*pairs} else []


def _lacks_parent(child: Table, key: ForeignKey, parent: Table, pairs: list[tuple[int, int]]) -> plan.Expression:
    """Returns the condition that a child needs a parent, and has none that is equal in these pairs of columns."""
    builder, own = Builder(), {number: value_of(child.column_by_id(number)) for number, _ in pairs}
    others = {number: plan.extra_column(parent.column_by_id(number).type) for _, number in pairs}
    scan = plan.Scan(parent.id, tuple([plan.ScanColumn(column, number) for number, column in others.items()]))
    is_parent = builder.both(*[builder.compare("=", others[other], own[number]) for number, other in pairs])
    assert is_parent is not None
    is_unset = builder.both(*[plan.Call(BOOL, "is null", (own[number],)) for number in key.columns])
    assert is_unset is not None
    has_parent = plan.Subquery(BOOL, plan.SubqueryKind.EXISTS, plan.Filter(scan, is_parent), ())
    return plan.Call(BOOL, "and", (builder.negate(is_unset), builder.negate(has_parent)))


def _is_plain(type_: Type) -> bool:
    return type_.kind in _SAME_IF_EQUAL and type_.is_primitive and not (type_.has_key or type_.is_padded)


def _mostly_distinct(found: Iterator[Row]) -> Iterator[Row]:
    while some := dict.fromkeys(islice(found, DISTINCT_ROWS)):
        yield from some
