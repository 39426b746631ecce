"""Keys, checks, foreign keys and indexes of a table: creating, dropping and renaming them.

    change = add_constraint(catalog, table_id, KeyDefinition(("a", "b"), is_primary=True))

Each function takes a catalog and returns a Change: the new catalog, and the work to do on existing rows. A UNIQUE
constraint is a unique index that is marked as a constraint, and an exclusion constraint is an index with operators.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from msgspec.structs import replace

from phantomdb.query.catalog import names
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.collections import require_cappable
from phantomdb.query.catalog.dependencies import columns_of, is_key, without_keys_to
from phantomdb.query.catalog.objects import (
    ROW_ID,
    TEMPORARY_SCHEMA,
    Action,
    Check,
    Column,
    ForeignKey,
    Index,
    IndexColumn,
    IndexState,
    Reference,
    StorageParameters,
    StoredExpression,
    Table,
)
from phantomdb.query.catalog.work import (
    BuildIndex,
    Change,
    DropRange,
    RewriteRows,
    ValidateCheck,
    ValidateForeignKey,
    ValidateNotNull,
)
from phantomdb.query.errors import (
    DatatypeMismatch,
    DependentObjects,
    DuplicateColumn,
    DuplicateObject,
    FeatureNotSupported,
    InvalidColumnReference,
    InvalidDefinition,
    InvalidForeignKey,
    NotInThatState,
    ProgramLimitExceeded,
    UndefinedColumn,
    UndefinedObject,
    WrongObjectType,
)
from phantomdb.query.support.structs import PublicStruct
from phantomdb.query.types import Context
from phantomdb.query.values import Kind, Type
from phantomdb.query.values.coercion import are_other_enumerations, can_cast

MAX_KEY_COLUMNS = 32  # of an index, a key or a foreign key; PostgreSQL's limit
SELF = 0  # ForeignKeyDefinition.target: the table itself


class KeyDefinition(PublicStruct, frozen=True):
    """PRIMARY KEY or UNIQUE (columns)."""

    columns: tuple[str, ...]
    name: str = ""  # empty: one is generated
    is_primary: bool = False
    is_deferrable: bool = False
    is_deferred: bool = False
    nulls_distinct: bool = True
    included: tuple[str, ...] = ()
    storage: StorageParameters = ()


class CheckDefinition(PublicStruct, frozen=True):
    condition: StoredExpression
    name: str = ""


class ForeignKeyDefinition(PublicStruct, frozen=True):
    columns: tuple[str, ...]
    target: int  # id of the table, or SELF
    target_columns: tuple[str, ...] = ()  # empty: the target's primary key
    name: str = ""
    on_delete: Action = Action.NO_ACTION
    on_update: Action = Action.NO_ACTION
    is_deferrable: bool = False
    is_deferred: bool = False
    is_match_full: bool = False
    set_on_delete: tuple[str, ...] = ()  # empty: all columns


class ReferenceDefinition(PublicStruct, frozen=True):
    """FOREIGN KEY ... NOT ENFORCED over columns, or over fields in documents, each given by its path."""

    paths: tuple[tuple[str, ...], ...]
    target: int  # id of the table, or SELF
    target_paths: tuple[tuple[str, ...], ...] = ()  # empty: the target's primary key
    name: str = ""


class IndexDefinition(PublicStruct, frozen=True):
    """CREATE INDEX, or EXCLUDE if its columns have operators: columns by id, see objects.IndexColumn."""

    columns: tuple[IndexColumn, ...]
    name: str = ""
    is_unique: bool = False
    nulls_distinct: bool = True
    predicate: StoredExpression | None = None
    is_multi_key: bool = False
    ttl_s: float | None = None
    included: tuple[int, ...] = ()
    method: str = "btree"
    is_deferrable: bool = False
    is_deferred: bool = False
    collation: str = ""
    is_hidden: bool = False
    options: tuple[tuple[str, str], ...] = ()
    storage: StorageParameters = ()


ConstraintDefinition = KeyDefinition | CheckDefinition | ForeignKeyDefinition | ReferenceDefinition | IndexDefinition


# -------------------------------------------------------------------- adding


def add_constraint(catalog: Catalog, table: int, definition: ConstraintDefinition) -> Change:
    """Adds a constraint to a table. May raise UndefinedColumn, DuplicateColumn, DuplicateObject, DuplicateTable,
    InvalidDefinition, InvalidForeignKey, DatatypeMismatch, ProgramLimitExceeded."""
    of = catalog.table(table)
    if definition.name and names.checked(definition.name) in names.constraint_names(of):
        raise DuplicateObject(
            f'constraint "{definition.name}" for relation "{of.name}" already exists',
            table=of.name,
            constraint=definition.name,
        )
    if isinstance(definition, IndexDefinition):
        return create_index(catalog, table, definition)
    if isinstance(definition, CheckDefinition):
        return _add_check(catalog, of, definition)
    if isinstance(definition, ForeignKeyDefinition):
        return _add_foreign_key(catalog, of, definition)
    if isinstance(definition, ReferenceDefinition):
        return _add_reference(catalog, of, definition)
    return _add_primary_key(catalog, of, definition) if definition.is_primary else _add_unique(catalog, of, definition)


def _add_primary_key(catalog: Catalog, table: Table, definition: KeyDefinition) -> Change:
    if definition.is_deferrable or definition.is_deferred:
        return _add_deferrable_primary_key(catalog, table, definition)
    after = with_primary_key(catalog, table, definition)
    return Change(catalog.with_object(after), (RewriteRows(table, after),))


def _add_deferrable_primary_key(catalog: Catalog, table: Table, definition: KeyDefinition) -> Change:
    """Rows cannot be stored by values that two of them may share for a while. So they keep their hidden key, and the
    primary key is a unique index over columns that are NOT NULL."""
    _require_no_primary_key(table)
    key = [column.id for column in columns_named(table, definition.columns, "primary key constraint")]
    columns = [replace(column, is_nullable=False) if column.id in key else column for column in table.columns]
    name = definition.name or names.for_relation(catalog, table, (), "pkey")
    change = _add_unique(catalog, replace(table, columns=tuple(columns)), replace(definition, name=name))
    return change._replace(work=(*[ValidateNotNull(table.id, number) for number in key], *change.work))


def primary_key_of(table: Table) -> tuple[int, ...]:
    """The ids of the columns of the declared primary key, deferrable or not; none without one."""
    if not table.has_hidden_key:
        return table.primary_key
    own = [index for index in table.indexes if index.is_primary and index.partition in (None, table.id)]
    return tuple([part.column or 0 for index in own for part in index.columns])


def _require_no_primary_key(table: Table) -> None:
    if primary_key_of(table):
        raise InvalidDefinition(f'multiple primary keys for table "{table.name}" are not allowed', table=table.name)


def with_primary_key(catalog: Catalog, table: Table, definition: KeyDefinition) -> Table:
    """The table with a key that is not deferrable; the catalog need not have the table yet. All errors of
    add_constraint."""
    _require_no_primary_key(table)
    key = tuple(column.id for column in columns_named(table, definition.columns, "primary key constraint"))
    name = names.checked(definition.name) if definition.name else names.for_relation(catalog, table, (), "pkey")
    return replace(
        table,
        primary_key=key,
        primary_key_name=name,
        primary_key_storage=definition.storage,
        columns=tuple(
            replace(column, is_nullable=False) if column.id in key and column.is_nullable else column
            for column in table.columns
        ),
        record_columns=tuple(column.id for column in table.columns if column.id not in key),
    )


def _add_unique(catalog: Catalog, table: Table, definition: KeyDefinition) -> Change:
    columns = columns_named(table, definition.columns, "unique constraint")
    name = definition.name or names.for_relation(catalog, table, definition.columns + definition.included, "key")
    index = Index(
        catalog.new_id(),
        name,
        tuple(IndexColumn(column.id) for column in columns),
        is_unique=True,
        is_constraint=True,
        is_primary=definition.is_primary,
        is_deferrable=definition.is_deferrable,
        is_deferred=definition.is_deferred,
        nulls_distinct=definition.nulls_distinct,
        state=IndexState.WRITE_ONLY,
        included=tuple([column.id for name in definition.included for column in columns_named(table, [name], "key")]),
        storage=definition.storage,
    )
    return Change(catalog.with_object(table.with_index(index)), (BuildIndex(table.id, index.id),), index.id)


def add_key_by_index(catalog: Catalog, table: int, index: str, definition: KeyDefinition) -> Change:
    """UNIQUE USING INDEX turns the index into the constraint's own; PRIMARY KEY replaces it, since the primary key
    determines how rows are stored. Raises UndefinedObject or WrongObjectType if a constraint cannot use this index."""
    of = catalog.table(table)
    existing = of.index(index)
    if existing is None:
        raise UndefinedObject(f'index "{index}" does not exist', table=of.name)
    columns = tuple(of.column_by_id(part.column).name for part in existing.columns if part.column and not part.path)
    for is_wrong, what in (
        (not existing.is_unique, "is not a unique index"),
        (existing.predicate, "is a partial index"),
        (len(columns) < len(existing.columns), "contains expressions"),
        (existing.is_constraint, "is already associated with a constraint"),
    ):
        if is_wrong:
            raise WrongObjectType(f'"{index}" {what}', table=of.name)
    definition = replace(definition, columns=columns, name=definition.name or index, storage=existing.storage)
    if definition.is_primary:
        change = drop_index(catalog, table, index, cascade=True)
        added = add_constraint(change.catalog, table, definition)
        return added._replace(work=(*change.work, *added.work))
    return Change(
        catalog.with_object(
            of.with_index(
                replace(
                    existing,
                    name=names.checked(definition.name),
                    is_constraint=True,
                    is_deferrable=definition.is_deferrable,
                    is_deferred=definition.is_deferred,
                )
            )
        )
    )


def _add_check(catalog: Catalog, table: Table, definition: CheckDefinition) -> Change:
    condition = definition.condition
    if condition.bound.type.kind not in (Kind.BOOL, Kind.NULL):
        raise DatatypeMismatch(
            f"argument of CHECK must be type boolean, not type {condition.bound.type}", table=table.name
        )
    used = columns_of(condition)
    require_columns(table, used)
    name = definition.name or names.for_constraint(
        table, [table.column_by_id(column).name for column in used] if len(used) == 1 else (), "check"
    )
    after = replace(table, checks=(*table.checks, Check(name, condition)))
    return Change(catalog.with_object(after), (ValidateCheck(table.id, name),))


def _add_foreign_key(catalog: Catalog, table: Table, definition: ForeignKeyDefinition) -> Change:
    target = catalog.table(definition.target) if definition.target != SELF else table
    require_same_life(catalog, table, target)
    if any(index.ttl_s is not None for index in target.indexes):
        refuse_expiring_parent(target)
    columns = columns_named(table, definition.columns, "foreign key constraint", may_repeat=True)
    if definition.target_columns:
        target_columns = columns_named(target, definition.target_columns, "foreign key constraint")
    elif target.has_hidden_key:
        if primary_key_of(target):
            raise NotInThatState(f'cannot use a deferrable primary key for referenced table "{target.name}"')
        raise UndefinedObject(f'there is no primary key for referenced table "{target.name}"', table=table.name)
    else:
        target_columns = [target.column_by_id(number) for number in target.primary_key]
    name = definition.name or names.for_constraint(table, definition.columns, "fkey")

    def refuse(reason: str) -> InvalidForeignKey:
        return InvalidForeignKey(reason, table=table.name, constraint=name)

    if len(columns) != len(target_columns):
        raise refuse("number of referencing and referenced columns for foreign key disagree")
    if catalog.schema_by_id(target.schema).database != catalog.schema_by_id(table.schema).database:
        raise refuse(f'table "{target.name}" is in another database')
    if not is_key(target, (column.id for column in target_columns)):
        raise refuse(f'there is no unique constraint matching given keys for referenced table "{target.name}"')
    for column, other in zip(columns, target_columns, strict=True):
        if not are_comparable(column.type, other.type) or are_other_enumerations(column.type, other.type):
            raise DatatypeMismatch(
                f'foreign key constraint "{name}" cannot be implemented: key columns "{column.name}" and '
                f'"{other.name}" are of incompatible types: {column.type} and {other.type}',
                table=table.name,
                column=column.name,
                constraint=name,
            )
        for action in (definition.on_delete, definition.on_update):
            if column.generated and (
                action in (Action.SET_NULL, Action.SET_DEFAULT) or definition.on_update is Action.CASCADE
            ):
                raise InvalidDefinition(
                    f'the action of foreign key "{name}" would write generated column "{column.name}"',
                    table=table.name,
                    column=column.name,
                    constraint=name,
                )
    key = ForeignKey(
        name,
        tuple(column.id for column in columns),
        target.id,
        tuple(column.id for column in target_columns),
        definition.on_delete,
        definition.on_update,
        definition.is_deferrable,
        definition.is_deferred,
        is_match_full=definition.is_match_full and len(columns) > 1,
        set_on_delete=_columns_to_set(table, definition),
    )
    after = replace(table, foreign_keys=(*table.foreign_keys, key))
    require_cappable(after)
    return Change(catalog.with_object(after), (ValidateForeignKey(table.id, name),))


def _columns_to_set(table: Table, definition: ForeignKeyDefinition) -> tuple[int, ...]:
    """The ids of the columns in ON DELETE SET NULL (...). Raises UndefinedColumn or InvalidColumnReference."""
    if not definition.set_on_delete:
        return ()
    columns = columns_named(table, definition.set_on_delete, "foreign key constraint", may_repeat=True)
    for column in columns:
        if column.name not in definition.columns:
            raise InvalidColumnReference(
                f'column "{column.name}" referenced in ON DELETE SET action must be part of foreign key',
                table=table.name,
                column=column.name,
            )
    return tuple(dict.fromkeys(column.id for column in columns))


def _add_reference(catalog: Catalog, of: Table, definition: ReferenceDefinition) -> Change:
    """Raises UndefinedColumn or UndefinedObject if something that it names is missing, and InvalidForeignKey if its
    columns do not fit a key of the other table."""
    from phantomdb.query.catalog.references import place_at

    target = of if definition.target == SELF else catalog.table(definition.target)
    require_same_life(catalog, of, target)
    target_paths = definition.target_paths
    if not target_paths:
        if target.has_hidden_key:
            raise UndefinedObject(f'there is no primary key for referenced table "{target.name}"', table=of.name)
        target_paths = tuple((target.column_by_id(number).name,) for number in target.primary_key)
    name = definition.name or names.for_constraint(of, ["_".join(path) for path in definition.paths], "fkey")
    if len(definition.paths) != len(target_paths):
        raise InvalidForeignKey(
            "number of referencing and referenced columns for foreign key disagree", table=of.name, constraint=name
        )
    reference = Reference(
        name,
        tuple(place_at(of, path) for path in definition.paths),
        target.id,
        tuple(place_at(target, path) for path in target_paths),
    )
    return Change(catalog.with_object(replace(of, references=(*of.references, reference))))


def require_same_life(catalog: Catalog, table: Table, target: Table) -> None:
    """Raises InvalidDefinition if one table is temporary and the other is not."""
    is_temporary, other = (catalog.schema_by_id(item.schema).name == TEMPORARY_SCHEMA for item in (table, target))
    if is_temporary is not other:
        kind = "temporary" if is_temporary else "permanent"
        raise InvalidDefinition(f"constraints on {kind} tables may reference only {kind} tables", table=table.name)


def create_index(catalog: Catalog, table: int, definition: IndexDefinition) -> Change:
    """The index is WRITE_ONLY until it is built. May raise UndefinedColumn, DuplicateTable, InvalidDefinition or
    ProgramLimitExceeded."""
    of = catalog.table(table)
    _check_count(definition.columns, "an index", of)
    require_columns(of, columns_of(definition.predicate) | set(definition.included))
    for part in definition.columns:
        if (part.column is None) == (part.expression is None):
            raise InvalidDefinition("a part of an index is either a column or an expression", table=of.name)
        require_columns(of, columns_of(part.expression) if part.column is None else {part.column})
        if part.path and part.column and not (part.type_in(of).is_json or part.type_in(of).kind is Kind.ANY):
            raise InvalidDefinition("only a JSON column has paths", table=of.name)
    if definition.predicate and definition.predicate.bound.type.kind is not Kind.BOOL:
        raise DatatypeMismatch("argument of WHERE must be type boolean", table=of.name)
    _check_expiry(catalog, of, definition.columns, definition.ttl_s)
    is_exclusion = bool(definition.columns[0].exclusion)
    named = names.index_columns(of, [*definition.columns, *map(IndexColumn, definition.included)], catalog)
    name = names.checked(definition.name or names.for_relation(catalog, of, named, "excl" if is_exclusion else "idx"))
    index = Index(
        catalog.new_id(),
        name,
        definition.columns,
        is_unique=definition.is_unique,
        is_constraint=is_exclusion,
        is_deferrable=definition.is_deferrable,
        is_deferred=definition.is_deferred,
        nulls_distinct=definition.nulls_distinct,
        predicate=definition.predicate,
        is_multi_key=definition.is_multi_key,
        ttl_s=definition.ttl_s,
        state=IndexState.WRITE_ONLY,
        included=definition.included,
        method=definition.method,
        collation=definition.collation,
        is_hidden=definition.is_hidden,
        options=definition.options,
        storage=definition.storage,
    )
    require_cappable(of.with_index(index))
    return Change(catalog.with_object(of.with_index(index)), (BuildIndex(of.id, index.id),), index.id)


def _check_expiry(catalog: Catalog, table: Table, columns: Sequence[IndexColumn], ttl_s: float | None) -> None:
    if ttl_s is None:
        return
    part, *others = columns
    kind = part.expression.bound.type if part.expression else table.column_by_id(part.column or 0).type
    may_be_datetime = kind.is_datetime or kind.kind is Kind.ANY or part.path  # the field's value tells its type
    if others or not may_be_datetime:
        raise InvalidDefinition("an index with a time to live has one column, a date or a timestamp", table=table.name)
    if not ttl_s >= 0:
        raise InvalidDefinition("the time to live must not be negative", table=table.name)
    if catalog.referencing(table.id) or any(key.target == table.id for key in table.foreign_keys):
        refuse_expiring_parent(table)


def refuse_expiring_parent(table: Table) -> None:
    """Rows expire without a statement, so no action of a foreign key could keep their children from being orphans."""
    raise FeatureNotSupported(
        f'rows of "{table.name}" cannot both expire and be referenced by a foreign key; declare the key NOT ENFORCED, '
        "or remove old rows by DELETE",
        table=table.name,
    )


def set_validity(catalog: Catalog, table: int, name: str, is_valid: bool) -> Catalog:
    """Notes whether all rows have been tested against a check or foreign key."""
    of = catalog.table(table)
    after = replace(
        of,
        checks=tuple([replace(item, is_valid=is_valid) if item.name == name else item for item in of.checks]),
        foreign_keys=tuple([replace(key, is_valid=is_valid) if key.name == name else key for key in of.foreign_keys]),
    )
    return catalog if after == of else catalog.with_object(after)


def set_expiry(catalog: Catalog, table: int, index: str, ttl_s: float | None) -> Catalog:
    """Rows expire `ttl_s` after the timestamp in the column of the index; None: they never expire. May raise
    UndefinedObject or InvalidDefinition."""
    of = catalog.table(table)
    definition = of.index(index)
    if definition is None:  # also for the primary key, whose index has no expiry
        raise InvalidDefinition(f'rows do not expire by the primary key "{index}"; make an index for it', table=of.name)
    if ttl_s is not None and not definition.is_ordered:
        raise InvalidDefinition(f'rows expire only by an ordered index, which "{index}" is not', table=of.name)
    _check_expiry(catalog, of, definition.columns, ttl_s)
    after = of.with_index(replace(definition, ttl_s=ttl_s))
    require_cappable(after)
    return catalog.with_object(after)


def set_index_state(catalog: Catalog, table: int, index: int, state: IndexState) -> Catalog:
    """Raises UndefinedObject if the table has no such index."""
    of = catalog.table(table)
    definition = next((item for item in of.indexes if item.id == index), None)
    if definition is None:
        raise UndefinedObject(f"index {index} does not exist", table=of.name)
    return catalog.with_object(of.with_index(replace(definition, state=state)))


# -------------------------------------------------------------------- dropping and renaming


def drop_index(catalog: Catalog, table: int, name: str, cascade: bool = False) -> Change:
    """May raise UndefinedObject. Raises DependentObjects if it is a constraint, or foreign keys need it."""
    of = catalog.table(table)
    index = of.index(name)
    if name == of.primary_key_name or (index and index.is_constraint):
        raise DependentObjects(
            f"cannot drop index {name} because constraint {name} on table {of.name} requires it",
            table=of.name,
            constraint=name,
        )
    if index is None:
        raise UndefinedObject(f'index "{name}" does not exist', table=of.name)
    return _drop_index(catalog, of, index, cascade, f"index {name}")


def drop_constraint(catalog: Catalog, table: int, name: str, cascade: bool = False) -> Change:
    """May raise UndefinedObject. Raises DependentObjects if foreign keys need it."""
    of = catalog.table(table)
    what = f"constraint {name} on table {of.name}"
    index = of.index(name)
    if index and index.is_constraint:
        return _drop_index(catalog, of, index, cascade, what)
    if name and name == of.primary_key_name:
        after = without_primary_key(of)
        return Change(without_keys_to(catalog.with_object(after), after, cascade, what), (RewriteRows(of, after),))
    after = replace(
        of,
        checks=tuple(check for check in of.checks if check.name != name),
        foreign_keys=tuple(key for key in of.foreign_keys if key.name != name),
        references=tuple(reference for reference in of.references if reference.name != name),
    )
    if after == of:
        raise UndefinedObject(f'constraint "{name}" of relation "{of.name}" does not exist', table=of.name)
    return Change(catalog.with_object(after))


def without_primary_key(table: Table) -> Table:
    """The table with hidden keys instead of its primary key."""
    return replace(
        table,
        primary_key=(ROW_ID,),
        primary_key_name="",
        primary_key_storage=(),
        record_columns=tuple(column.id for column in table.columns),
    )


def _drop_index(catalog: Catalog, table: Table, index: Index, cascade: bool, what: str) -> Change:
    after = replace(table, indexes=tuple(other for other in table.indexes if other.id != index.id))
    return Change(without_keys_to(catalog.with_object(after), after, cascade, what), (DropRange(index.id),))


def rename_constraint(catalog: Catalog, table: int, name: str, new_name: str) -> Catalog:
    """Renames the index of a key, too. May raise UndefinedObject, DuplicateObject or DuplicateTable."""
    of = catalog.table(table)
    taken = names.constraint_names(of)
    if name not in taken:
        raise UndefinedObject(f'constraint "{name}" of relation "{of.name}" does not exist', table=of.name)
    if names.checked(new_name) in taken:
        raise DuplicateObject(
            f'constraint "{new_name}" for relation "{of.name}" already exists', table=of.name, constraint=new_name
        )
    return catalog.with_object(
        _with_renamed_index(
            replace(
                of,
                checks=tuple(replace(check, name=new_name) if check.name == name else check for check in of.checks),
                foreign_keys=tuple(replace(key, name=new_name) if key.name == name else key for key in of.foreign_keys),
                references=tuple(replace(item, name=new_name) if item.name == name else item for item in of.references),
            ),
            name,
            new_name,
            only_constraints=True,
        )
    )


def rename_index(catalog: Catalog, table: int, name: str, new_name: str) -> Catalog:
    """Renames the constraint, too, if the index is one. May raise UndefinedObject, DuplicateTable or
    DuplicateObject."""
    of = catalog.table(table)
    index = of.index(name)
    if (name and name == of.primary_key_name) or (index and index.is_constraint):
        return rename_constraint(catalog, table, name, new_name)
    if index is None:
        raise UndefinedObject(f'index "{name}" does not exist', table=of.name)
    return catalog.with_object(_with_renamed_index(of, name, names.checked(new_name)))


def _with_renamed_index(table: Table, name: str, new_name: str, only_constraints: bool = False) -> Table:
    return replace(
        table,
        primary_key_name=new_name if table.primary_key_name == name else table.primary_key_name,
        indexes=tuple(
            replace(index, name=new_name)
            if index.name == name and (index.is_constraint or not only_constraints)
            else index
            for index in table.indexes
        ),
    )


# -------------------------------------------------------------------- checks that several need


def columns_named(table: Table, names: Sequence[str], what: str, *, may_repeat: bool = False) -> list[Column]:
    """The columns of a key. May raise UndefinedColumn, DuplicateColumn or ProgramLimitExceeded."""
    _check_count(names, f"a {what}", table)
    columns: list[Column] = []
    for name in names:
        column = table.column(name)
        if column is None:
            raise UndefinedColumn(f'column "{name}" named in key does not exist', table=table.name, column=name)
        if column in columns and not may_repeat:
            raise DuplicateColumn(f'column "{name}" appears twice in {what}', table=table.name, column=name)
        columns.append(column)
    return columns


def _check_count(columns: Sequence[object], what: str, table: Table) -> None:
    if not columns:
        raise InvalidDefinition(f"{what} needs a column", table=table.name)
    if len(columns) > MAX_KEY_COLUMNS:
        raise ProgramLimitExceeded(
            f"{what} has at most {MAX_KEY_COLUMNS} columns, not {len(columns)}", table=table.name
        )


def require_columns(table: Table, ids: Collection[int]) -> None:
    """Raises UndefinedColumn unless the table has them all."""
    there = {column.id for column in table.columns} if ids else ()
    for number in ids:
        if number not in there:
            raise UndefinedColumn(f'column {number} of relation "{table.name}" does not exist', table=table.name)


def are_comparable(a: Type, b: Type) -> bool:
    """Whether values of the two types can be equal."""
    if Kind.ANY in (a.kind, b.kind) or (a.is_json and b.is_json):
        return True
    if a.kind is Kind.ARRAY and b.kind is Kind.ARRAY and a.element and b.element:
        return are_comparable(a.element, b.element)
    if b.is_text and not a.is_primitive and can_cast(a, b, Context.IMPLICIT):  # such as citext
        return True
    are_plain = all(type_.is_primitive or type_.enumeration is not None for type_ in (a, b))
    is_one_type = a.kind is b.kind and (are_plain or a.name == b.name)
    return is_one_type or (a.is_number and b.is_number) or (a.is_datetime and b.is_datetime)


def require_strict(table: Table) -> None:
    """Raises WrongObjectType for a collection, whose fields have no definition that could change."""
    if table.is_flexible:
        raise WrongObjectType(f'"{table.name}" is a collection: its fields are not defined', table=table.name)
