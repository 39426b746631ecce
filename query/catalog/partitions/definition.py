"""Attaching, detaching, emptying and altering partitions, as functions of the catalog."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence

from msgspec.structs import replace

from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.definition import views_over
from phantomdb.query.catalog.dependencies import columns_of, parts
from phantomdb.query.catalog.kinds.dropping import drop_objects
from phantomdb.query.catalog.objects import (
    OLD,
    ROW_ID,
    Action,
    Bound,
    Check,
    Column,
    ForeignKey,
    Index,
    IndexState,
    Partition,
    Partitioning,
    StoredExpression,
    Table,
    Trigger,
    View,
)
from phantomdb.query.catalog.partitions import bounds, shown, tree
from phantomdb.query.catalog.work import (
    BuildIndex,
    Change,
    DropRange,
    RebindView,
    RefuseRows,
    RewriteRows,
    RowWork,
    TransferRows,
    ValidateCheck,
    ValidateForeignKey,
    ValidateNotNull,
)
from phantomdb.query.errors import (
    DatatypeMismatch,
    FeatureNotSupported,
    InvalidDefinition,
    InvalidObjectDefinition,
    WrongObjectType,
)
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.plans.rewrite import transform

# -------------------------------------------------------------------- keeping all in step


def in_step(catalog: Catalog, number: int, partitions: Iterable[int] | None = None) -> Change:
    """Derives again what follows from the root with this id and from the bounds: the check that each row has a
    partition, and the views and declarations of `partitions`, or of all. May raise InvalidDefinition or
    FeatureNotSupported."""
    root, work, views = catalog.table(number), list[RowWork](), list[Table | View]()
    _require_key_columns(root, shown.as_table(catalog, root), root.partitioning)
    for below in tree.descendants(catalog, number) if partitions is None else partitions:
        view, condition = catalog.view(below), bounds.condition_of(catalog, below)
        assert view.partition is not None
        own, taken_over = _without_inherited(catalog, shown.own_table(catalog, below))
        if own.partitioning is not None:
            _require_key_columns(root, shown.as_table(catalog, view), own.partitioning)
        work += [DropRange(index.id) for _, index in taken_over if index.id]
        root = shown.with_own(root, own, condition)
        after = replace(
            view,
            column_names=tuple([column.name for column in root.columns]),
            column_types=tuple([column.type for column in root.columns]),
            query=_query(root, condition),
            grants=shown.grants_of_view(own, root),
            partition=_describing(view.partition, root, dict(taken_over)),
        )
        if after != view:
            views.append(after)
        if _filter_of(view.query) != condition:
            work += [RebindView(over.id) for over in views_over(catalog, below)]
    routing = bounds.has_partition(catalog, number)
    checks = [Check(shown.ROUTING, StoredExpression("", routing), partition=number)] * (routing != plan.TRUE)
    root = replace(root, checks=(*[check for check in root.checks if check.name != shown.ROUTING], *checks))
    for item in (root, *views):
        catalog = catalog if item == catalog.get(item.id) else catalog.with_object(item)
    return Change(catalog, tuple(work))


def _describing(partition: Partition, root: Table, parts: Mapping[int, Index]) -> Partition:
    """Returns the partition with the names, storage parameters and comments of `parts` for the indexes that it inherits
    under these ids."""
    if not (parts or partition.index_names):
        return partition
    above = {index.id: index for index in (*_primary_index(root), *root.indexes)}
    partition = partition.for_indexes(above)
    named = dict(partition.index_names) | {number: part.name for number, part in parts.items()}
    storage = dict(partition.index_storage) | {number: part.storage for number, part in parts.items()}
    comments = dict(partition.index_comments) | {number: part.comment for number, part in parts.items()}
    return replace(
        partition,
        index_names=tuple(named.items()),
        index_storage=tuple([(key, own) for key, own in storage.items() if key in above and own != above[key].storage]),
        index_comments=tuple([(key, text) for key, text in comments.items() if text]),
    )


def _query(root: Table, condition: plan.Expression) -> plan.Query:
    columns = tuple([plan.Column(column.type, column.id, column.name) for column in root.columns])
    scan = plan.Scan(root.id, tuple([plan.ScanColumn(column, column.id) for column in columns]))
    return plan.Query(plan.Filter(scan, condition), tuple([column.name for column in columns]), columns)


def _filter_of(query: plan.Query) -> plan.Expression | None:
    return query.plan.condition if isinstance(query.plan, plan.Filter) else None


def _require_key_columns(root: Table, table: Table | View, partitioning: Partitioning | None) -> None:
    """The columns of the partition key keep their types, and each unique key contains them, as PostgreSQL demands."""
    assert isinstance(table, Table)
    key = () if partitioning is None else tuple([part.bound for part in partitioning.key])
    types = {column.id: column.type for column in root.columns}
    for column in (part for part in parts(key) if isinstance(part, plan.Column)):
        if types.get(column.id) != column.type:
            raise InvalidDefinition(
                f'cannot {"alter" if column.id in types else "drop"} column "{column.name}" because '
                f'it is part of the partition key of relation "{table.name}"',
                table=table.name,
            )
    if key and any(index.is_exclusion for index in table.indexes):
        raise FeatureNotSupported(
            "exclusion constraints are not supported on partitioned tables; declare one for each partition",
            table=table.name,
        )
    wanted = {part.id if isinstance(part, plan.Column) else -1 for part in key}
    unique = [{part.column for part in index.columns} for index in table.indexes if index.is_unique]
    if any(not wanted <= columns for columns in unique + [set(table.primary_key)] * (not table.has_hidden_key)):
        raise FeatureNotSupported(
            "unique constraint on partitioned table must include all partitioning columns", table=table.name
        )


def _shape(item: Index | ForeignKey) -> object:
    """What is left without names and texts."""
    if isinstance(item, ForeignKey):
        return replace(item, name="", comment="", partition=None, is_valid=True)
    return (
        [replace(part, expression=None) for part in item.columns],
        item.is_unique,
        item.is_primary,
        item.method,
        [part.expression and part.expression.bound for part in item.columns],
        item.nulls_distinct,
        item.included,
        item.predicate and item.predicate.bound,
        item.is_deferrable,
    )


def _primary_index(table: Table) -> tuple[Index, ...]:
    return () if table.has_hidden_key else (table.declared_key,)


def _without_inherited(catalog: Catalog, own: Table) -> tuple[Table, list[tuple[int, Index]]]:
    """A partition without the declarations that repeat those of its parent; and the indexes among these, each with the
    id of the parent's."""
    if not (own.indexes or own.checks or own.foreign_keys):
        return own, []
    above = catalog.relation(tree.ancestors(catalog, own.id)[1])
    parent = shown.as_table(catalog, above) if isinstance(above, Table | View) else above
    assert isinstance(parent, Table)
    repeated = [
        (other.id, index)
        for other in (*_primary_index(parent), *parent.indexes)
        for index in own.indexes
        if _shape(index) == _shape(other)
    ]
    keys, checks = list(map(_shape, parent.foreign_keys)), {check.name for check in parent.checks}
    return replace(
        own,
        indexes=tuple([index for index in own.indexes if all(index is not one for _, one in repeated)]),
        foreign_keys=tuple([key for key in own.foreign_keys if _shape(key) not in keys]),
        checks=tuple([check for check in own.checks if check.name not in checks]),
    ), repeated


