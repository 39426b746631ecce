"""ALTER TABLE and COMMENT: columns are added, changed and dropped, as functions of the catalog.

A new column costs nothing when one value serves all existing rows: the rows stay as they are, and reading them gives
`missing`. A dropped column keeps its field in existing records, which readers skip.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta

from msgspec.structs import replace

from phantomdb.core._ext.codec import unchanged
from phantomdb.query import context
from phantomdb.query.catalog import names
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.columns import column_named
from phantomdb.query.catalog.constraints import are_comparable, primary_key_of, require_strict
from phantomdb.query.catalog.definition import (
    MAX_TABLE_COLUMNS,
    ColumnDefinition,
    SequenceDefinition,
    add_sequence,
    check_expressions,
    new_column,
    with_sequence_type,
    without_null_default,
)
from phantomdb.query.catalog.dependencies import columns_of, index_columns_of, uses_column
from phantomdb.query.catalog.kinds import describe
from phantomdb.query.catalog.kinds.dropping import drop_column as drop_column  # noqa: PLC0414  for frontends
from phantomdb.query.catalog.kinds.dropping import drop_objects
from phantomdb.query.catalog.objects import Column, IndexState, StoredExpression, Table
from phantomdb.query.catalog.policies import describe_policy, policies_using
from phantomdb.query.catalog.types.domains import with_domain_checks
from phantomdb.query.catalog.work import (
    Change,
    ConvertColumn,
    DropStatistics,
    FillColumn,
    RebuildIndex,
    RowWork,
    ValidateCheck,
    ValidateForeignKey,
    ValidateNotNull,
)
from phantomdb.query.errors import (
    DatatypeMismatch,
    DuplicateColumn,
    FeatureNotSupported,
    InvalidDefinition,
    InvalidParameterValue,
    NotInThatState,
    ProgramLimitExceeded,
    SyntaxFailure,
)
from phantomdb.query.functions.properties import Operation
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import conjuncts
from phantomdb.query.values import Kind, Type, Value
from phantomdb.query.values.keys import key_format


def add_column(
    catalog: Catalog, table: int, definition: ColumnDefinition, missing: Value = None, *, fill: bool = False
) -> Change:
    """Adds a column to a table. `missing`: the value of the default for existing rows. `fill`: the default has a
    different value for each row. The caller adds the column's constraints afterwards. May raise DuplicateColumn,
    ProgramLimitExceeded, and all errors of create_table."""
    of = catalog.table(table)
    require_strict(of)
    if of.column(definition.name) is not None:
        raise DuplicateColumn(
            f'column "{definition.name}" of relation "{of.name}" already exists', table=of.name, column=definition.name
        )
    kept = len(of.record_columns) + (0 if of.has_hidden_key else len(of.primary_key))
    if kept >= MAX_TABLE_COLUMNS:
        raise ProgramLimitExceeded(
            f"a table has at most {MAX_TABLE_COLUMNS} columns, dropped ones included", table=of.name
        )
    fill = fill or definition.generated is not None or definition.sequence is not None
    column = replace(new_column(of.name, (), of.next_column_id, definition), missing=None if fill else missing)
    after = replace(
        of, columns=(*of.columns, column), record_columns=(*of.record_columns, column.id), next_column_id=column.id + 1
    )
    check_expressions(after, column)
    catalog = catalog.with_object(after)
    if definition.sequence is not None:
        catalog = add_sequence(catalog, table, column.id, definition.sequence)
    work: list[RowWork] = [FillColumn(table, column.id)] if fill else []
    if not column.is_nullable and column.missing is None:
        work.append(ValidateNotNull(table, column.id))
    checked = with_domain_checks(catalog, table, column.id)
    return Change(checked.catalog, (*work, *checked.work), column.id)


def rename_column(catalog: Catalog, table: int, name: str, new_name: str) -> Catalog:
    """Raises UndefinedColumn if it is missing, DuplicateColumn if the new name is taken, and ProgramLimitExceeded if
    that is too long."""
    of = catalog.table(table)
    require_strict(of)
    column = column_named(of, name)
    if of.column(names.checked(new_name)) is not None:
        raise DuplicateColumn(
            f'column "{new_name}" of relation "{of.name}" already exists', table=of.name, column=new_name
        )
    return _with_column(catalog, of, replace(column, name=new_name))


def set_default(catalog: Catalog, table: int, name: str, default: StoredExpression | None) -> Catalog:
    """None removes the default. Existing rows keep their values. May raise UndefinedColumn, SyntaxFailure or
    FeatureNotSupported."""
    of = catalog.table(table)
    column = column_named(of, name)
    if column.generated is not None or column.identity:
        kind = "a generated" if column.generated else "an identity"
        raise SyntaxFailure(f'column "{name}" of relation "{of.name}" is {kind} column', table=of.name, column=name)
    after = without_null_default(replace(column, default=default, sequence=None))
    check_expressions(of, after)
    return _with_column(catalog, of, after)


def add_identity(catalog: Catalog, table: int, name: str, identity: str, sequence: SequenceDefinition) -> Catalog:
    """Makes a column an identity column. `identity`: "always" or "by default". Raises UndefinedColumn if there is no
    such column, and NotInThatState if it may be NULL or has a default."""
    of = catalog.table(table)
    column = column_named(of, name)
    told = f'column "{name}" of relation "{of.name}"'
    if column.identity:
        raise NotInThatState(f"{told} is already an identity column", table=of.name, column=name)
    if column.default is not None or column.generated is not None or column.sequence is not None:
        raise NotInThatState(f"{told} already has a default value", table=of.name, column=name)
    if column.is_nullable:
        raise NotInThatState(
            f"{told} must be declared NOT NULL before identity can be added", table=of.name, column=name
        )
    if column.type.kind is not Kind.INT:
        raise InvalidParameterValue(
            "identity column type must be smallint, integer, or bigint", table=of.name, column=name
        )
    return add_sequence(_with_column(catalog, of, replace(column, identity=identity)), table, column.id, sequence)


def identity_column(catalog: Catalog, table: int, name: str) -> Column:
    """May raise UndefinedColumn. Raises NotInThatState if the column is not an identity column."""
    of = catalog.table(table)
    column = column_named(of, name)
    if not column.identity:
        raise NotInThatState(
            f'column "{name}" of relation "{of.name}" is not an identity column', table=of.name, column=name
        )
    return column


def drop_identity(catalog: Catalog, table: int, name: str) -> Change:
    """Drops the column's sequence, too; the rows keep their numbers. May raise UndefinedColumn or NotInThatState."""
    column = identity_column(catalog, table, name)
    catalog = set_column(catalog, table, replace(column, identity="", sequence=None))
    return drop_objects(catalog, [column.sequence or 0], cascade=False)


