"""CREATE and ALTER of databases, schemas, tables, views and sequences, as functions of the catalog.

    change = create_table(catalog, schema_id, TableDefinition("item", (ColumnDefinition("id", BIGINT), ...), (...)))

Each function checks the definition and returns the new catalog with the work on rows (work.py). Nothing here reads or
writes rows. Expressions arrive bound: a column of the table is plan.Column with the column's id; the columns of a new
table get the ids 1, 2, 3, ... in their order.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from phantomdb.query.catalog import names
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.constraints import (
    CheckDefinition,
    ConstraintDefinition,
    KeyDefinition,
    add_constraint,
    require_columns,
    set_index_state,
    with_primary_key,
)
from phantomdb.query.catalog.dependencies import columns_of, parts, tables_of
from phantomdb.query.catalog.extensions import EXTENSIONS
from phantomdb.query.catalog.kinds import TYPE_CLASSES
from phantomdb.query.catalog.objects import (
    DEFAULT_SCHEMA,
    ROW_ID,
    Column,
    Database,
    Extension,
    IndexState,
    Schema,
    Sequence,
    StoredExpression,
    Table,
    View,
)
from phantomdb.query.catalog.objects import FLEXIBLE_FIELDS as FLEXIBLE_FIELDS  # noqa: PLC0414  for frontends
from phantomdb.query.catalog.objects import FLEXIBLE_KEY as FLEXIBLE_KEY  # noqa: PLC0414
from phantomdb.query.catalog.resolved import Resolved
from phantomdb.query.catalog.work import Change, RebindView
from phantomdb.query.errors import (
    DuplicateColumn,
    DuplicateObject,
    FeatureNotSupported,
    InvalidDefinition,
    InvalidObjectDefinition,
    InvalidParameterValue,
    ProgramLimitExceeded,
    SyntaxFailure,
    UndefinedColumn,
    WrongObjectType,
)
from phantomdb.query.plans import plan
from phantomdb.query.plans.collations import without_default
from phantomdb.query.support.structs import PublicStruct
from phantomdb.query.values import ANY, BIGINT, JSON, Kind, Type, with_documents
from phantomdb.query.values.coercion import unlimited

MAX_TABLE_COLUMNS = 1600  # including dropped ones, whose fields stay in older records; PostgreSQL's limit


class SequenceDefinition(PublicStruct, frozen=True):
    """None stands for PostgreSQL's default, which depends on the sign of the increment and on the type."""

    name: str = ""  # empty for the sequence of a column: a name is generated
    start: int | None = None
    increment: int = 1
    minimum: int | None = None
    maximum: int | None = None
    is_cyclic: bool = False
    cache: int = 1


class ColumnDefinition(PublicStruct, frozen=True):
    """A column as CREATE TABLE or ADD COLUMN declares it. `sequence`: set for identity and serial columns, which take
    their values from it and are NOT NULL."""

    name: str
    type: Type
    is_nullable: bool = True
    default: StoredExpression | None = None
    generated: StoredExpression | None = None
    identity: str = ""  # "always", "by default" or empty
    sequence: SequenceDefinition | None = None
    comment: str = ""
    domain: int | None = None
    collation: str = ""
    element_domain: int | None = None


class TableDefinition(PublicStruct, frozen=True):
    name: str
    columns: tuple[ColumnDefinition, ...]
    constraints: tuple[ConstraintDefinition, ...] = ()
    is_flexible: bool = False
    validator: str = ""
    comment: str = ""


def collection(name: str, validator: str = "") -> TableDefinition:
    """A flexible table: a key of any type, and one column that holds all other fields."""
    return TableDefinition(
        name,
        (ColumnDefinition(FLEXIBLE_KEY, ANY, False), ColumnDefinition(FLEXIBLE_FIELDS, JSON, False)),
        (KeyDefinition((FLEXIBLE_KEY,), is_primary=True),),
        is_flexible=True,
        validator=validator,
    )


# -------------------------------------------------------------------- databases, schemas and extensions


def create_database(catalog: Catalog, name: str) -> Change:
    """Creates its schema "public", too. May raise DuplicateObject."""
    database = Database(catalog.new_id(), names.checked(name))
    schema = Schema(catalog.new_id(), database.id, DEFAULT_SCHEMA)
    return Change(catalog.with_object(database).with_object(schema), created=database.id)