def _declaring(catalog: Catalog, root: Table, own: Table) -> Table:
    """The root with the declarations of a partition; in_step() limits them to its rows. May raise
    FeatureNotSupported."""
    for key in own.foreign_keys:
        updates = {key.on_delete, key.on_update} & {Action.SET_NULL, Action.SET_DEFAULT} or (
            key.on_update is Action.CASCADE
        )
        if (updates or key.target == own.id) and _shape(key) not in map(_shape, root.foreign_keys):
            raise FeatureNotSupported(
                f'foreign key "{key.name}" of one partition cannot reference it, or update its '
                "rows; declare it on the partitioned table",
                table=own.name,
            )
    if (
        any(trigger.for_statement or trigger.old_table or trigger.new_table for trigger in own.triggers)
        or own.references
        or any(index.ttl_s is not None for index in own.indexes)
    ):
        raise FeatureNotSupported(
            "a partition has no triggers FOR EACH STATEMENT or with transition tables, no foreign keys NOT ENFORCED "
            "and no expiry of its own; declare them on the partitioned table",
            table=own.name,
        )
    if own.policies or own.has_row_security:
        raise FeatureNotSupported(
            "a partition has no row security of its own; the policies of the partitioned table hold for its rows",
            table=own.name,
        )
    for column in own.columns:
        # a dump gives a partition the sequence of its table, perhaps before the table
        default = root.column_by_id(column.id).default
        if column.default is not None and (default is None or default.bound != column.default.bound):
            raise FeatureNotSupported(
                f'column "{column.name}" of a partition has the default of the partitioned table',
                table=own.name,
                column=column.name,
            )
    primary = [replace(index, id=catalog.new_id(), state=IndexState.WRITE_ONLY) for index in _primary_index(own)]
    return shown.with_own(root, replace(own, indexes=(*own.indexes, *primary)), plan.TRUE)


