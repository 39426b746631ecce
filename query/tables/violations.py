"""The errors of constraints, with PostgreSQL's messages."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from phantomdb.core._ext.codec import encode, to_json_text
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import NOT_NULL_CHECK, ForeignKey, Index, Table
from phantomdb.query.errors import (
    CannotCoerce,
    CheckOptionViolation,
    CheckViolation,
    ExclusionViolation,
    ForeignKeyViolation,
    NotNullViolation,
    UniqueViolation,
)
from phantomdb.query.indexes.keys import SortKey
from phantomdb.query.plans import plan
from phantomdb.query.values import Type, Value
from phantomdb.query.values.casts import to_text

SHOWN_CHARACTERS = 64  # shown of each value in a failing row


def not_null(table: Table, position: int, row: Sequence[Value]) -> NotNullViolation:
    name = table.columns[position].name
    return NotNullViolation(
        f'null value in column "{name}" of relation "{table.name}" violates not-null constraint',
        table=table.name,
        column=name,
        detail=_failing_row(table, row),
    )


def check(catalog: Catalog, table: Table, name: str, row: Sequence[Value]) -> CheckViolation | NotNullViolation:
    if domain := next((check.domain for check in table.checks if check.name == name), None):
        number, _, name = name.partition(" ")
        column = table.column_by_id(int(number)).name
        if name == NOT_NULL_CHECK:
            return not_null(table, table.columns.index(table.column_by_id(int(number))), row)
        return CheckViolation(
            f'value for domain {catalog.domain(domain).name} violates check constraint "{name}"',
            table=table.name,
            column=column,
            constraint=name,
            detail=_failing_row(table, row),
        )
    return CheckViolation(
        f'new row for relation "{table.name}" violates check constraint "{name}"',
        table=table.name,
        constraint=name,
        detail=_failing_row(table, row),
    )


def declared(catalog: Catalog, table: Table, name: str) -> tuple[Table, str]:
    """A check of a partition with the names that the user knows (query/catalog/partitions)."""
    partition = next((item.partition for item in table.checks if item.name == name), None)
    if partition is None:
        return table, name
    return replace(table, name=catalog.relation(partition).name), name.removeprefix(f"{partition} ")


def of_partitioned(
    catalog: Catalog, table: Table, name: str, row: Sequence[Value]
) -> CheckViolation | NotNullViolation:
    """check() for a table with partitions, some of whose checks stand for other rules."""
    from phantomdb.query.catalog.partitions.shown import NOT_NULL, ROUTING

    table, name = declared(catalog, table, name)
    if name == ROUTING:
        return CheckViolation(
            f'no partition of relation "{table.name}" found for row', table=table.name, detail=_failing_row(table, row)
        )
    if name.startswith(NOT_NULL):
        return not_null(table, table.columns.index(table.column_by_id(int(name.removeprefix(NOT_NULL)))), row)
    return check(catalog, table, name, row)


def outside_partition(table: Table, partition: str, row: Sequence[Value]) -> CheckViolation:
    return CheckViolation(
        f'new row for relation "{partition}" violates partition constraint',
        table=partition,
        detail=_failing_row(table, row),
    )


def check_option(table: Table, view: str, row: Sequence[Value]) -> CheckOptionViolation:
    return CheckOptionViolation(
        f'new row violates check option for view "{view}"', table=view, detail=_failing_row(table, row)
    )


def null_in_column(table: Table, position: int) -> NotNullViolation:
    """Returns the error for a NULL in a row that is older than the constraint."""
    name = table.columns[position].name
    return NotNullViolation(
        f'column "{name}" of relation "{table.name}" contains null values', table=table.name, column=name
    )


def check_of_some_row(table: Table, name: str) -> CheckViolation | NotNullViolation:
    """Returns the error for a row that fails a check and is older than the constraint."""
    from phantomdb.query.catalog.partitions.shown import NOT_NULL, ROUTING

    if name == ROUTING:
        return CheckViolation(f'no partition of relation "{table.name}" found for some row', table=table.name)
    number, blank, own_name = name.partition(" ")
    if blank and own_name == NOT_NULL_CHECK and any(one.name == name and one.domain for one in table.checks):
        name = NOT_NULL + number
    if name.startswith(NOT_NULL):
        return null_in_column(table, table.columns.index(table.column_by_id(int(name.removeprefix(NOT_NULL)))))
    return CheckViolation(
        f'check constraint "{name}" of relation "{table.name}" is violated by some row',
        table=table.name,
        constraint=name,
    )


def duplicate_key(table: Table, values: Sequence[Value]) -> UniqueViolation:
    """The primary key already exists."""
    columns = [table.column_by_id(number) for number in table.primary_key]
    return _duplicate(
        table, table.primary_key_name, [column.name for column in columns], [column.type for column in columns], values
    )


def duplicate_entry(table: Table, index: Index, types: Sequence[Type], values: Sequence[Value]) -> UniqueViolation:
    """A unique index already has these values."""
    return _duplicate(table, index.name, _part_names(table, index), types, values)


def excluded(
    table: Table, index: Index, types: Sequence[Type], values: Sequence[Value], others: Sequence[Value], is_new: bool
) -> ExclusionViolation:
    """The values of a row conflict with those of another under an exclusion constraint. `is_new`: the row is
    being written, rather than older than the constraint."""
    names = _part_names(table, index)
    new, existing = _pairs(names, types, values), _pairs(names, types, others)
    if is_new:
        message = f'conflicting key value violates exclusion constraint "{index.name}"'
        detail = f"Key {new} conflicts with existing key {existing}."
    else:
        message = f'could not create exclusion constraint "{index.name}"'
        detail = f"Key {existing} conflicts with key {new}."
    return ExclusionViolation(message, table=table.name, constraint=index.name, detail=detail)


def _part_names(table: Table, index: Index) -> list[str]:
    names = []
    for part in index.columns:
        if part.expression is None:
            names.append(table.column_by_id(part.column or 0).name + "".join(f"[{step!r}]" for step in part.path))
        else:
            text, bound = part.expression.text, part.expression.bound
            is_call = isinstance(bound, plan.Call) and text.lower().startswith(f"{plan.shown_name(bound)}(")
            names.append(text if is_call else f"({text})")
    return names


def _duplicate(
    table: Table, constraint: str, names: Sequence[str], types: Sequence[Type], values: Sequence[Value]
) -> UniqueViolation:
    return UniqueViolation(
        f'duplicate key value violates unique constraint "{constraint}"',
        table=table.name,
        constraint=constraint,
        detail=f"Key {_pairs(names, types, values)} already exists.",
    )


def missing_parent(table: Table, key: ForeignKey, target: Table, values: Sequence[Value]) -> ForeignKeyViolation:
    """A row references a parent that does not exist."""
    key = replace(key, name=key.name.removeprefix(f"{key.partition} "))
    columns = [table.column_by_id(number) for number in key.columns]
    shown = _pairs([column.name for column in columns], [column.type for column in columns], values)
    return ForeignKeyViolation(
        f'insert or update on table "{table.name}" violates foreign key constraint "{key.name}"',
        table=table.name,
        constraint=key.name,
        detail="MATCH FULL does not allow mixing of null and nonnull key values."
        if None in values
        else f'Key {shown} is not present in table "{target.name}".',
    )


def still_referenced(table: Table, key: ForeignKey, target: Table, values: Sequence[Value]) -> ForeignKeyViolation:
    """A parent is removed while rows of `table` reference it."""
    key = replace(key, name=key.name.removeprefix(f"{key.partition} "))
    columns = [target.column_by_id(number) for number in key.target_columns]
    shown = _pairs([column.name for column in columns], [column.type for column in columns], values)
    return ForeignKeyViolation(
        f'update or delete on table "{target.name}" violates foreign key constraint "{key.name}" on table '
        f'"{table.name}"',
        table=table.name,
        constraint=key.name,
        detail=f'Key {shown} is still referenced from table "{table.name}".',
    )


def _pairs(names: Sequence[str], types: Sequence[Type], values: Sequence[Value]) -> str:
    shown = [_text(value, type_) for value, type_ in zip(values, types, strict=True)]
    return f"({', '.join(names)})=({', '.join(shown)})"


def _failing_row(table: Table, row: Sequence[Value]) -> str:
    shown = []
    for column, value in zip(table.columns, row, strict=True):
        text = _text(value, column.type)
        shown.append(text if len(text) <= SHOWN_CHARACTERS else text[:SHOWN_CHARACTERS] + "...")
    return f"Failing row contains ({', '.join(shown)})."


def _text(value: Value, type_: Type) -> str:
    if isinstance(value, SortKey):  # only the key of the value is at hand
        return "..."
    if value is None:
        return "null"
    try:
        return to_text(value, type_)
    except (CannotCoerce, TypeError):  # an object id, for example, which no SQL column holds
        return to_json_text(encode(value)).decode()
