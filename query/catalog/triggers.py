"""CREATE, ALTER and DROP TRIGGER, as functions of the catalog."""

from __future__ import annotations

from msgspec.structs import replace

from phantomdb.query.catalog import names
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.dependencies import columns_of
from phantomdb.query.catalog.objects import OLD, ROW_ID, Column, Table, Trigger, View
from phantomdb.query.catalog.work import Change
from phantomdb.query.errors import DuplicateObject, UndefinedObject


def create_trigger(catalog: Catalog, table: int, trigger: Trigger, may_replace: bool) -> Change:
    """Raises DuplicateObject if the name is taken and `may_replace` is false."""
    of, name = _owner(catalog, table), names.checked(trigger.name)
    if not may_replace and any(other.name == name for other in of.triggers):
        raise DuplicateObject(f'trigger "{name}" for relation "{of.name}" already exists', table=of.name)
    if any(other.name == name and other.is_constraint for other in of.triggers):
        raise DuplicateObject(f'trigger "{name}" for relation "{of.name}" is a constraint trigger', table=of.name)
    if trigger.is_constraint and isinstance(of, Table) and name in names.constraint_names(of):
        raise DuplicateObject(f'constraint "{name}" for relation "{of.name}" already exists', table=of.name)
    others = tuple([other for other in of.triggers if other.name != name])
    return Change(catalog.with_object(replace(of, triggers=(*others, trigger))))


def drop_trigger(catalog: Catalog, table: int, name: str) -> Change:
    """Raises UndefinedObject if the table has no such trigger."""
    of = _owner(catalog, table)
    dropped = _named(of, name)
    return Change(
        catalog.with_object(replace(of, triggers=tuple([trigger for trigger in of.triggers if trigger is not dropped])))
    )


def uses_column(trigger: Trigger, column: int) -> bool:
    used: set[int | None] = {*columns_of(trigger.condition)}
    for step in trigger.steps:
        used |= {step.column} | columns_of(step.value)
    return column in used or OLD + column in used or column in trigger.columns


def rename_trigger(catalog: Catalog, table: int, name: str, new_name: str) -> Change:
    """Raises UndefinedObject if it is missing, and DuplicateObject if the new name is taken."""
    trigger = _named(_owner(catalog, table), name)
    return create_trigger(
        drop_trigger(catalog, table, name).catalog, table, replace(trigger, name=names.checked(new_name)), False
    )


def enable_triggers(catalog: Catalog, table: int, name: str | None, is_enabled: bool, role: str = "origin") -> Change:
    """Enables or disables triggers of a table. `name` None: all that users have created on the table. `role`: as
    Trigger has it. May raise UndefinedObject."""
    of = catalog.table(table)
    meant = of.triggers if name is None else (_named(of, name),)
    triggers = [replace(item, is_enabled=is_enabled, role=role) if item in meant else item for item in of.triggers]
    return Change(catalog.with_object(replace(of, triggers=tuple(triggers))))


def enable_all_triggers(catalog: Catalog, table: int, is_enabled: bool) -> Change:
    """ENABLE or DISABLE TRIGGER ALL. In PostgreSQL these include the triggers that enforce foreign keys."""
    catalog = enable_triggers(catalog, table, None, is_enabled).catalog
    of = catalog.table(table)
    has_keys = bool(of.foreign_keys or catalog.referencing(table))
    return Change(catalog.with_object(replace(of, skips_foreign_keys=has_keys and not is_enabled)))


def table_for(view: View) -> Table:
    """A view as its triggers and defaults see it. The ids of the columns are their positions from 1."""
    named = zip(view.column_names, view.declared_types, strict=True)
    defaults = dict(view.defaults)
    columns = tuple([Column(at, name, type_, default=defaults.get(at)) for at, (name, type_) in enumerate(named, 1)])
    ids = tuple([column.id for column in columns])
    return Table(
        view.id,
        view.schema,
        view.name,
        columns,
        (ROW_ID,),
        ids,
        len(ids) + 1,
        triggers=view.triggers,
        owned_by=view.owned_by,
    )


def _owner(catalog: Catalog, number: int) -> Table | View:
    relation = catalog.relation(number)
    return relation if isinstance(relation, View) else catalog.table(number)


def _named(table: Table | View, name: str) -> Trigger:
    trigger = next((trigger for trigger in table.triggers if trigger.name == name), None)
    if trigger is None:
        raise UndefinedObject(f'trigger "{name}" for table "{table.name}" does not exist', table=table.name)
    return trigger