def _view(own: Table, root: Table, partition: Partition, like: View | None = None) -> View:
    """in_step() gives it its query."""
    view = like or View(own.id, own.schema, own.name, (), (), "", _query(root, plan.FALSE), check_option="local")
    return replace(
        view,
        name=own.name,
        comment=own.comment,
        storage=own.storage,
        grants=shown.grants_of_view(own, root),
        depends_on=(root.id,),
        partition=replace(partition, root=root.id, partitioning=own.partitioning),
        column_comments=tuple([(column.id, column.comment) for column in own.columns if column.comment]),
    )


def _concerned(catalog: Catalog, parent: int, *numbers: int) -> list[int]:
    """These partitions and the default one of `parent`, with all below them."""
    tops = [*numbers, *(view.id for view, item in tree.children(catalog, parent) if item.bound == bounds.DEFAULT)]
    return list(dict.fromkeys(number for top in tops for number in (top, *tree.descendants(catalog, top))))


# -------------------------------------------------------------------- attaching


def _renumbered(table: Table, root: Table) -> Table:
    """The table with the column ids of the root. Raises DatatypeMismatch if it has other columns."""
    for column in root.columns:
        other = table.column(column.name)
        for is_wrong, what in (
            (other is None, "is missing"),
            (other and other.type != column.type, "has another type"),
            (other and other.is_nullable and not column.is_nullable, "must be marked NOT NULL"),
        ):
            if is_wrong:
                raise DatatypeMismatch(f'column "{column.name}" of child table "{table.name}" {what}', table=table.name)
    ids = {column.name: column.id for column in root.columns}
    if extra := next((column.name for column in table.columns if column.name not in ids), None):
        raise DatatypeMismatch(f'table "{table.name}" contains column "{extra}" not found in parent "{root.name}"')
    numbers = {ROW_ID: ROW_ID} | {
        first + column.id: first + ids[column.name] for column in table.columns for first in (0, OLD)
    }

    def moved(columns: Sequence[int]) -> tuple[int, ...]:
        return tuple([numbers[number] for number in columns])

    def over(stored: StoredExpression) -> StoredExpression:
        stored = replace(stored, resolved=stored.resolved and stored.resolved.renumbered(numbers))
        return stored.changed(lambda bound: _with_columns(bound, numbers))

    return replace(
        table,
        columns=tuple([replace(column, id=numbers[column.id]) for column in table.columns]),
        primary_key=moved(table.primary_key),
        grants=shown.with_moved_columns(table.grants, numbers),
        indexes=tuple(
            [
                replace(
                    index,
                    included=moved(index.included),
                    predicate=index.predicate and over(index.predicate),
                    columns=tuple(
                        [
                            replace(
                                part,
                                column=part.column and numbers[part.column],
                                expression=part.expression and over(part.expression),
                            )
                            for part in index.columns
                        ]
                    ),
                )
                for index in table.indexes
            ]
        ),
        checks=tuple([replace(check, condition=over(check.condition)) for check in table.own_checks]),
        foreign_keys=tuple(
            [
                replace(key, columns=moved(key.columns), set_on_delete=moved(key.set_on_delete))
                for key in table.foreign_keys
            ]
        ),
        triggers=tuple(
            [
                replace(
                    trigger,
                    columns=moved(trigger.columns),
                    steps=(),
                    is_block=True,
                    condition=trigger.condition and over(trigger.condition),
                )
                for trigger in table.triggers
            ]
        ),
        partitioning=table.partitioning and replace(table.partitioning, key=tuple(map(over, table.partitioning.key))),
    )


def _with_columns(expression: plan.Expression, numbers: Mapping[int, int]) -> plan.Expression:
    return transform(
        expression,
        lambda part: replace(part, id=numbers.get(part.id, part.id)) if isinstance(part, plan.Column) else part,
    )