def create_schema(catalog: Catalog, database: int, name: str) -> Change:
    """Raises DuplicateSchema or ReservedName if the name is not free."""
    schema = Schema(catalog.new_id(), database, names.for_schema(name))
    return Change(catalog.with_object(schema), created=schema.id)


def install_extension(catalog: Catalog, database: Database, name: str, schema: int) -> Change:
    """Creates an extension, or moves it into `schema`. Raises DuplicateObject if a user's type there has the name of
    one that the extension brings."""
    for type_ in EXTENSIONS[name].types:
        if catalog.find_object(TYPE_CLASSES, [schema], type_) is not None:
            raise DuplicateObject(f'type "{type_}" already exists; rename it, or give the extension another schema')
    existing = catalog.extensions(database.id).get(name)
    extension = existing or Extension(catalog.new_id(), database.id, schema, name, EXTENSIONS[name].summary)
    catalog = note_extension(catalog, database.id, name, is_noted=False).catalog
    return Change(catalog.with_object(replace(extension, schema=schema)), created=extension.id)


def note_extension(catalog: Catalog, database: int, name: str, *, is_noted: bool) -> Change:
    """Adds an extension that is always there to those that pg_extension and dumps list, or removes it."""
    item = catalog.objects[database]
    assert isinstance(item, Database)
    noted = tuple(sorted({*item.extensions, name} if is_noted else set(item.extensions) - {name}))
    return Change(catalog if noted == item.extensions else catalog.with_object(replace(item, extensions=noted)))


# -------------------------------------------------------------------- tables


def create_table(catalog: Catalog, schema: int, definition: TableDefinition) -> Change:
    """Creates the table with its sequences and constraints. There is no work, since the table has no rows. All errors
    of add_constraint, and DuplicateTable, DuplicateColumn, ProgramLimitExceeded, UndefinedSchema."""
    catalog.schema_by_id(schema)
    if len(definition.columns) > MAX_TABLE_COLUMNS:
        raise ProgramLimitExceeded(f"a table has at most {MAX_TABLE_COLUMNS} columns", table=definition.name)
    columns: list[Column] = []
    for number, column in enumerate(definition.columns, 1):
        columns.append(new_column(definition.name, columns, number, column, definition.is_flexible))
    table = Table(
        catalog.new_id(),
        schema,
        names.checked(definition.name),
        tuple(columns),
        (ROW_ID,),
        tuple(column.id for column in columns),
        len(columns) + 1,
        is_flexible=definition.is_flexible,
        validator=definition.validator,
        comment=definition.comment,
    )
    for new in columns:
        check_expressions(table, new)
    constraints = _in_order(definition.constraints)
    key = next(iter(constraints), None)
    if isinstance(key, KeyDefinition) and key.is_primary and not (key.is_deferrable or key.is_deferred):
        table = with_primary_key(catalog, table, key)
        del constraints[0]
    catalog = catalog.with_object(table)
    for number, column in enumerate(definition.columns, 1):
        if column.sequence is not None:
            catalog = add_sequence(catalog, table.id, number, column.sequence)
    for new in columns:
        if new.domain or new.element_domain or new.type.innermost.composite:
            from phantomdb.query.catalog.types.domains import with_domain_checks

            catalog = with_domain_checks(catalog, table.id, new.id).catalog
    for constraint in constraints:
        change = add_constraint(catalog, table.id, constraint)
        catalog = change.catalog
        if change.created:
            catalog = set_index_state(catalog, table.id, change.created, IndexState.PUBLIC)
    return Change(catalog, created=table.id)


def _in_order(constraints: Iterable[ConstraintDefinition]) -> list[ConstraintDefinition]:
    """Primary key, unique keys, checks, then foreign keys, which may need the keys. Two equal keys become one, unless
    both have names."""
    ordered: list[ConstraintDefinition] = []
    for item in sorted(constraints, key=_creation_order):
        for place, key in enumerate(ordered):
            if _repeats(item, key):
                ordered[place] = replace(key, name=key.name or item.name)
                break
        else:
            ordered.append(item)
    return ordered


def _repeats(item: ConstraintDefinition, key: ConstraintDefinition) -> bool:
    return (
        isinstance(item, KeyDefinition)
        and isinstance(key, KeyDefinition)
        and not (item.is_primary or (item.name and key.name))
        and replace(item, name=key.name, is_primary=key.is_primary, storage=key.storage) == key
    )