def drop_expression(catalog: Catalog, table: int, name: str) -> Change:
    """The generated column becomes an ordinary one and keeps its values. May raise UndefinedColumn or
    NotInThatState."""
    of = catalog.table(table)
    column = column_named(of, name)
    if column.generated is None:
        raise NotInThatState(
            f'column "{name}" of relation "{of.name}" is not a stored generated column', table=of.name, column=name
        )
    return Change(set_column(catalog, table, replace(column, generated=None)))


def set_not_null(catalog: Catalog, table: int, name: str) -> Change:
    """Raises UndefinedColumn if the table has no such column."""
    of = catalog.table(table)
    column = column_named(of, name)
    if not column.is_nullable:
        return Change(catalog)
    work = () if _is_checked_for_null(of, column) else (ValidateNotNull(table, column.id),)
    return Change(_with_column(catalog, of, replace(column, is_nullable=False)), work)


def _is_checked_for_null(table: Table, column: Column) -> bool:
    """Whether a valid check says that the column IS NOT NULL. Migrations add one first, as it can be validated while
    others write."""
    return any(
        isinstance(part, plan.Call)
        and part.operation is Operation.IS_NOT_NULL
        and _is_column(part.arguments[0], column)
        for check in table.checks
        if check.is_valid and check.domain is None and check.partition is None
        for part in conjuncts(check.condition.bound)
    )


def _is_column(expression: plan.Expression, column: Column) -> bool:
    return isinstance(expression, plan.Column) and expression.id == column.id