def _with_new_indexes(catalog: Catalog, table: Table) -> Table:
    """Returns the table with new ids for its indexes, which are public at once: the table gets its rows afterwards."""
    return replace(
        table, indexes=tuple([replace(index, id=catalog.new_id(), state=IndexState.PUBLIC) for index in table.indexes])
    )


def attach(catalog: Catalog, parent: int, number: int, bound: Bound) -> Change:
    """Makes a table a partition, with the partitions that it has; its rows move into the root. May raise
    WrongObjectType, DatatypeMismatch, InvalidObjectDefinition or FeatureNotSupported."""
    source, root = catalog.table(number), tree.root_of(catalog, parent)
    if source.is_flexible or source.materialized is not None or source.id == root.id:
        raise WrongObjectType(f'"{source.name}" cannot be a partition of "{catalog.relation(parent).name}"')
    _renumbered(source, root)
    _require_no_policies(source, root)
    if keys := catalog.referencing(number):
        raise FeatureNotSupported(
            f'foreign key "{keys[0][1].name}" would reference a partition; reference the partitioned table',
            table=source.name,
        )
    bounds.require_free(catalog, parent, source.name, bound)
    top, before = shown.as_table(catalog, source), catalog
    assert isinstance(top, Table)
    tables = [
        replace(top, indexes=(*top.indexes, *_primary_index(top)), primary_key=(ROW_ID,)),
        *(shown.own_table(catalog, below) for below in tree.descendants(catalog, number)),
    ]
    for sequence in catalog.owned_sequences(number):
        catalog = catalog.with_object(replace(sequence, owner=None))
    for table in tables:
        own = _with_new_indexes(catalog, _renumbered(table, root))
        partition = (tree.partition_of(before, own.id) or Partition(root.id, parent, bound)).for_indexes(())
        catalog, root = catalog.with_object(_view(own, root, partition)), _declaring(catalog, root, own)
    change = in_step(catalog := catalog.with_object(root), root.id, _concerned(catalog, parent, number))
    condition = bounds.condition_of(change.catalog, number)
    own_ids = {column.id: other.id for column in root.columns for other in source.columns if other.name == column.name}
    is_first_of_hash = parent == root.id and not tree.children(before, parent)  # it may have rows already
    work: list[RowWork] = [
        RefuseRows(
            source.id,
            source,
            Builder.negate(_with_columns(condition, own_ids)),
            f'partition constraint of relation "{source.name}" is violated by some row',
        ),
        *(
            RefuseRows(
                root.id,
                root,
                condition,
                f'updated partition constraint for default partition "{view.name}" would be violated by some row',
            )
            for view, other in tree.children(before, parent)
            if other.bound == bounds.DEFAULT
        ),
        *[ValidateCheck(root.id, shown.ROUTING)] * (is_first_of_hash and bound.modulus > 1),
        TransferRows(source.id, source, None, root.id),
        *map(DropRange, source.stored_ids),
    ]
    return Change(change.catalog, (*work, *change.work), number)


# -------------------------------------------------------------------- detaching, dropping, emptying


def _parent_of(catalog: Catalog, number: int) -> int:
    return tree.ancestors(catalog, number)[1]


def detach(catalog: Catalog, number: int) -> Change:
    """Makes a partition a table, which keeps its rows, its partitions, and all that it has inherited but triggers."""
    root, parent, below = tree.root_of(catalog, number), _parent_of(catalog, number), tree.descendants(catalog, number)
    table, condition = shown.as_table(catalog, catalog.view(number)), bounds.condition_of(catalog, number)
    assert isinstance(table, Table)
    keys = [index for index in table.indexes if index.is_primary and not index.is_deferrable]  # which store the rows
    for index in keys:
        table = replace(
            table,
            primary_key=tuple([part.column or 0 for part in index.columns]),
            primary_key_name=index.name,
            primary_key_storage=index.storage,
        )
    table = _with_new_indexes(
        catalog,
        replace(
            table,
            record_columns=tuple([column.id for column in table.columns if column.id not in table.primary_key]),
            indexes=tuple([replace(index, partition=None) for index in table.indexes if index not in keys]),
            checks=tuple([replace(check, partition=None) for check in table.checks]),
            foreign_keys=tuple([replace(key, partition=None) for key in table.foreign_keys]),
            triggers=tuple([replace(item, partition=None) for item in table.triggers if item.partition == number]),
        ),
    )
    owns = [_with_new_indexes(catalog, shown.own_table(catalog, each)) for each in below]
    before, catalog = catalog, catalog.with_object(shown.without_own(root, (number, *below)))
    for own in owns:
        view = before.view(own.id)
        assert view.partition is not None
        table = shown.with_own(table, own, plan.TRUE)
        catalog = catalog.with_object(_view(own, table, view.partition.for_indexes(()), view))
    first = in_step(catalog.with_object(table), number)
    second = in_step(first.catalog, root.id, _concerned(first.catalog, parent))
    return Change(
        second.catalog,
        (
            TransferRows(root.id, root, condition, number),
            *_dropped_indexes(root, (number, *below)),
            *first.work,
            *second.work,
            *(RebindView(view.id) for view in views_over(before, number)),
        ),
    )