def _creation_order(item: ConstraintDefinition) -> int:
    if isinstance(item, KeyDefinition):
        return 0 if item.is_primary else 1
    return 2 if isinstance(item, CheckDefinition) else 3


def new_column(
    table: str, others: Iterable[Column], number: int, definition: ColumnDefinition, is_flexible: bool = False
) -> Column:
    """Raises DuplicateColumn if the name is taken, and InvalidDefinition, InvalidParameterValue or SyntaxFailure if
    the parts of the definition do not fit together."""
    name = names.checked(definition.name)
    if any(column.name == name for column in others):
        raise DuplicateColumn(f'column "{name}" specified more than once', table=table, column=name)
    if definition.type.kind is Kind.NULL or (definition.type.kind is Kind.ANY and not is_flexible):
        raise InvalidDefinition(f'column "{name}" cannot be of type {definition.type}', table=table, column=name)
    has_sequence = definition.sequence is not None
    if definition.identity not in ("", "always", "by default") or (definition.identity and not has_sequence):
        raise InvalidDefinition(f'column "{name}": no identity {definition.identity!r}', table=table, column=name)
    if has_sequence and definition.type.kind is not Kind.INT:
        raise InvalidParameterValue(
            "identity column type must be smallint, integer, or bigint", table=table, column=name
        )
    if [definition.default is not None, definition.generated is not None, has_sequence].count(True) > 1:
        raise SyntaxFailure(
            f'multiple default values specified for column "{name}" of table "{table}"', table=table, column=name
        )
    column = Column(
        number,
        name,
        definition.type,
        definition.is_nullable and not has_sequence,
        definition.default,
        definition.generated,
        definition.identity,
        comment=definition.comment,
        domain=definition.domain,
        element_domain=definition.element_domain,
        collation=definition.collation,
    )
    return without_null_default(column)


def without_null_default(column: Column) -> Column:
    """DEFAULT NULL is no default, unless it overrides that of a domain. PostgreSQL also keeps it for a type with a
    length, and tools that compare schemas expect that."""
    is_null = column.default is not None and column.default.bound == plan.Literal(column.type, None)
    return replace(column, default=None) if is_null and not (column.domain or column.type.has_modifiers) else column


def check_expressions(table: Table, column: Column) -> None:
    """Checks what the column's default or generating expression refers to. May raise FeatureNotSupported,
    InvalidDefinition or UndefinedColumn."""
    if columns_of(column.default):
        raise FeatureNotSupported(
            "cannot use column reference in DEFAULT expression", table=table.name, column=column.name
        )
    used = columns_of(column.generated)
    require_columns(table, used)
    for number in used:
        if table.column_by_id(number).generated is not None:
            name = table.column_by_id(number).name
            raise InvalidObjectDefinition(
                f'cannot use generated column "{name}" in column generation expression',
                table=table.name,
                column=column.name,
            )


# -------------------------------------------------------------------- sequences


def create_sequence(
    catalog: Catalog,
    schema: int,
    definition: SequenceDefinition,
    kind: Type = BIGINT,
    owner: tuple[int, int] | None = None,
) -> Change:
    """Raises UndefinedSchema if the schema is missing, DuplicateTable if the name is taken, and InvalidParameterValue
    if the options contradict each other."""
    catalog.schema_by_id(schema)
    named = Sequence(catalog.new_id(), schema, names.checked(definition.name), owner=owner)
    sequence = _sequence(named, definition, kind)
    return Change(catalog.with_object(sequence), created=sequence.id)


def alter_sequence(
    catalog: Catalog, sequence: int, definition: SequenceDefinition, kind: Type | None = None
) -> Catalog:
    """Changes everything but name and owner to the definition; the counter continues. May raise
    InvalidParameterValue."""
    old = catalog.sequence(sequence)
    return catalog.with_object(_sequence(old, definition, kind or Type(Kind.INT, old.bits)))