def drop_not_null(catalog: Catalog, table: int, name: str) -> Catalog:
    """May raise UndefinedColumn. Raises InvalidDefinition if the column belongs to the primary key. Raises
    SyntaxFailure if it is an identity column."""
    of = catalog.table(table)
    column = column_named(of, name)
    if column.id in primary_key_of(of):
        raise InvalidDefinition(f'column "{name}" is in a primary key', table=of.name, column=name)
    if column.identity:
        raise SyntaxFailure(
            f'column "{name}" of relation "{of.name}" is an identity column', table=of.name, column=name
        )
    return _with_column(catalog, of, replace(column, is_nullable=True))


def change_type(catalog: Catalog, after: Table, column: Column, conversion: StoredExpression) -> Change:
    """Changes the type of a column. `after`: the table with the new type, and with all expressions over the column
    bound to it; `column`: the column before the change. `conversion`: see ConvertColumn. Raises FeatureNotSupported if
    a view or a generated column uses the column. Raises InvalidParameterValue if an identity column is no integer.
    Raises DatatypeMismatch if a foreign key would not fit."""
    of = catalog.table(after.id)
    require_strict(of)
    changed = after.column_by_id(column.id)
    users = [describe(view) for view in catalog.dependents(of.id) if uses_column(view, of.id, column.id)]
    users += [f"column {other.name}" for other in of.columns if column.id in columns_of(other.generated)]
    users += [describe_policy(*policy) for policy in policies_using(catalog, of, column.id)]
    if users:
        raise FeatureNotSupported(
            f'cannot alter type of column "{column.name}": {", ".join(users)} depends on it',
            table=of.name,
            column=column.name,
        )
    if changed.sequence is not None and changed.type.kind is not Kind.INT:
        raise InvalidParameterValue(
            f'column "{column.name}" takes its values from a sequence: its type must be smallint, integer or bigint',
            table=of.name,
            column=column.name,
        )
    if column.identity and column.sequence is not None:
        catalog = with_sequence_type(catalog, column.sequence, changed.type)
    keys = [(user, key) for user, key in catalog.referencing(of.id) if column.id in key.target_columns]
    for user, key in [
        *keys,
        *(
            (of, key)
            for key in of.foreign_keys
            if column.id in key.columns or (key.target == of.id and column.id in key.target_columns)
        ),
    ]:
        target = after if key.target == of.id else catalog.table(key.target)
        child = after if user.id == of.id else user
        for number, other in zip(key.columns, key.target_columns, strict=True):
            a, b = child.column_by_id(number), target.column_by_id(other)
            if not are_comparable(a.type, b.type):
                raise DatatypeMismatch(
                    f'foreign key constraint "{key.name}" cannot be implemented: "{a.name}" would '
                    f'be of type {a.type}, "{b.name}" of type {b.type}',
                    table=user.name,
                    constraint=key.name,
                )
    if _only_casts(conversion.bound, column, _holds_all_of):
        return Change(catalog.with_object(after))
    if _only_casts(conversion.bound, column, _has_same_timestamps) and can_change_in_place(catalog, of, {column.id}):
        from phantomdb.query.values.casts import cast  # it loads the code of every type

        return _reinterpreted(catalog, after, replace(changed, missing=cast(column.missing, column.type, changed.type)))
    after = _with_all_stored(after, changed)
    return Change(
        catalog.with_object(after),
        (
            ConvertColumn(of, after, column.id, conversion),
            *(ValidateForeignKey(user.id, key.name) for user, key in keys if user.id != of.id and key.is_valid),
        ),
    )


def _only_casts(value: plan.Expression, column: Column, is_allowed: Callable[[Type, Type], bool]) -> bool:
    """Whether the value is the column, with any number of casts for which is_allowed(new type, old type)."""
    while isinstance(value, plan.Cast) and is_allowed(value.type, value.argument.type):
        value = value.argument
    return _is_column(value, column)


def _has_same_timestamps(new: Type, old: Type) -> bool:
    """In UTC, a timestamp has the same bytes with and without time zone, in records and in keys."""
    return (
        all(type_.is_primitive and type_.kind in (Kind.TIMESTAMP, Kind.TIMESTAMPTZ) for type_ in (new, old))
        and _second_digits(old) <= _second_digits(new)
        and context.current().zone.utcoffset(None) == timedelta()
    )