def _dropped_indexes(root: Table, partitions: Sequence[int]) -> list[DropRange]:
    return [DropRange(index.id) for index in root.indexes if index.partition in partitions]


def drop(catalog: Catalog, number: int, cascade: bool) -> Change:
    """Drops a partition with its rows. May raise DependentObjects."""
    if catalog.get(number) is None:  # it went with another one
        return Change(catalog)
    root, parent = tree.root_of(catalog, number), _parent_of(catalog, number)
    doomed, removal = (number, *tree.descendants(catalog, number)), emptied(catalog, number).work
    dropped = drop_objects(catalog.with_object(shown.without_own(root, doomed)), doomed, cascade)
    change = in_step(dropped.catalog, root.id, _concerned(dropped.catalog, parent))
    return Change(change.catalog, (*removal, *_dropped_indexes(root, doomed), *dropped.work, *change.work))


def emptied(catalog: Catalog, number: int) -> Change:
    """TRUNCATE of a partition."""
    root = tree.root_of(catalog, number)
    return Change(catalog, (TransferRows(root.id, root, bounds.condition_of(catalog, number), None),))


# -------------------------------------------------------------------- altering


def with_table_for(catalog: Catalog, number: int) -> Catalog:
    """The catalog in which the partition is a table with its own declarations."""
    root = shown.without_own(tree.root_of(catalog, number), (number,))
    return catalog.with_object(root).with_object(shown.own_table(catalog, number))


def with_inheriting_table_for(catalog: Catalog, number: int) -> Catalog:
    """The catalog in which the partition is a table with what it inherits, too."""
    return with_table_for(catalog, number).with_object(shown.as_table(catalog, catalog.view(number)))


def with_inherited_altered(catalog: Catalog, number: int, apply: Callable[[Catalog], Change]) -> Change:
    """Applies to an index that a partition inherits what is written for a table's. Raises FeatureNotSupported if that
    changes its expiry."""
    view, before = catalog.view(number), with_inheriting_table_for(catalog, number)
    old, new = before.table(number), apply(before).catalog.table(number)
    if {(index.id, index.ttl_s) for index in old.indexes} != {(index.id, index.ttl_s) for index in new.indexes}:
        raise FeatureNotSupported("a partition has no expiry of its own; alter the index of the partitioned table")
    # All names are stored, or a generated one would move up to the one that has become free.
    inherited = {index.id: index for index in (*_primary_index(new), *new.indexes) if index.partition != number}
    assert view.partition is not None
    partition = _describing(view.partition, tree.root_of(catalog, number), inherited)
    return Change(catalog.with_object(replace(view, partition=partition)))


def inherited_triggers(catalog: Catalog, number: int) -> list[str]:
    """The names of the triggers that fire for the rows of a partition since a table above it declares them."""
    above = tree.ancestors(catalog, number)[1:]
    return [
        trigger.name
        for trigger in (tree.root_of(catalog, number).triggers if above else ())
        if not trigger.for_statement and (trigger.partition is None or trigger.partition in above)
    ]