def with_sequence_type(catalog: Catalog, sequence: int, kind: Type) -> Catalog:
    """Limits that were those of the old type become those of the new one. May raise InvalidParameterValue."""
    old = catalog.sequence(sequence)
    limit = 1 << old.bits - 1
    return alter_sequence(
        catalog,
        sequence,
        SequenceDefinition(
            old.name,
            old.start,
            old.increment,
            None if old.minimum == -limit else old.minimum,
            None if old.maximum == limit - 1 else old.maximum,
            old.is_cyclic,
            old.cache,
        ),
        kind,
    )


def add_sequence(catalog: Catalog, table: int, column: int, definition: SequenceDefinition) -> Catalog:
    """Creates the sequence behind a column. It is dropped with the column."""
    of = catalog.table(table)
    owner = of.column_by_id(column)
    if not definition.name:
        definition = replace(definition, name=names.for_relation(catalog, of, (owner.name,), "seq"))
    change = create_sequence(catalog, of.schema, definition, owner.type, (table, column))
    return change.catalog.with_object(
        replace(
            of,
            columns=tuple(
                replace(other, sequence=change.created) if other.id == column else other for other in of.columns
            ),
        )
    )


def _sequence(sequence: Sequence, definition: SequenceDefinition, kind: Type) -> Sequence:
    """A copy with the definition's parameters. May raise InvalidParameterValue."""
    low, high = -(1 << kind.bits - 1), (1 << kind.bits - 1) - 1
    step = definition.increment
    minimum = definition.minimum if definition.minimum is not None else 1 if step > 0 else low
    maximum = definition.maximum if definition.maximum is not None else high if step > 0 else -1
    start = definition.start if definition.start is not None else minimum if step > 0 else maximum
    for is_wrong, reason in (
        (step == 0, "INCREMENT must not be zero"),
        (not low <= step <= high, f"INCREMENT ({step}) is out of range for type {kind}"),
        (not low <= minimum <= high, f"MINVALUE ({minimum}) is out of range for type {kind}"),
        (not low <= maximum <= high, f"MAXVALUE ({maximum}) is out of range for type {kind}"),
        (minimum >= maximum, f"MINVALUE ({minimum}) must be less than MAXVALUE ({maximum})"),
        (start < minimum, f"START value ({start}) cannot be less than MINVALUE ({minimum})"),
        (start > maximum, f"START value ({start}) cannot be greater than MAXVALUE ({maximum})"),
        (definition.cache < 1, f"CACHE ({definition.cache}) must be greater than zero"),
    ):
        if is_wrong:
            raise InvalidParameterValue(reason)
    sequence = replace(
        sequence,
        start=start,
        increment=step,
        minimum=minimum,
        maximum=maximum,
        is_cyclic=definition.is_cyclic,
        cache=definition.cache,
        declared_bits=0,
    )
    return sequence if sequence.bits == kind.bits else replace(sequence, declared_bits=kind.bits)


# -------------------------------------------------------------------- views


class ViewDefinition(PublicStruct, frozen=True):
    name: str
    column_names: tuple[str, ...]
    column_types: tuple[Type, ...]
    text: str
    query: plan.Query
    views: tuple[int, ...] = ()  # those named in the text; the query itself names the tables
    check_option: str = ""
    is_invoker: bool = False
    is_barrier: bool = False
    reads: tuple[tuple[int, tuple[int, ...]], ...] = ()
    resolved: Resolved | None = None


def create_view(catalog: Catalog, schema: int, definition: ViewDefinition, or_replace: bool = False) -> Change:
    """A view that is replaced keeps its columns and may get more after them; the views over it must be bound again. May
    raise DuplicateTable, DuplicateColumn, InvalidDefinition, WrongObjectType or UndefinedTable."""
    catalog.schema_by_id(schema)
    for number, name in enumerate(definition.column_names):
        if names.checked(name) in definition.column_names[:number]:
            raise DuplicateColumn(f'column "{name}" specified more than once', table=definition.name, column=name)
    if len(definition.column_names) > MAX_TABLE_COLUMNS:
        raise ProgramLimitExceeded(f"a view has at most {MAX_TABLE_COLUMNS} columns", table=definition.name)
    if not len(definition.column_names) == len(definition.column_types) == len(definition.query.columns):
        raise InvalidDefinition("a view has a name and a type for each column of its query", table=definition.name)
    depends_on = tuple(sorted(tables_of(definition.query) | set(definition.views)))
    for number in depends_on:
        catalog.relation(number)
    old = catalog.find((schema,), definition.name) if or_replace else None
    if old is not None and (not isinstance(old, View) or old.partition is not None):
        raise WrongObjectType(f'"{old.name}" is not a view', table=old.name)
    view = View(
        old.id if old else catalog.new_id(),
        schema,
        names.checked(definition.name),
        definition.column_names,
        definition.column_types,
        definition.text,
        definition.query,
        depends_on,
        definition.check_option,
        old.grants if old else None,
        definition.is_invoker,
        definition.is_barrier,
        definition.reads,
        resolved=definition.resolved,
    )
    over: list[View] = []
    if old is not None:
        _check_replacement(old, view)
        view = replace(view, comment=old.comment, column_comments=old.column_comments, triggers=old.triggers)
        view = replace(view, owned_by=old.owned_by, defaults=old.defaults)
        over = views_over(catalog, old.id)
        if view.id in depends_on or any(item.id in depends_on and catalog.get(item.id) is item for item in over):
            raise InvalidDefinition(f'view "{view.name}" would depend on itself', table=view.name)
    return Change(catalog.with_object(view), tuple(RebindView(item.id) for item in over), view.id)