def _second_digits(type_: Type) -> int:
    return 6 if type_.precision is None else type_.precision


def can_change_in_place(catalog: Catalog, table: Table, columns: set[int]) -> bool:
    """Whether other values in these columns concern only the records of the table, and indexes that RebuildIndex can
    replace: no row moves, expires or loses its parent."""
    bound = {*table.key_columns, *table.primary_key, *table.spread_by}
    for key in table.foreign_keys:
        bound.update(key.columns, key.target_columns if key.target == table.id else ())
    for _, key in catalog.referencing(table.id):
        bound.update(key.target_columns)
    return bound.isdisjoint(columns) and all(
        index.state is IndexState.PUBLIC and index.ttl_s is None for index in table.indexes
    )


def _reinterpreted(catalog: Catalog, table: Table, column: Column) -> Change:
    """The stored bytes of the column are read as its new type. Expressions over it may have other results now. The
    rule that shards an index names its types, and changes only together with its entries."""
    work: list[RowWork] = [DropStatistics(table.id)]
    for check in table.checks:
        if check.is_valid and column.id in columns_of(check.condition):
            work.append(ValidateCheck(table.id, check.name))
    for index in table.indexes:
        expressions = [index.predicate, *[part.expression for part in index.columns]]
        is_computed = not index.is_ordered or any(column.id in columns_of(item) for item in expressions)
        if (is_computed or table.spread_by) and column.id in index_columns_of(index):
            work.append(RebuildIndex(table.id, index.id))
    return Change(_with_column(catalog, table, column), tuple(work))


def _with_all_stored(table: Table, column: Column) -> Table:
    """All rows are rewritten, so none lacks a value."""
    return replace(
        table, columns=tuple(replace(other, missing=None) if other is column else other for other in table.columns)
    )


def _holds_all_of(new: Type, old: Type) -> bool:
    """Whether every value of the old type is also a value of the new type, stored in the same form."""
    if new.kind is not old.kind or new.is_padded or old.is_padded:
        return False
    if new != old and not (new.is_primitive and old.is_primitive):
        found = new.data_type.find_cast(old)
        if found is None or found.convert is not unchanged or (new.has_modifiers and not new.is_text):
            return False
    if (new.has_key or old.has_key) and key_format(new) != key_format(old):
        return False  # the indexes must be built anew
    match new.kind:
        case Kind.TEXT:
            return new.length is None or (old.length is not None and old.length <= new.length)
        case Kind.INT:
            return old.bits <= new.bits
        case Kind.TIME | Kind.TIMESTAMP | Kind.TIMESTAMPTZ:
            return _second_digits(old) <= _second_digits(new)
        case Kind.DECIMAL:
            return new.precision is None or (
                old.precision is not None and old.scale == new.scale and old.precision <= new.precision
            )
    return False


def set_comment(catalog: Catalog, table: int, comment: str, column: str | None = None) -> Catalog:
    """Sets the comment of the table or of one of its columns; "" removes it. May raise UndefinedColumn."""
    of = catalog.table(table)
    if column is None:
        return catalog.with_object(replace(of, comment=comment))
    return _with_column(catalog, of, replace(column_named(of, column), comment=comment))


def set_validator(catalog: Catalog, table: int, validator: str) -> Catalog:
    """Sets the validator of a collection. `validator`: JSON Schema text for documents written from now on; "" for none.
    Raises InvalidDefinition if the table is not a collection."""
    of = catalog.table(table)
    if not of.is_flexible:
        raise InvalidDefinition(f'table "{of.name}" is not a collection', table=of.name)
    return catalog.with_object(replace(of, validator=validator))


def set_column(catalog: Catalog, table: int, column: Column) -> Catalog:
    """Replaces the column that has the same id."""
    return _with_column(catalog, catalog.table(table), column)


def _with_column(catalog: Catalog, table: Table, column: Column) -> Catalog:
    return catalog.with_object(
        replace(table, columns=tuple(column if other.id == column.id else other for other in table.columns))
    )