def altered(catalog: Catalog, number: int, apply: Callable[[Catalog], Change]) -> Change:
    """Applies to a partition what is written for tables. Raises WrongObjectType if it changes the columns."""
    view, before = catalog.view(number), with_table_for(catalog, number)
    change = apply(before)
    own, root = change.catalog.table(number), change.catalog.table(tree.root_of(catalog, number).id)
    if list(map(_stored_as, own.columns)) != list(map(_stored_as, root.columns)):
        raise WrongObjectType(f'"{view.name}" is a partition: it has the columns of "{root.name}"', table=view.name)
    if any(
        column.is_nullable and not other.is_nullable for column, other in zip(own.columns, root.columns, strict=True)
    ):
        raise InvalidDefinition("the column is marked NOT NULL in the parent table", table=view.name)
    _require_no_policies(own, root)
    assert view.partition is not None
    declared = change.catalog.with_object(_view(own, root, view.partition, view)).with_object(
        _declaring(catalog, root, own)
    )
    after = in_step(declared, root.id, [number, *tree.descendants(declared, number)])
    old, root = catalog.table(root.id), after.catalog.table(root.id)
    work: list[RowWork] = [
        item
        for item in change.work
        if not isinstance(item, BuildIndex | RewriteRows | ValidateNotNull | ValidateCheck | ValidateForeignKey)
    ]
    work += [
        BuildIndex(root.id, index.id)
        for index in root.indexes
        if index.partition == number and index.state is IndexState.WRITE_ONLY
    ]
    valid = {item.name for item in old.checks if item.is_valid} | {
        item.name for item in old.foreign_keys if item.is_valid
    }
    work += [
        ValidateCheck(root.id, item.name)
        for item in root.checks
        if item.partition == number and item.is_valid and item.name not in valid
    ]
    work += [
        ValidateForeignKey(root.id, item.name)
        for item in root.foreign_keys
        if item.partition == number and item.is_valid and item.name not in valid
    ]
    return Change(after.catalog, (*work, *after.work), change.created)


def _require_no_policies(own: Table, root: Table) -> None:
    if own.policies or (own.has_row_security and not root.has_row_security):
        raise FeatureNotSupported(
            f'a partition has no row security of its own; define it on "{root.name}"', table=own.name
        )


def _stored_as(column: Column) -> object:
    return column.id, column.name, column.type, column.generated


def require_key(table: Table, partitioning: Partitioning) -> None:
    """Raises InvalidObjectDefinition if the table cannot have this partition key."""
    if partitioning.strategy == "list" and len(partitioning.key) > 1:
        raise InvalidObjectDefinition('cannot use "list" partition strategy with more than one column')
    for part in partitioning.key:
        if not columns_of(part):
            raise InvalidObjectDefinition("cannot use constant expression as partition key")
        if any(table.column_by_id(number).generated for number in columns_of(part)):
            raise InvalidObjectDefinition("cannot use generated column in partition key")


def require_free_column(catalog: Catalog, table: int, name: str, word: str) -> None:
    """Raises InvalidDefinition if the column belongs to a partition key, so that it can neither change its type nor be
    dropped. `word` names the attempt in the message."""
    column = catalog.table(table).column(name)
    for number in (table, *tree.descendants(catalog, table)):
        partitioning = tree.partitioning_of(catalog, number)
        if column and partitioning and any(column.id in columns_of(part) for part in partitioning.key):
            raise InvalidDefinition(
                f'cannot {word} column "{name}" because it is part of the partition key of relation '
                f'"{catalog.relation(number).name}"',
                column=name,
            )


def declarations_of(root: Table) -> object:
    """What the partitions of a table follow."""
    declared: list[Index | Check | ForeignKey | Trigger] = [
        *root.indexes,
        *root.checks,
        *root.foreign_keys,
        *root.triggers,
    ]
    own = shown.without_own(root, {item.partition for item in declared})
    return root.columns, root.primary_key, own.indexes, own.checks, own.foreign_keys


def require_same_types(old: Table, new: Table) -> None:
    """Raises FeatureNotSupported if a column has another type now, and an expression of a partition uses it."""
    types = {column.id: column.type for column in new.columns}
    declared: list[Index | Check] = [*old.indexes, *old.checks]
    own = tuple([item for item in declared if item.partition not in (None, old.id) and shown.NOT_NULL not in item.name])
    for column in (part for part in parts(own) if isinstance(part, plan.Column)):
        if str(types.get(column.id, column.type)) != str(column.type) and column.type.enumeration is None:
            raise FeatureNotSupported(
                f'cannot alter type of column "{column.name}": an index or check of a partition '
                "uses it; drop that first",
                table=old.name,
            )