def _check_replacement(old: View, view: View) -> None:
    count = len(old.column_names)
    if len(view.column_names) < count:
        raise InvalidDefinition("cannot drop columns from view", table=view.name)
    for position, (name, new, kind, new_kind) in enumerate(
        zip(old.column_names, view.column_names, old.column_types, view.column_types, strict=False)
    ):
        if name != new:
            raise InvalidDefinition(f'cannot change name of view column "{name}" to "{new}"', table=view.name)
        row, new_row = kind.innermost.composite, new_kind.innermost.composite
        if row and new_row and row.id and (row.id, kind.kind) == (new_row.id, new_kind.kind):
            continue  # the row type of a table that has other columns now
        has_free_digits = kind.kind is new_kind.kind is Kind.DECIMAL and not (
            _is_declared(old.query, position) and _is_declared(view.query, position)
        )
        # Earlier releases gave `name::text` the type of `name`.
        before, after = without_default(kind), without_default(new_kind)
        has_no_limit = unlimited(before) == after or before == unlimited(after)
        if with_documents(before) != with_documents(after) and not (has_free_digits or has_no_limit):
            raise InvalidDefinition(
                f'cannot change data type of view column "{name}" from {kind} to {new_kind}', table=view.name
            )


def _is_declared(query: plan.Query, position: int) -> bool:
    """Whether an output has the type of a stored column or of a cast. The digits of a computed numeric vary."""
    meanings: dict[int, plan.Expression] = {}
    for part in parts(query.plan):
        if isinstance(part, plan.Item) and part.expression != part.column:
            meanings[part.column.id] = part.expression
    stored = {part.column.id for part in parts(query.plan) if isinstance(part, plan.ScanColumn)}
    value: plan.Expression = query.columns[position]
    while isinstance(value, plan.Column) and value.id in meanings:
        value = meanings[value.id]
    return value.id in stored if isinstance(value, plan.Column) else isinstance(value, plan.Cast) and value.is_explicit


def views_over(catalog: Catalog, number: int) -> list[View]:
    """All views over a view, directly or not; each comes after those it depends on."""
    views: dict[int, View] = {}
    waiting = [number]
    while waiting:
        for view in catalog.dependents(waiting.pop(0)):
            views.pop(view.id, None)  # move it behind the view that has led to it now
            views[view.id] = view
            if isinstance(catalog.get(view.id), View):  # what is over a materialized one reads its table
                waiting.append(view.id)
    return list(views.values())


def rename_view_column(catalog: Catalog, view: int, name: str, new_name: str) -> Catalog:
    """Raises UndefinedColumn if it is missing, DuplicateColumn if the new name is taken, and ProgramLimitExceeded if
    that is too long."""
    of = catalog.view(view)
    if name not in of.column_names:
        raise UndefinedColumn(f'column "{name}" does not exist', table=of.name, column=name)
    if names.checked(new_name) in of.column_names:
        raise DuplicateColumn(
            f'column "{new_name}" of relation "{of.name}" already exists', table=of.name, column=new_name
        )
    shown = tuple(new_name if column == name else column for column in of.column_names)
    return catalog.with_object(replace(of, column_names=shown, query=replace(of.query, names=shown)))
